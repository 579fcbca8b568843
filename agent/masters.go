package agent

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
)

// masterTerm is the last observed state of a local master.
type masterTerm struct {
	last evidence.Last
	// starts is Memory.Starts of the observed process.
	starts uint64
	// shuttingDown is set while the master waits for its replicas during shutdown.
	shuttingDown bool
	// endedAt is when the exit or shutdown was observed, or zero.
	endedAt time.Time
}

// watchMasters tracks local masters and requests a failover for any that has just exited or is
// shutting down. It runs before the pass acts on the instance, and reports whether it made an
// attempt.
func (a *agent) watchMasters(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) (tried bool) {
	for _, g := range a.goal.Instances {
		if g.Kind != fleet.KindRedis || g.Monitor == nil || g.Assigned != fleet.Running { // an intended stop needs no failover
			continue
		}
		s := seen[g.ID]
		a.handleAbortedShutdown(ctx, g, s)
		if t, ended := a.updateMasterTerm(g, s); ended && a.owner(g.ID).Allows(roles.Evidence) {
			t.endedAt, tried = a.now(), true
			if !t.shuttingDown { // during a shutdown, the report could make a coordinator request one too
				a.publish(seen, converge.Outcome{}) // stop directing clients to the master
			}
			a.attemptFailover(ctx, g, t, s)
		}
	}
	return tried
}

// updateMasterTerm updates and returns a master's last observed state. ended is true if the master has just
// exited or begun to shut down, and any restart will pass through the fence.
func (a *agent) updateMasterTerm(g fleet.InstanceGoal, s observe.Seen) (_ masterTerm, ended bool) {
	in := a.instances.Of(g.ID)
	switch {
	case s.Info != nil && s.Info.Role == fleet.RoleMaster && !s.Info.Loading:
		t := masterTerm{last: lastMasterState(s.Info), starts: s.Facts.Memory.Starts, shuttingDown: s.Info.Ending}
		first := t.shuttingDown && (in.masterTerm == nil || !in.masterTerm.shuttingDown)
		in.masterTerm = &t
		return t, first && !s.Unmoved
	case s.Info != nil:
		in.masterTerm = nil
	case s.Facts.Problem == "" && s.Facts.Unit.State != fleet.UnitActive && s.Facts.Unit.State != "":
		if in.masterTerm == nil || g.Seed != nil { // it counts once the group serves
			break
		}
		t := *in.masterTerm
		in.masterTerm = nil // at most one request per crash
		t.shuttingDown = false
		fenced := !s.Unmoved || s.Facts.Origin != nil && s.Facts.Origin.GivesWay
		return t, fenced && s.Facts.Memory.GaveUp == converge.GaveUp{} // a marker means it was requested during shutdown
	}
	return masterTerm{}, false
}

func lastMasterState(i *redis.Info) evidence.Last {
	l := evidence.Last{ReplID: i.ReplID, Offset: i.Offset}
	for _, r := range i.Replicas {
		if r.State == "online" {
			l.Replicas = append(l.Replicas, r.Addr)
		}
	}
	return l
}

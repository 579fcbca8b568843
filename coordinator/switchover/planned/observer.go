package planned

import (
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// queryTimeout bounds the final query for the master.
const queryTimeout = 5 * time.Second

// Observer follows a checked group through a change of master.
type Observer struct {
	Options Options
	Finding Finding
}

// Master returns the master named by most sentinels or cluster instances.
func (ob Observer) Master(ctx context.Context) (fleet.Addr, bool) {
	f := ob.Finding
	if ob.Options.Shard != 0 {
		return drill.ShardMaster(f.Target, queryCluster(ctx, f.via, f.Target, f.password))
	}
	return drill.NewMaster(f.Target, querySentinels(ctx, f.via, f.Target, f.password, false))
}

// voters returns the noun for the voters in messages.
func (ob Observer) voters() string {
	if ob.Options.Shard != 0 {
		return "instances"
	}
	return "sentinels"
}

// reported returns the master according to the agents, or nil.
func (ob Observer) reported(a fleet.Assessment) *fleet.MasterStatus {
	for _, s := range a.Shards {
		if s.Shard == ob.Options.Shard {
			return s.Master
		}
	}
	return a.Master
}

// MasterNode returns the node that a majority names as master, or "". It ignores cancellation of ctx.
func (ob Observer) MasterNode(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	now, is := ob.Master(ctx)
	if !is {
		return ""
	}
	return ob.Finding.Target.NodeOf(now)
}

// Move returns the result fields known before the master moves.
func (ob Observer) Move(at time.Time) drill.Move {
	o, f := ob.Options, ob.Finding
	m := drill.Move{Fleet: o.Fleet, Group: o.Group, Shard: o.Shard, MasterBefore: f.Master.Node,
		At: at.UTC().Round(time.Second), Forced: []string{}}
	for _, r := range f.Refusals {
		if r.Forced {
			m.Forced = append(m.Forced, r.Name)
		}
	}
	return m
}

// Unsettled returns why the group has not converged, or "". The voters and agents must agree on the
// master, and all checks must pass. The master must have changed after a switchover, and be on the
// given node unless that is empty.
func (ob Observer) Unsettled(ctx context.Context, master string) string {
	now, is := ob.Master(ctx)
	switch {
	case !is:
		return "most " + ob.voters() + " do not agree on a master"
	case ob.Options.kind() == drill.Failover && now == ob.Finding.Master.Addr:
		return "the " + ob.voters() + " still report the master on " + ob.Finding.Master.Node
	}
	w, err := records.LoadGroup(ctx, ob.Options.Client, ob.Options.Fleet, ob.Options.Group, time.Now())
	if err != nil {
		return err.Error()
	}
	a := assess.Group(w, ob.Options.Group)
	// Healthy reports may predate the fault.
	if m := ob.reported(a); m == nil || m.Addr != now || master != "" && m.Node != master {
		return "the agents do not report the new master yet"
	}
	return ob.failing(w, a)
}

// failing describes the first failed check that was not forced.
func (ob Observer) failing(w fleet.State, a fleet.Assessment) string {
	// After a switchover, co-located masters are not spread again for a minute.
	forced := map[string]bool{cluster.CheckMasters: ob.Options.kind() == drill.Failover}
	for _, name := range ob.Options.Force {
		forced[name] = true
	}
	for _, check := range fleetstatus.New(w, []fleet.Assessment{a}).Failed() {
		if !forced[check.Name] {
			return fmt.Sprintf("%s: %s; expected: %s", check.Name, check.Seen, check.Want)
		}
	}
	return ""
}

package switchover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis/announce"
)

// queryTimeout bounds the final query for the master.
const queryTimeout = 5 * time.Second

// Observer follows a checked group through a change of master.
type Observer struct {
	Runner  Runner
	Request fleet.Operation
	Finding Finding
}

// Master returns the master named by most sentinels or cluster instances.
func (o Observer) Master(ctx context.Context) (fleet.Addr, bool) {
	f := o.Finding
	if o.Finding.Target.Shard.Number != 0 {
		return switchover.ShardMaster(f.Target, queryCluster(ctx, f.via, f.Target, f.password))
	}
	return switchover.NewMaster(f.Target, querySentinels(ctx, f.via, f.Target, f.password, false))
}

// voters returns the noun for the voters in messages.
func (o Observer) voters() string {
	if o.Finding.Target.Shard.Number != 0 {
		return "instances"
	}
	return "sentinels"
}

// reported returns the master according to the agents, or nil.
func (o Observer) reported(a fleet.Assessment) *fleet.MasterStatus {
	for _, s := range a.Shards {
		if s.Shard == o.Finding.Target.Shard.Number {
			return s.Master
		}
	}
	return a.Master
}

// MasterNode returns the node that a majority names as master, or "". It ignores cancellation of ctx.
func (o Observer) MasterNode(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	now, is := o.Master(ctx)
	if !is {
		return ""
	}
	return o.Finding.Target.NodeOf(now)
}

// successor returns the node of the master that has replaced the one promoted on a node, or "". The servers must confirm what
// the sentinels report, because those may not have learned of the promotion yet.
func (o Observer) successor(ctx context.Context, promoted string) string {
	f := o.Finding
	named := o.MasterNode(ctx)
	if promoted == "" || named == "" || named == promoted {
		return ""
	}
	group := announce.Open(f.via, f.Target, f.password)
	defer group.Close()
	servers, _ := group.Poll(ctx)
	isMaster := func(node string) bool {
		return slices.ContainsFunc(servers, func(s switchover.Server) bool { return s.Node == node && s.Role == fleet.RoleMaster })
	}
	if isMaster(named) && !isMaster(promoted) {
		return named
	}
	return ""
}

// Unsettled returns why the group has not converged, or "". The voters and agents must agree on the
// master, and all checks must pass. The master must have changed after a switchover, and be on the
// given node unless that is empty.
func (o Observer) Unsettled(ctx context.Context, master string) string {
	now, is := o.Master(ctx)
	switch unmoved := !o.Finding.Target.Crash && now == o.Finding.Master.Addr; {
	case !is:
		return "most " + o.voters() + " do not agree on a master"
	case unmoved && o.Finding.Target.Synchronous:
		return "the sentinels have not accepted the hello that announces the new master; see: redfleet status"
	case unmoved:
		return "the " + o.voters() + " still report the master on " + o.Finding.Master.Node
	}
	state, err := records.LoadGroup(ctx, o.Runner.Client, o.Runner.Fleet, o.Finding.Target.Group, time.Now())
	if err != nil {
		return err.Error()
	}
	a := assess.Group(state, o.Finding.Target.Group)
	if m := o.reported(a); o.Finding.Target.Synchronous && m != nil && m.Addr != now {
		return "the agents and the sentinels report different masters; see: redfleet status"
	}
	// Healthy reports may predate the fault.
	if m := o.reported(a); m == nil || m.Addr != now || master != "" && m.Node != master {
		return "the agents do not report the new master yet"
	}
	return o.failing(state, a)
}

// failing describes the first failed check that was not forced.
func (o Observer) failing(state fleet.State, a fleet.Assessment) string {
	// After a switchover, co-located masters are not spread again for a minute.
	forced := map[string]bool{cluster.CheckMasters: !o.Finding.Target.Crash}
	for _, name := range Tolerated(state, a.Name, o.Request.Force) {
		forced[name] = true
	}
	old := o.Finding.Master.Node
	leftOut := a.InSync != nil && slices.Equal(a.InSync.Slow, []string{old})
	if o.Finding.slow && (leftOut || assess.IsSlowServer(state, a.Name, old)) { // waiting does not repair its disk
		for _, name := range assess.ChecksOfSlowServer() {
			forced[name] = true
		}
	}
	for _, check := range fleetstatus.New(state, []fleet.Assessment{a}).Failed() {
		if !forced[check.Name] {
			return fmt.Sprintf("%s: %s; expected: %s", check.Name, check.Seen, check.Want)
		}
	}
	return ""
}

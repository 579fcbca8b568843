package converge

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// ForSite is a step of package site.
const ForSite Kind = "site"

// ruleSite is the fence rule for groups with two sites.
const ruleSite = "site"

// Detached reports whether the instance has no role, because its site is or just was dormant.
func (in Instance) Detached() bool { return in.Site != nil && in.Site.Memory.Detached }

func (in Instance) owner(g *fleet.InstanceGoal) roles.Owner { return roles.OwnerOf(g, in.Detached()) }

// Asleep reports whether the instance's site is dormant.
func (in Instance) Asleep() bool { return in.Site != nil && !in.Site.Memory.State.Serves() }

// dormantSentinel keeps a dormant site's sentinels stopped, since they would fail over a master that is a
// replica. Their files name the master of an older epoch, and are set aside.
func dormantSentinel(g *fleet.InstanceGoal, in Instance) (steps []Step, stays bool) {
	if g.Kind != fleet.KindSentinel || !in.Detached() || in.Identity == "" {
		return nil, false
	}
	if in.Unit.State == fleet.UnitActive || in.Unit.State == fleet.UnitActivating || !in.Disk.NoRole {
		reason := fmt.Sprintf("its site is %s in epoch %d", in.Site.Memory.State, in.Site.Memory.Epoch)
		return []Step{{Kind: ForSite, Instance: g.ID, Reason: reason, Site: site.Step{Do: site.Dismiss}}}, true
	}
	return nil, in.Asleep()
}

// withSite prepends a running server's site steps to others. While the server is detached, only
// site steps control its priority, and in cluster mode nothing else may undo or persist them.
func withSite(g *fleet.InstanceGoal, in Instance, others []Step) (steps []Step, _ why) {
	if in.Site == nil || !in.Site.Self.Answered {
		return others, why{}
	}
	if in.Detached() && in.Site.Self.Cluster {
		others = slices.DeleteFunc(others, func(s Step) bool { return s.Kind != EnableAOF || !in.Site.AwaitsAOF() })
	}
	own, waits := site.Next(*in.Site)
	for _, s := range own {
		steps = append(steps, Step{Kind: ForSite, Instance: g.ID, Reason: s.Reason, Site: s})
	}
	for i := range others {
		others[i].Site.Memory.Detached = in.Detached() // for the guard in package apply
	}
	return append(steps, slices.DeleteFunc(others, func(s Step) bool {
		return in.Detached() && slices.Contains([]Kind{RaisePriority, Prefer, Unprefer, EndStranded, WriteProbe, TryWrite, ClearProbe}, s.Kind)
	})...), why{reason: waits}
}

// decideFence applies the fence and two site rules: a detached server starts without an upstream, which
// is always safe, and a master starts only after the other site was queried. An unresponsive site
// blocks nothing (promise fail-static).
func decideFence(g *fleet.InstanceGoal, in Instance, c fence.Case, row fleet.Transition) fence.Decision {
	if in.Detached() && in.Site.Memory.Joins && (in.Site.Saved || in.Site.Memory.Saved == "") {
		return joinCluster(g, *in.Site, c)
	}
	if in.Detached() {
		return fence.Start(ruleSite, site.Nowhere(), fmt.Sprintf("its site is %s in epoch %d: it accepts no writes, and its agent selects its upstream", in.Site.Memory.State, in.Site.Memory.Epoch))
	}
	if !in.owner(g).Allows(roles.Fence) {
		return holdIfDataIsMissing(g, in, fence.Synchronous(c, site.Nowhere()))
	}
	if g.StartEmpty != nil && dataIsMissing(g, in) {
		c.StartEmpty, c.Copies.Forced = g.StartEmpty, true
	} else if !ExpectsFiles(g) {
		c.StartEmpty = g.StartEmpty
	}
	decide := fence.Return
	if row.Step == fleet.StepStart {
		decide = fence.First
	}
	d := holdIfDataIsMissing(g, in, decide(topology.Of(g.Topology), c))
	if d.Start && (d.Follow == (fleet.Addr{}) || g.Cluster != nil) && in.Site != nil && !in.Site.Others.Asked() {
		return fence.Hold(ruleSite, "checking whether the other site was promoted")
	}
	return d
}

// joinCluster decides a detached server's start in the promoted cluster.
func joinCluster(g *fleet.InstanceGoal, s site.Case, c fence.Case) fence.Decision {
	var slots fleet.Slots
	if member, _ := g.Cluster.Own(); member.Node == s.Memory.FirstOf(s.Shard.Index) {
		slots, _ = fleet.ParseSlots(s.Memory.Slots) // the coordinator has checked them
	}
	return cluster.Promoted(c, slots, uint64(site.SentinelEpoch(s.Memory.Site))) //nolint:gosec // not negative
}

// firstMaster returns the master that sentinels monitor during a site promotion. An unresponsive
// server qualifies, since it may already have been promoted.
func firstMaster(in Instance) (master fleet.Addr, starting bool) {
	if in.Site == nil || in.Site.Memory.State != fleet.SiteStarting {
		return fleet.Addr{}, false
	}
	for _, s := range in.Site.Own {
		if s.Node == in.Site.Memory.First && (s.Master || s.Asked && !s.Answered) {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, true
}

package drill

import (
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// Shard is the cluster shard that a drill targets.
type Shard struct {
	Number int
	// Tag is a hash tag that maps to one of the shard's slots.
	Tag string
	// Cluster lists the addresses of all instances in the cluster.
	Cluster []fleet.Addr
}

// ShardOf builds the Target for a shard. It returns false if the shard has no master with slots.
func ShardOf(w fleet.State, a fleet.Assessment, name string, number int, kind Kind) (Target, bool) {
	l := w.Cluster(a.Name)
	at := slices.IndexFunc(a.Shards, func(s fleet.ShardStatus) bool { return s.Shard == number && len(s.Slots) > 0 })
	if l == nil || at < 0 {
		return Target{}, false
	}
	spec, _ := w.Spec.Spec.Group(a.Name)
	t := Target{Fleet: name, Group: a.Name, Kind: kind, Durability: string(spec.Durability), Shard: Shard{Number: number}}
	for n := range 1 << 17 { // every slot has a tag among these numbers
		if t.Shard.Tag = strconv.Itoa(n); a.Shards[at].Slots.Has(fleet.SlotOf(t.Shard.Tag)) {
			break
		}
	}
	for _, s := range l.Shards {
		for _, seat := range s.Seats {
			if t.Shard.Cluster = append(t.Shard.Cluster, seat.Addr()); s.Number == number {
				t.Servers = append(t.Servers, fleet.Member{Node: seat.Node, Addr: seat.Addr(), ID: seat.ID})
			}
		}
	}
	return t, true
}

// ShardMaster returns the server that owns the shard's slot in a majority of views, if any.
func ShardMaster(t Target, views []nodesconf.View) (fleet.Addr, bool) {
	for _, m := range t.Servers {
		naming := slices.DeleteFunc(slices.Clone(views), func(v nodesconf.View) bool {
			n, _ := v.Node(m.ID)
			return !n.Slots.Has(fleet.SlotOf(t.Shard.Tag))
		})
		if len(naming) >= fleet.Majority(len(views)) {
			return m.Addr, true
		}
	}
	return fleet.Addr{}, false
}

// CheckShard is like Judge for a shard: all checks must pass, a majority of instances must agree on
// the master, and that master must have a replica.
func CheckShard(t Target, f Facts, views []nodesconf.View, force []string) (j Judgement) {
	for _, c := range f.Verdict.Failed() {
		j.Refusals = append(j.Refusals, Refusal{Name: c.Name, Why: c.Seen + "; expected: " + c.Want, Forced: slices.Contains(force, c.Name)})
	}
	if len(f.OpenRequests) > 0 {
		j.Refusals = append(j.Refusals, Refusal{Name: ReasonRequest, Why: "still in progress: " + strings.Join(f.OpenRequests, ", ")})
	}
	master, is := ShardMaster(t, views)
	if !is {
		j.Refusals = append(j.Refusals, Refusal{Name: ReasonMaster, Why: "no majority of instances agrees on the shard's master; check " +
			"that this host can reach them"})
		return j
	}
	j.Master = t.Servers[slices.IndexFunc(t.Servers, func(m fleet.Member) bool { return m.Addr == master })]
	if !slices.ContainsFunc(views, func(v nodesconf.View) bool { return v.Self().Follows == j.Master.ID }) {
		j.Refusals = append(j.Refusals, Refusal{Name: ReasonReplica, Why: "the shard has no reachable replica"})
	}
	return j
}

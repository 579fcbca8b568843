package scaling

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
	"github.com/redfleet/redfleet/internal/topology/cluster"
)

// view is a cluster that serves, by its record and its reports.
type view struct {
	w   fleet.World
	rec fleet.Group
	now health.Group
}

// look says why, where a group is no such cluster.
func look(w fleet.World, group string) (_ view, why string) {
	rec := w.Groups[group]
	switch g, named := w.Spec.Spec.Group(group); {
	case !named:
		return view{}, fmt.Sprintf("the fleet has no group %q", group)
	case g.Topology != fleet.Cluster:
		return view{}, fmt.Sprintf("group %s is no cluster; its nodes are changed in the spec: redfleet apply", group)
	case rec.Phase != fleet.PhaseServing || rec.Cluster == nil:
		return view{}, fmt.Sprintf("cluster %s is still forming: change it in the spec and apply that; a group that never served is made anew", group)
	}
	return view{w, rec, assess.Cluster(w, group)}, ""
}

// Owners are the slots of each shard, by its number.
type Owners map[int]fleet.Slots

func (v view) owners() Owners {
	owners := Owners{}
	for _, s := range v.now.Shards {
		owners[s.Number] = slots(s)
	}
	return owners
}

func slots(s health.Shard) fleet.Slots { return cluster.Says(s.Master).Slots }

// unsettled says why the masters' reports do not tell who owns each slot; empty where they do.
func (v view) unsettled() string {
	rest, view := fleet.AllSlots(), ""
	for _, s := range v.now.Shards {
		switch says := cluster.Says(s.Master); {
		case len(says.Open) > 0:
			return fmt.Sprintf("%s has the open slots %s", s.Master.Name(), says.Open.Brief())
		case len(says.Slots) == 0:
		case view != "" && says.Map != view:
			return "the masters do not agree on who owns the slots"
		default:
			rest, view = rest.Without(says.Slots), says.Map
		}
	}
	if len(rest) > 0 {
		return "no master that runs has the slots " + rest.Brief()
	}
	return ""
}

// stay are the instances of a shard whose seats do not leave.
func stay(s health.Shard) (out []*health.Instance) {
	for n, i := range s.Servers {
		if !s.Seats[n].Leaves {
			out = append(out, i)
		}
	}
	return out
}

// staying are those of all shards.
func (v view) staying() (out []*health.Instance) {
	for _, s := range v.now.Shards {
		out = append(out, stay(s)...)
	}
	return out
}

// unwhole says which instance that stays is not in its place; empty where each runs, is known to the others, and is in step.
func (v view) unwhole() string {
	all := v.staying()
	for _, i := range all {
		if !i.Up {
			return "waits until " + i.Name() + " runs" + v.whyDown(i)
		}
	}
	for _, s := range v.now.Shards {
		for _, i := range stay(s) {
			says := cluster.Says(i)
			unknown := slices.Concat(says.Missing, says.Unreached)
			at := slices.IndexFunc(all, func(o *health.Instance) bool { return slices.Contains(unknown, o.ID) })
			switch {
			case v.behind(i.Node):
				return "waits until the agent on " + i.Node + " has its goal"
			case at >= 0:
				return fmt.Sprintf("waits until %s has met %s on the bus, at the port plus %d", i.Name(), all[at].Name(), fleet.BusOffset)
			case !says.OK:
				return "waits until " + i.Name() + " takes commands"
			case i != s.Master && !cluster.InStep(s, i):
				return fmt.Sprintf("waits until %s is a replica in step with the master of shard %d", i.Name(), s.Number)
			}
		}
	}
	return ""
}

// behind: what a node reports may be of the layout before.
func (v view) behind(node string) bool {
	l := v.w.Cluster(v.rec.Name)
	return l == nil || l.Change != v.rec.Cluster.Change || v.w.Reports[node].Report.Epoch < v.w.Goals[node].Epoch
}

func (v view) heard(node string) bool { return v.w.Reports[node].Alive && v.w.Silence(node) == "" }

func (v view) whyDown(i *health.Instance) string {
	switch {
	case !v.heard(i.Node):
		return fmt.Sprintf(": its node does not report; where it is gone for good: redfleet node remove %s", i.Node)
	case i.Report != nil && i.Report.Reason != "":
		return ": " + i.Report.Reason
	}
	return ""
}

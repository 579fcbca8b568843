package scaling

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// view is the record and reported state of a serving cluster.
type view struct {
	state fleet.State
	rec   fleet.Group
	now   health.Group
	// rebuild, if set, fixes where a plan puts the new instances.
	rebuild *Rebuild
}

// viewOf returns the group's view, or why it is not a serving cluster.
func viewOf(state fleet.State, group string) (_ view, why string) {
	rec := state.Groups[group]
	switch g, named := state.Spec.Spec.Group(group); {
	case !named:
		return view{}, fmt.Sprintf("the fleet has no group %q", group)
	case g.Topology != fleet.Cluster:
		return view{}, fmt.Sprintf("group %s is not a cluster; to change its nodes, edit the spec and run redfleet apply", group)
	case rec.Phase != fleet.PhaseServing || rec.Cluster == nil:
		return view{}, fmt.Sprintf("cluster %s is still forming: change it in the spec and apply it, which recreates a group that has never served", group)
	}
	return view{state: state, rec: rec, now: assess.Cluster(state, group)}, ""
}

// Owners maps shard numbers to their slots.
type Owners map[int]fleet.Slots

func (v view) owners() Owners {
	owners := Owners{}
	for _, s := range v.now.Shards {
		owners[s.Number] = slots(s)
	}
	return owners
}

func slots(s health.Shard) fleet.Slots { return cluster.ReportOf(s.Master).Slots }

// whyUnsettled returns why the masters' reports leave slot ownership unclear, or "".
func (v view) whyUnsettled() string {
	rest, view := fleet.AllSlots(), ""
	for _, s := range v.now.Shards {
		switch report := cluster.ReportOf(s.Master); {
		case len(report.Open) > 0:
			return fmt.Sprintf("%s has open slots %s", s.Master.Name(), report.Open.Brief())
		case len(report.Slots) == 0:
		case view != "" && report.Map != view:
			return "the masters disagree on slot ownership"
		default:
			rest, view = rest.Without(report.Slots), report.Map
		}
	}
	if len(rest) > 0 {
		return "no running master owns slots " + rest.Brief()
	}
	return ""
}

// stayingInstances returns the shard's instances that are not leaving.
func stayingInstances(s health.Shard) (out []*health.Instance) {
	for n, i := range s.Servers {
		if !s.Members[n].Leaves {
			out = append(out, i)
		}
	}
	return out
}

func (v view) staying() (out []*health.Instance) {
	for _, s := range v.now.Shards {
		out = append(out, stayingInstances(s)...)
	}
	return out
}

// whyUnhealthy returns a reason to wait unless every remaining instance is running, known to its peers
// and in sync.
func (v view) whyUnhealthy() string {
	all := v.staying()
	for _, i := range all {
		if !i.Up {
			return "waiting for " + i.Name() + " to start" + v.whyDown(i)
		}
	}
	for _, s := range v.now.Shards {
		for _, i := range stayingInstances(s) {
			report := cluster.ReportOf(i)
			unknown := slices.Concat(report.Missing, report.Unreached)
			at := slices.IndexFunc(all, func(o *health.Instance) bool { return slices.Contains(unknown, o.ID) })
			switch {
			case v.behind(i.Node):
				return "waiting for the agent on " + i.Node + " to receive its goal"
			case at >= 0:
				return fmt.Sprintf("waiting for %s to reach %s on the cluster bus (port + %d)", i.Name(), all[at].Name(), fleet.BusOffset)
			case !report.OK:
				return "waiting for " + i.Name() + " to accept commands"
			case i != s.Master && (!cluster.InSync(s, i) || i.Report.Redis.AOFIncomplete):
				return fmt.Sprintf("waiting for %s to sync with the master of shard %d", i.Name(), s.Number)
			}
		}
	}
	return ""
}

// behind reports whether a node's report may predate the current layout.
func (v view) behind(node string) bool {
	l := v.state.Cluster(v.rec.Name)
	return l == nil || l.Change != v.rec.Cluster.Change || v.state.Reports[node].Report.Epoch < v.state.Goals[node].Epoch
}

func (v view) isOnline(node string) bool {
	return health.IsOnline(v.state, node)
}

func (v view) whyDown(i *health.Instance) string {
	switch {
	case !v.isOnline(i.Node):
		return fmt.Sprintf(": its node is not reporting; if it is permanently lost, run redfleet node remove %s", i.Node)
	case i.Report != nil && i.Report.Reason != "":
		return ": " + i.Report.Reason
	}
	return ""
}

// unmoved returns a refusal if an adopted instance still runs under its old unit. It receives no
// commands there, so it could neither meet new instances nor be stopped.
func (v view) unmoved() string {
	for _, i := range v.now.Servers {
		if i.Report != nil && i.Report.Under != "" {
			return fmt.Sprintf("%s was adopted and still runs under %s; %s", i.Name(), i.Report.Under, fleet.MoveAdvice(i.Report.Group))
		}
	}
	return ""
}

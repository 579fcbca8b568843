package health

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Observation is what a node has reported about one instance, and how far that report can be trusted. Its methods go from
// the weakest condition to the strictest: Reported, InSession, Current and Running.
type Observation struct {
	// Last is the last report, however old. It is empty, not nil, if the node has no readable report of the instance.
	Last *fleet.InstanceReport
	// Unresponsive is why the node is considered offline even if its agent still has a session, or "".
	Unresponsive string

	reported, hasSession bool
}

// Observe returns what node has reported about an instance. It matches by instance ID alone: the group ID in a report is
// that of the data directory, which may be missing or left over from an earlier group.
func Observe(state fleet.State, node string, id fleet.InstanceID) Observation {
	return observe(state.Reports[node], state.WhyUnresponsive(node), id)
}

func observe(rec fleet.ReportRecord, unresponsive string, id fleet.InstanceID) Observation {
	report := rec.Report.Instance(id)
	o := Observation{Last: report, Unresponsive: unresponsive, reported: report != nil, hasSession: rec.Alive}
	if !o.reported {
		o.Last = &fleet.InstanceReport{}
	}
	return o
}

// IsOnline reports whether a node's agent has a session and the node responds to Consul's checks. Its report may still be
// unreadable.
func IsOnline(state fleet.State, node string) bool {
	return state.Reports[node].Alive && state.WhyUnresponsive(node) == ""
}

// Online is IsOnline for the instance's node.
func (o Observation) Online() bool { return o.hasSession && o.Unresponsive == "" }

// Reported returns the last report, or nil if there is none.
func (o Observation) Reported() *fleet.InstanceReport {
	if !o.reported {
		return nil
	}
	return o.Last
}

// InSession returns the report while its agent has a session, or nil. A session outlives a power loss by minutes, so use
// Current unless it is safer to assume that an unresponsive node still runs the instance.
func (o Observation) InSession() *fleet.InstanceReport {
	if !o.hasSession {
		return nil
	}
	return o.Reported()
}

// Current returns the report while its node is online, or nil.
func (o Observation) Current() *fleet.InstanceReport {
	if !o.Online() {
		return nil
	}
	return o.Reported()
}

// Running returns the current report if it shows the instance running, or nil.
func (o Observation) Running() *fleet.InstanceReport {
	if report := o.Current(); report != nil && report.State == fleet.Running {
		return report
	}
	return nil
}

// Member is an instance that is assigned to run, joined with its report.
type Member struct {
	Node string
	Goal fleet.InstanceGoal
	Observation
}

// Members returns a group's servers and sentinels, sorted by node. It leaves out those of an earlier group with the same
// name. If the group has no record, and so no ID, the name decides.
func Members(state fleet.State, group string) []Member {
	rec, recorded := state.Groups[group]
	return members(state, func(g *fleet.InstanceGoal) bool { return g.Group == group && (!recorded || g.GroupID == rec.ID) })
}

// AllMembers returns every instance in the fleet that is assigned to run, sorted by node.
func AllMembers(state fleet.State) []Member {
	return members(state, func(*fleet.InstanceGoal) bool { return true })
}

func members(state fleet.State, selected func(*fleet.InstanceGoal) bool) (out []Member) {
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		goals := state.Goals[node].Instances
		var assigned []*fleet.InstanceGoal
		for i := range goals {
			if g := &goals[i]; g.Assigned == fleet.Running && selected(g) {
				assigned = append(assigned, g)
			}
		}
		if len(assigned) == 0 {
			continue
		}
		rec, unresponsive := state.Reports[node], state.WhyUnresponsive(node) // the latter visits all of the node's instances
		for _, g := range assigned {
			out = append(out, Member{Node: node, Goal: *g, Observation: observe(rec, unresponsive, g.ID)})
		}
	}
	return out
}

package adoption

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// vote holds a group's voting sentinels and their reports.
type vote struct {
	state  fleet.State
	goal   fleet.InstanceGoal
	voters []voter
}

type voter struct {
	fleet.Member
	shared bool
	// view is nil if the sentinel or its agent is down.
	view *fleet.SentinelReport
}

func (v voter) String() string {
	if v.shared {
		return "the shared sentinel on " + v.Node
	}
	return "the dedicated sentinel on " + v.Node
}

// voteOf returns the group's vote, or a reason to wait.
func voteOf(state fleet.State, rec fleet.Group) (vote, string) {
	goal := plan.DefiningGoal(state, rec)
	if goal == nil {
		return vote{}, "waiting for the group's goals"
	}
	v := vote{state: state, goal: *goal}
	v.goal.Shared = rec.Adopted.Shared
	for _, m := range v.goal.Voters() {
		one := voter{Member: m, view: v.report(m.Node).Sentinel}
		if slices.Contains(v.goal.Shared.Sentinels, m) {
			one.shared, one.view = true, v.sharedView(m.Node)
		}
		v.voters = append(v.voters, one)
	}
	return v, ""
}

// report returns the live report of the group's own sentinel on node, or the zero value.
func (v vote) report(node string) fleet.InstanceReport {
	id := fleet.NewInstanceID(fleet.KindSentinel, v.goal.Group, v.goal.Sentinels[0].Addr.Port)
	return *cmp.Or(health.Observe(v.state, node, id).InSession(), &fleet.InstanceReport{})
}

func (v vote) sharedView(node string) *fleet.SentinelReport { return v.report(node).Shared }

// canSkip reports whether a voter can be skipped: no peer reaches it, and it is a stopped shared
// sentinel or on an offline node. The group's own sentinels on live nodes must be able to vote
// before shared ones leave.
func (v vote) canSkip(one voter) bool {
	if one.view != nil || !one.shared && v.state.Reports[one.Node].Alive {
		return false
	}
	return !slices.ContainsFunc(v.voters, func(other voter) bool { return other.view != nil && reaches(other.view, one.Member) })
}

func reaches(view *fleet.SentinelReport, m fleet.Member) bool {
	return slices.ContainsFunc(view.Peers, func(p fleet.SeenInstance) bool { return p.ID == m.ID && p.Reached && health.Reached(p.Flags) })
}

// whyUnsettled returns why the voters cannot change yet, or "" if all agree on a healthy master and on
// the voter list.
func (v vote) whyUnsettled() string {
	present := slices.DeleteFunc(slices.Clone(v.voters), v.canSkip)
	for _, one := range present {
		if one.view == nil {
			return "waiting for " + one.String() + reasonSuffix(v.report(one.Node).Reason, !one.shared)
		}
	}
	alive := slices.DeleteFunc(slices.Clone(v.goal.Sentinels), func(m fleet.Member) bool { return !v.state.Reports[m.Node].Alive })
	if len(present) == 0 || len(alive) < fleet.Majority(len(v.goal.Sentinels)) {
		return "waiting for a majority of the sentinel nodes to report"
	}
	for _, node := range v.goal.Shared.Left {
		if view := v.sharedView(node); view != nil && view.Master != (fleet.Addr{}) {
			return "waiting for the shared sentinel on " + node + " to stop monitoring the group"
		}
	}
	for _, one := range present {
		if waits := v.unmetCondition(one, present); waits != "" {
			return "waiting for " + one.String() + " " + waits
		}
	}
	return ""
}

func reasonSuffix(reason string, show bool) string {
	if reason == "" || !show {
		return ""
	}
	return ": " + reason
}

// unmetCondition returns the condition that a voter has yet to meet, or "".
func (v vote) unmetCondition(one voter, present []voter) string {
	view := one.view
	switch {
	case view.Tilt:
		return "to leave TILT mode"
	case view.MasterFlags != "master":
		return "to see a healthy master"
	case view.Master != present[0].view.Master:
		return "to report the same master as " + present[0].String()
	case !one.shared && len(v.goal.Servers) > 1 && !health.SeesPromotable(view):
		return "to see a promotable replica"
	}
	for _, other := range present {
		if other.ID != one.ID && !reaches(view, other.Member) {
			return fmt.Sprintf("to reach %s at %s", other, other.Addr)
		}
	}
	for _, p := range view.Peers {
		if !slices.ContainsFunc(v.voters, func(other voter) bool { return other.ID == p.ID }) {
			return "to forget the sentinel at " + p.Addr.String()
		}
	}
	return ""
}

// orderedSharedNodes returns the shared sentinels' nodes, except those in but, in leaving order; the group's
// own join in reverse. Unreachable nodes come first, since they count but cannot vote. The master's
// node is next, so that it never has two of four votes.
func (v vote) orderedSharedNodes(but []string) (nodes []string) {
	i := slices.IndexFunc(v.voters, func(one voter) bool { return one.view != nil })
	var gone, masters []string
	for _, m := range v.goal.Shared.Sentinels {
		switch {
		case slices.Contains(but, m.Node):
		case v.sharedView(m.Node) == nil:
			gone = append(gone, m.Node)
		case m.Addr.Host == v.voters[i].view.Master.Host:
			masters = append(masters, m.Node)
		default:
			nodes = append(nodes, m.Node)
		}
	}
	return slices.Concat(gone, masters, nodes)
}

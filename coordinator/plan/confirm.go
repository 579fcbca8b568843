package plan

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// recheckReason is why instances wait after the election: the reports may be seconds old, and a backup
// may have been copied to a data directory since.
const recheckReason = "every node of the group is rechecking its disk before the first start"

// confirmElection repeats the election once every node has rechecked its disk, and lets the instances start
// in the same plan. The decision changes only if no instance can have started (promise
// one-election). moved reports whether the record changed.
//
// A committed goal without the wait comes from an older coordinator. Its instances may have
// started, so the decision is kept.
func confirmElection(state fleet.State, g fleet.GroupSpec, rec fleet.Group, p *Plan) (next fleet.Group, moved bool) {
	if rec.WhyWaiting == "" {
		return rec, false
	}
	polled, begun := recheckedSince(state, g, rec)
	if !begun && !polled {
		return rec, false
	}
	next = rec
	next.WhyWaiting = ""
	if !begun {
		candidates := elect.Candidates(g, elect.Reports(state, g))
		for i := range candidates {
			candidates[i].GroupIDs = slices.DeleteFunc(candidates[i].GroupIDs, func(id string) bool { return id == rec.ID })
		}
		p.rankCandidates(state, g, candidates)
		d, err := elect.Initial(g, candidates, state.Spec.Override(g.Name))
		switch {
		case errors.Is(err, elect.ErrMissing):
			return rec, false
		case err != nil:
			next.WhyWaiting = err.Error() // until an operator resolves it
		case (d.Rule == elect.RuleSpread || d.Rule == elect.RuleName) && stillCandidate(candidates, rec.Decision):
			// The first choice is as good.
		case d.Master != rec.Decision.Master:
			next.Decision = d
			p.Events = append(p.Events, fleet.Event{At: state.Now, Group: g.Name, Node: d.Node,
				What: fmt.Sprintf("initial master is %s (%s), not %s (%s)", d.Node, d.Master, rec.Decision.Node, rec.Decision.Master), Why: d.Reason + "; no instance had started"})
		}
		next.Fresh, next.MemoryLimit = noData(candidates), chooseMemory(state, g, nil)
	}
	if reflect.DeepEqual(next, rec) {
		return rec, false
	}
	p.Update = append(p.Update, next)
	return next, true
}

// stillCandidate reports whether the elected address is still a candidate. An election fails if any node
// cannot take part.
func stillCandidate(candidates []elect.Candidate, d fleet.Decision) bool {
	return slices.ContainsFunc(candidates, func(c elect.Candidate) bool { return c.Addr == d.Master })
}

// recheckedSince reports whether every node has reported since it received the goal to wait, and
// whether any instance may have started.
func recheckedSince(state fleet.State, g fleet.GroupSpec, rec fleet.Group) (polled, begun bool) {
	committed, _ := epochs(state)
	polled = true
	for _, node := range elect.Nodes(g) {
		goal, report := state.Goals[node], state.Reports[node]
		i := slices.IndexFunc(goal.Instances, func(i fleet.InstanceGoal) bool { return i.GroupID == rec.ID })
		counts := i >= 0 && goal.Epoch <= committed
		begun = begun || counts && (goal.Instances[i].Seed == nil || goal.Instances[i].Seed.Await == "")
		polled = polled && counts && report.Alive && report.Report.Epoch == goal.Epoch
		for _, in := range report.Report.Instances {
			if in.Group != rec.Name {
				continue
			}
			// An agent without the password or directory has not checked the disk yet. An unfit
			// host never creates the directory.
			polled = polled && (in.Kind != fleet.KindRedis || in.State != fleet.Absent || in.ReasonCode() == fleet.CodePreflightFailed)
			begun = begun || in.State == fleet.Running || in.Unit.State == fleet.UnitActive
		}
	}
	return polled, begun
}

func noData(candidates []elect.Candidate) bool {
	return !slices.ContainsFunc(candidates, func(c elect.Candidate) bool { return c.Dataset.Present })
}

package spare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// requester is the Operation.By of an automatic replacement.
const requester = "replace_after"

// overdueAfter allows for the interval between the leader's passes, and for clock skew.
const overdueAfter = time.Minute

// maxSkipped limits the spares whose reasons are shown.
const maxSkipped = 5

// Replacement holds what to write in one transaction.
type Replacement struct {
	// With is the spare. Without one, Onto lists the surviving nodes that get new replicas.
	With string
	Onto []string
	Spec fleet.SpecRecord
	// Operations have no IDs yet.
	Operations []fleet.Operation
	// Skipped explains why better placed spares were not chosen.
	Skipped []string
}

// Plan returns the replacement of l with the best spare or else with the surviving nodes, or why it is blocked. It does
// not check the time.
func (l Lost) Plan(state fleet.State) (_ Replacement, blocked string) {
	if len(state.Problems) > 0 {
		return Replacement{}, "some records cannot be read; see redfleet verify"
	}
	if l.Hold != "" { // a large outage holds many nodes, and the checks below read the whole fleet
		return Replacement{}, l.Hold
	}
	if why := cmp.Or(l.whyBusy(state), l.whyLastCopy(state)); why != "" {
		return Replacement{}, why
	}
	var skipped []string
	for _, spare := range l.candidates(state) {
		var r Replacement
		why := l.whyUnfit(state, spare)
		if why == "" {
			r, why = l.replaceWith(state, spare)
		}
		if why = cmp.Or(why, l.whyUnchecked(state.Reports[spare].Report)); why == "" {
			r.Skipped = skipped
			return r, ""
		}
		if len(skipped) < maxSkipped {
			skipped = append(skipped, "spare "+spare+" cannot take over: "+why)
		}
	}
	return l.withoutSpare(state, skipped)
}

// whyBusy names an unfinished replacement anywhere in the fleet, or an operation on the node or its groups. A running
// rotation does not count, because it waits for the dead node.
func (l Lost) whyBusy(state fleet.State) string {
	for _, op := range operation.Open(state) {
		if l.supersedes(op) {
			continue
		}
		stopped := op.Halted || op.Paused != ""
		affected := op.Node == l.Node || slices.ContainsFunc(l.Groups, func(g fleet.GroupSpec) bool {
			return op.Into == g.Name || slices.Contains(op.Groups, g.Name)
		})
		replaces := op.Kind == fleet.OperationReplace || op.Code == fleet.CodeAutoReplace
		if replaces || affected && (stopped || !op.Rotates()) {
			return fmt.Sprintf("operation %s (%s) has not finished; see redfleet operations", op.ID, op.Kind)
		}
	}
	return ""
}

// whyLastCopy returns a reason unless each group or shard has a running master with the data (promise data-wins).
func (l Lost) whyLastCopy(state fleet.State) string {
	parts := state.Parts()
	for _, spec := range l.Groups {
		g := assess.Cluster(parts.Of(spec.Name), spec.Name)
		safe := l.hasCopy(g.Master, g.Servers)
		if spec.Topology == fleet.Cluster {
			unserved := fleet.AllSlots()
			for _, s := range g.Shards {
				if l.hasCopy(s.Master, s.Servers) {
					unserved = unserved.Without(cluster.ReportOf(s.Master).Slots)
				}
			}
			safe = len(unserved) == 0
		}
		if !safe {
			return "it may have the last copy of data in group " + spec.Name + ", where no running master has that data"
		}
	}
	return ""
}

// hasCopy reports whether master runs on another node, and has data if the lost server among servers had any.
func (l Lost) hasCopy(master *health.Instance, servers []*health.Instance) bool {
	hasData := func(i *health.Instance) bool {
		return i.Report != nil && i.Report.Dataset != nil && i.Report.Dataset.Present
	}
	hadData := slices.ContainsFunc(servers, func(i *health.Instance) bool { return i.Node == l.Node && hasData(i) })
	return master != nil && master.Up && master.Node != l.Node && (hasData(master) || !hadData)
}

// replaceWith plans the membership change of the node's groups, and the scaling of each of its clusters.
func (l Lost) replaceWith(state fleet.State, spare string) (_ Replacement, refused string) {
	p := replace.Replace(state, l.Node, spare)
	r := Replacement{With: spare, Spec: replace.NewSpec(*state.Spec, p)}
	if len(p.Groups) > 0 {
		if objections := p.Objections(); len(objections) > 0 {
			return r, strings.Join(objections, "; ")
		}
		r.Operations = append(r.Operations, replace.New("", requester, state.Now, p))
	}
	for _, want := range l.Groups {
		if want.Topology != fleet.Cluster {
			continue
		}
		want.Nodes = slices.Clone(want.Nodes)
		want.Nodes[slices.Index(want.Nodes, l.Node)] = spare
		if refusals := scaling.Scale(state, want).Refused; len(refusals) > 0 {
			return r, "cluster " + want.Name + ": " + refusals[0]
		}
		groups := r.Spec.Spec.Groups
		groups[slices.IndexFunc(groups, func(g fleet.GroupSpec) bool { return g.Name == want.Name })].Nodes = want.Nodes
		r.Operations = append(r.Operations, operation.New("", requester, state.Now, fleet.OperationScale, []string{want.Name}))
	}
	if len(r.Operations) == 0 {
		return r, l.Node + " is in the spec but in no running group; see redfleet plan"
	}
	for i := range r.Operations {
		r.Operations[i].Code = fleet.CodeAutoReplace
	}
	return r, operation.NewlyWrong(state.Spec.Spec, r.Spec.Spec)
}

// Status describes the lost nodes of a group, or of all groups if group is empty.
func Status(state fleet.State, group string) (out []fleetstatus.Replacement) {
	for _, l := range Find(state) {
		if group != "" && !slices.Contains(l.GroupNames(), group) {
			continue
		}
		r, blocked := l.Plan(state)
		s := fleetstatus.Replacement{Node: l.Node, With: r.With, Onto: r.Onto, Blocked: blocked, Skipped: r.Skipped}
		if c := state.Groups[l.Groups[0].Name].Countdown; state.Leader != nil && *state.Leader == "" {
			s.With, s.Onto, s.Blocked = "", nil, cmp.Or(blocked, "no coordinator is leader")
		} else if c.Node == l.Node && l.Hold == "" {
			s.Due = c.Ends
			if blocked == "" && state.Now.Sub(c.Ends) > overdueAfter { // only the leader knows if its write was refused
				s.With, s.Onto, s.Blocked = "", nil, "it is overdue; see redfleet events"
			}
		}
		out = append(out, s)
	}
	return out
}

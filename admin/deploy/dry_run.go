package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// planSpec adds the changes of the spec to a dry run's result. It fails with the reasons for which a real run would.
func (r *run) planSpec(ctx context.Context) error {
	if !r.formed && slices.ContainsFunc(r.all, func(h *host) bool { return h.facts.agent.Node != "" }) {
		r.result.Spec = []string{"not compared, because Consul has no leader"}
		return nil
	}
	if r.state.Spec == nil {
		groups := cmp.Or(strings.Join(r.groupNames(), ", "), "a fleet without groups")
		r.result.Changed, r.result.Spec = true, []string{"create " + groups}
		r.result.Notes = append(r.result.Notes, r.portNotes...)
		return r.chooseLevels()
	}
	client, err := r.admin()
	if err != nil {
		return err
	}
	request := param.Defaults[spec.PlanRequest]()
	request.File = r.path(setup.SpecFile)
	request.Adjust = func(parsed fleet.Spec) fleet.Spec { return r.withoutJoiningNodes(r.adjustSpec(parsed)) }
	plan, err := spec.Plan(ctx, client, request, r.ui)
	if plan == nil {
		return err
	}
	r.result.addSpec(plan.Changes, plan.Lines, plan.Levels)
	r.result.Notes = append(r.result.Notes, plan.Risks...)
	var refusals []string
	for _, l := range plan.Lines {
		if l.Effect == specdiff.Refused {
			refusals = append(refusals, fmt.Sprintf("group %q: %s", l.Group, l.Reason))
		}
	}
	return cmp.Or(admin.Refusal(refusals), err)
}

// withoutJoiningNodes leaves out the changes of members that can be planned only once a node has joined, and notes
// them in the result. All other changes can then be compared.
func (r *run) withoutJoiningNodes(next fleet.Spec) fleet.Spec {
	joining := namesOf(r.where(func(h *host) bool { return h.Has(specfile.RoleNode) && !h.facts.serving() }))
	if len(joining) == 0 {
		return next
	}
	stored, plannable := specOf(r.state).WithDefaults(), fleet.Spec{Fleet: next.Fleet}
	for _, g := range next.Groups {
		old, exists := stored.Group(g.Name)
		gainsNode := slices.ContainsFunc(joining, func(node string) bool {
			return slices.Contains(membersOf(g), node) && !slices.Contains(membersOf(old), node)
		})
		if g.Place != nil || exists && gainsNode {
			r.result.Spec = append(r.result.Spec, fmt.Sprintf("group %s: its nodes are compared once %s can run instances",
				g.Name, text.List(joining)))
			if !exists {
				continue
			}
			g = g.WithShapeOf(old).WithSizeOf(old)
			g.Place, g.PreferredMaster = nil, old.PreferredMaster
		}
		plannable.Groups = append(plannable.Groups, g)
	}
	return plannable
}

// chooseLevels adds the levels of a new fleet's groups to the result of a dry run.
func (r *run) chooseLevels() error {
	var choices []fleet.LevelChoice
	for _, name := range specfile.OmittingDurability(r.specText) {
		g, _ := r.spec.Group(name)
		choice, err := speccheck.ChooseLevel(r.state, r.Fleet, g, r.startsProxies())
		if err != nil {
			return err
		}
		choices = append(choices, choice)
	}
	r.result.addSpec(false, nil, choices)
	return nil
}

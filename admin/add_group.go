package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
)

// NewGroup describes a group that [Session.EnsureGroup] may create.
type NewGroup struct {
	Name  string
	Nodes []string
	// Like is the group whose configuration is copied.
	Like fleet.GroupSpec
	Engines
	Confirmation
	// Refusal, if set, is returned instead of creating the group.
	Refusal error
}

// EnsureGroup creates the group if the spec lacks it, as apply would, and waits until it is verified.
func (s *Session) EnsureGroup(ctx context.Context, g NewGroup) error {
	options := param.Defaults[ApplyRequest]().ApplyOptions
	options.Engines, options.Confirmation = g.Engines, g.Confirmation
	a := s.newApplier(options)
	a.unseen = true
	if err := a.open(ctx, ""); err != nil {
		return err
	}
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: s.name}}
	if a.now.Spec != nil {
		spec = a.now.Spec.Spec
	}
	switch _, exists := spec.Group(g.Name); {
	case exists && (len(g.Nodes) == 0 || a.now.Groups[g.Name].Phase == fleet.PhaseServing):
		return nil
	case exists: // created by an earlier run
	case len(g.Nodes) == 0:
		return Usagef("fleet %q has no group %q%s; to create it, add --nodes, such as --nodes n1,n2,n3",
			s.name, g.Name, DidYouMean(g.Name, groupNames(spec)))
	case g.Refusal != nil:
		return g.Refusal
	default:
		if err := a.addGroup(ctx, spec, restore.GroupLike(g.Like, g.Name, g.Nodes, spec)); err != nil {
			return err
		}
	}
	// Do not wait for other groups: a broken one may be the reason for a restore.
	err := s.awaitApplied(ctx, options.Timeout, []string{g.Name})
	if err == nil {
		s.progressf("fleet %s is verified: %s", s.name, g.Name)
	}
	return err
}

func (a *applier) addGroup(ctx context.Context, spec fleet.Spec, g fleet.GroupSpec) error {
	p, err := a.planAddedGroup(ctx, spec, g)
	if err == nil {
		_, err = a.execute(ctx, p)
	}
	if err != nil {
		return err
	}
	a.s.progressf("add group %s to your spec file; redfleet spec show prints it", g.Name)
	if users := fleet.UserNames(g.Users); len(users) > 0 {
		a.s.progressf("its users (%s) get new credentials; see: redfleet credentials show %s --user NAME", strings.Join(users, ", "), g.Name)
	}
	return nil
}

// planAddedGroup plans one more group as if it were the only one. The other groups are neither checked nor changed, so
// their password files need not be on this machine, and a change that is pending for one of them is not started.
func (a *applier) planAddedGroup(ctx context.Context, spec fleet.Spec, g fleet.GroupSpec) (specPlan, error) {
	whole := fleet.Spec{Fleet: spec.Fleet, Groups: append(slices.Clone(spec.Groups), g)}
	_, problems := whole.Validate()
	for _, problem := range problems {
		if strings.HasPrefix(problem.Path, fmt.Sprintf("group[%d]", len(spec.Groups))) {
			return specPlan{}, fmt.Errorf("nothing was changed: group %s cannot be created like the original: %s; choose other nodes, or "+
				"apply the group yourself and restore without --nodes", g.Name, problem.Message)
		}
	}
	text, err := specfile.SpecText(fleet.Spec{Fleet: spec.Fleet, Groups: []fleet.GroupSpec{g}})
	if err != nil {
		return specPlan{}, err
	}
	stored := a.now.Spec
	if stored == nil {
		return a.plan(ctx, "the spec of "+g.Name, text)
	}
	alone := *stored
	alone.Spec.Groups, a.now.Spec = nil, &alone
	p, err := a.plan(ctx, "the spec of "+g.Name, text)
	a.now.Spec = stored
	p.record.Spec.Groups, p.record.Passwords = slices.Concat(spec.Groups, p.record.Spec.Groups), stored.Passwords
	return p, err
}

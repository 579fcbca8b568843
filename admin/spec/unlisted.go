package spec

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/fleet"
)

// UnlistedGroups returns the groups that spec does not list, and that adopt or restore has added to the fleet.
func UnlistedGroups(state fleet.State, history []revisions.Revision, spec fleet.Spec) []fleet.GroupSpec {
	if state.Spec == nil {
		return nil
	}
	marked := adopt.Marked(state)
	return slices.DeleteFunc(slices.Clone(state.Spec.Spec.Groups), func(g fleet.GroupSpec) bool {
		_, adopted := marked[g.Name]
		_, listed := spec.Group(g.Name)
		return listed || !adopted && revisions.CreatedBy(history, g.Name) != "restore"
	})
}

// withoutUnlisted returns the state with which to compare next. For [KeepsAdopted], its spec lacks the unlisted
// groups, so that their password files need not be on this host.
func (a *applier) withoutUnlisted(ctx context.Context, next fleet.Spec) (now fleet.State, unlisted []fleet.GroupSpec, _ error) {
	if now = a.Records; a.s.KeepsAdopted {
		unlisted = UnlistedGroups(now, a.history(ctx), next)
	}
	if len(unlisted) == 0 {
		return now, nil, nil
	}
	whole := fleet.Spec{Fleet: next.Fleet, Groups: slices.Concat(unlisted, next.Groups)}
	if wrong := operation.NewlyWrong(now.Spec.Spec, whole); wrong != "" {
		return now, nil, fmt.Errorf("nothing was changed: the spec conflicts with an adopted or restored group: %s", wrong)
	}
	rest := *now.Spec
	rest.Spec.Groups = slices.DeleteFunc(slices.Clone(rest.Spec.Groups), func(g fleet.GroupSpec) bool {
		return slices.ContainsFunc(unlisted, func(u fleet.GroupSpec) bool { return u.Name == g.Name })
	})
	now.Spec = &rest
	return now, unlisted, nil
}

// keepGroups adds stored groups to rec, with their users' passwords, which a plan drops for groups that it does not see.
func keepGroups(rec, stored *fleet.SpecRecord, groups []fleet.GroupSpec) {
	rec.Spec.Groups = slices.Concat(groups, rec.Spec.Groups)
	for _, g := range groups {
		for of, sealed := range stored.Passwords {
			if strings.HasPrefix(of, fleet.UserPassword(g.Name, "")) {
				rec.Passwords[of] = sealed
			}
		}
	}
}

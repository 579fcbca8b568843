package spec

import (
	"context"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// findLevels returns the durability levels of the groups whose file names none. An existing group keeps its level, and
// the choices for new groups are noted in a.chosen.
func (a *applier) findLevels(
	ctx context.Context, source string, text []byte, spec fleet.Spec, unnamed []string,
) (map[string]speccheck.Level, error) {
	if len(spec.Groups) == 1 {
		a.s.Group = spec.Groups[0].Name
	}
	if a.open(ctx, spec.Fleet.Name) != nil {
		return nil, nil // checkSpec returns that error after the problems of the file
	}
	if resolved, err := a.place(ctx, source, text, spec); err == nil { // otherwise planning reports it
		spec = resolved.spec
	}
	existing := existingGroups(a.Records)
	levels := map[string]speccheck.Level{}
	a.chosen = nil
	for _, g := range spec.Groups {
		if !slices.Contains(unnamed, g.Name) {
			continue
		}
		if is, exists := existing[g.Name]; exists {
			levels[g.Name] = keptLevel(g, is)
			continue
		}
		choice, err := speccheck.ChooseLevel(a.Records, spec.Fleet.Name, g, a.s.StartsProxies)
		if err != nil {
			return nil, err
		}
		a.chosen = append(a.chosen, choice)
		levels[g.Name] = speccheck.Level{Durability: choice.Durability, Origin: fmt.Sprintf(
			"The spec names no durability, and the new group gets %q because %s", choice.Durability, choice.Reason)}
	}
	return levels, nil
}

// existingGroups returns the groups of the stored spec, and those that run without being in it.
func existingGroups(now fleet.State) map[string]fleet.GroupSpec {
	groups := plan.DeployedSpecs(now)
	if now.Spec != nil {
		for _, g := range now.Spec.Spec.Groups {
			groups[g.Name] = g
		}
	}
	return groups
}

func keptLevel(g, existing fleet.GroupSpec) speccheck.Level {
	level := fleet.KeptLevel(g, existing)
	origin := fmt.Sprintf("The spec names no durability, so group %s keeps %q", g.Name, level)
	if level == fleet.Synchronous {
		origin += ", which is the default for a new group with a proxy"
	}
	return speccheck.Level{Durability: level, Origin: origin}
}

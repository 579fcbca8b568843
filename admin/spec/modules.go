package spec

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
)

// modulesInUse returns the check for data of removed modules. If that is inconclusive, it only warns: a replica without
// the modules must load its master's data before the rollout continues.
func (a *applier) modulesInUse(ctx context.Context, engines *speccheck.Engines) specdiff.ModulesInUse {
	return func(g fleet.GroupSpec, removed []string) string {
		data, err := a.findModuleData(ctx, engines, g, removed)
		if err != nil && len(data) == 0 {
			a.s.Progressf("warning: cannot tell whether group %s has data of the module %s (%v); "+
				"if it has, the rollout halts at its first replica", g.Name, strings.Join(removed, ", "), err)
		}
		return strings.Join(data, ", ")
	}
}

// findModuleData describes the data on a group's masters that g's modules cannot load.
func (a *applier) findModuleData(
	ctx context.Context, engines *speccheck.Engines, g fleet.GroupSpec, removed []string,
) (data []string, _ error) {
	masters, err := openMasters(ctx, a.s, a.Records, g.Name)
	if err != nil {
		return nil, err
	}
	defer masters.Close()
	if slices.ContainsFunc(removed, func(name string) bool { return strings.Contains(name, "search") }) {
		for _, index := range masters.SearchIndexes(ctx) {
			data = append(data, fmt.Sprintf("the search index %q", index))
		}
	}
	types, doubt := masters.ModuleTypes(ctx)
	for _, t := range types {
		if reads, err := modulesRead(ctx, engines, g, t.Payload); err != nil {
			doubt = fmt.Errorf("it has keys of type %s, and %w", t.Name, err)
		} else if !reads {
			data = append(data, fmt.Sprintf("keys of type %s (such as %s)", t.Name, t.Key))
		}
	}
	return data, doubt
}

func openMasters(ctx context.Context, s *admin.Session, now fleet.State, group string) (*keycopy.Side, error) {
	key, err := s.SealingKey(ctx, now)
	if err != nil {
		return nil, err
	}
	servers, err := s.GroupServers(ctx, now, key, group)
	if err != nil {
		return nil, err
	}
	return keycopy.OpenGroup(ctx, servers)
}

// IndexWarnings names the search indexes of a cluster whose slots are about to move. They are not keys, so they stay.
func IndexWarnings(ctx context.Context, s *admin.Session, now fleet.State, g fleet.GroupSpec) []string {
	if len(g.Modules) == 0 {
		return nil
	}
	masters, err := openMasters(ctx, s, now, g.Name)
	if err != nil {
		return []string{fmt.Sprintf("cannot tell whether group %s has search indexes, which do not move with slots: %v",
			g.Name, err)}
	}
	defer masters.Close()
	indexes := masters.SearchIndexes(ctx)
	if len(indexes) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("search indexes do not move with slots; create these on each master of group %s that "+
		"lacks them: %s", g.Name, strings.Join(indexes, ", "))}
}

// modulesRead reports whether one of g's modules reads a payload. No command tells which module defines a type.
func modulesRead(ctx context.Context, engines *speccheck.Engines, g fleet.GroupSpec, payload string) (bool, error) {
	if len(g.Modules) == 0 {
		return false, nil
	}
	e, err := engines.Find(ctx, g.EngineSpec().String())
	if err != nil {
		return false, err
	}
	return e.ReadsPayload(ctx, g.Modules, payload)
}

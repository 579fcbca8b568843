package speccheck

import (
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// tryModules loads the modules of the groups that use the named engine. A failure is only a warning, because the nodes
// can have other versions of both.
func (r *Result) tryModules(ctx context.Context, engines *Engines, name string) {
	tried := map[string]error{}
	for i, g := range r.Spec.Groups {
		if g.EngineSpec().String() != name || len(g.Modules) == 0 {
			continue
		}
		e, err := engines.Find(ctx, name)
		if err == nil && e.Model != nil {
			err = errNotLocal
		}
		if err == nil {
			key := fmt.Sprintf("%q", g.Modules)
			if _, done := tried[key]; !done {
				tried[key] = e.TryModules(ctx, g.Modules)
			}
			if err = tried[key]; err != nil && !errors.Is(err, engine.ErrNoModule) {
				failed := fleet.Problem{Path: "modules",
					Message: fmt.Sprintf("%s on this host cannot load these modules with their arguments: %v", e, err)}
				r.Warnings, err = append(r.Warnings, specfile.InGroup(i, []fleet.Problem{failed})...), nil
			}
		}
		if err != nil {
			r.Unchecked = append(r.Unchecked, fmt.Sprintf("whether the modules of group %q load: %v", g.Name, err))
		}
	}
}

package distro

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/templates"
)

// engineCache caches engine queries, because each starts a temporary server.
type engineCache struct {
	find     func(ctx context.Context, name string) (engine.Engine, error)
	defaults map[string]map[string]string
	verdicts map[string]engine.Verdict
}

// Defaults returns an engine's default settings.
func (e *engineCache) Defaults(ctx context.Context, name string) (map[string]string, error) {
	if e.defaults[name] != nil {
		return e.defaults[name], nil
	}
	eng, err := e.find(ctx, name)
	if err != nil {
		return nil, err
	}
	d, err := eng.Defaults(ctx)
	if err == nil {
		e.defaults[name] = d
	}
	return d, err
}

// Seeds returns the values of redfleet's template as normalized by the engine.
func (e *engineCache) Seeds(ctx context.Context, name string) (map[string]string, error) {
	seeds, err := templates.Seeds(name)
	if err != nil {
		return nil, err
	}
	config := fleet.Directives{}
	for directive, value := range seeds {
		config[directive] = []string{value}
	}
	v, err := e.Validate(ctx, name, config)
	out := map[string]string{}
	for directive, value := range seeds {
		if s, takes := v.Settings[directive]; takes {
			directive, value = s.Name, s.Value
		}
		out[directive] = value // a value that the engine rejects matches nothing
	}
	return out, err
}

// Validate validates config with the named engine.
func (e *engineCache) Validate(ctx context.Context, name string, config fleet.Directives) (engine.Verdict, error) {
	key := name + fmt.Sprint(config) // fmt sorts map keys
	if v, known := e.verdicts[key]; known {
		return v, nil
	}
	eng, err := e.find(ctx, name)
	if err != nil {
		return engine.Verdict{}, err
	}
	v, err := eng.Validate(ctx, config)
	if err != nil {
		return engine.Verdict{}, err
	}
	e.verdicts[key] = v[0]
	return v[0], nil
}

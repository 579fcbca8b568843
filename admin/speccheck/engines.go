package speccheck

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/templates"
)

// errNotLocal is the error of the checks that an engine with a Model cannot perform.
var errNotLocal = errors.New("this check needs an engine on this host")

// Options configures a check. An engine whose path is empty is looked up in Host.
type Options struct {
	RedisServer, ValkeyServer string
	// Host locates the engines and modules of this host.
	Host engine.Paths
	// Find, if set, replaces the search for local engines. An engine with a Model only validates directives, and
	// reports its own failure as a problem without a path.
	Find engine.Finder
	// Fallback, if set, is used for an engine that is not installed on this host. The name includes any version.
	Fallback engine.Finder
	// Files reads the password files that the spec names.
	Files secret.Files
	// Levels, if set, supplies the durability levels that the file does not name.
	Levels Levels
	// Exhaustive keeps asking the engines after maxErrors errors.
	Exhaustive bool
}

// Engines finds and caches the local engines. They may differ from those on the nodes, so callers
// should report which engine they used.
type Engines struct {
	paths Options
	known map[string]found
	// defaults caches the results of Defaults.
	defaults map[string]map[string]string
}

type found struct {
	engine engine.Engine
	err    error
}

// Engines returns an Engines that finds each engine on first use.
func (o Options) Engines() *Engines {
	return &Engines{paths: o, known: map[string]found{}, defaults: map[string]map[string]string{}}
}

// Find returns the engine for a spec name such as "redis" or "redis 8.0". It falls back to the
// host's default version.
func (e *Engines) Find(ctx context.Context, name string) (engine.Engine, error) {
	if f, ok := e.known[name]; ok {
		return f.engine, f.err
	}
	eng, err := e.paths.find(ctx, name)
	e.known[name] = found{eng, err}
	return eng, err
}

func (o Options) find(ctx context.Context, name string) (engine.Engine, error) {
	var want fleet.EngineSpec
	want.Name, want.Version, _ = strings.Cut(name, " ")
	given := engine.Paths{RedisServer: o.RedisServer, ValkeyServer: o.ValkeyServer}.Server(want.Name)
	switch {
	case o.Find != nil:
		return o.Find(ctx, want.Name, given)
	case given != "":
		return o.Host.Find(ctx, want.Name, given)
	}
	eng, local := o.Host.Closest(ctx, want)
	if local == nil || o.Fallback == nil {
		return eng, local
	}
	eng, remote := o.Fallback(ctx, name, "")
	if remote != nil {
		return eng, fmt.Errorf("%w; %w", local, remote)
	}
	return eng, nil
}

// Defaults returns the named engine's defaults for the directives that redfleet does not seed. The caller must not
// modify them.
func (e *Engines) Defaults(ctx context.Context, name string) (map[string]string, error) {
	if usual, ok := e.defaults[name]; ok {
		return usual, nil
	}
	eng, err := e.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	usual, err := eng.Defaults(ctx)
	if err != nil {
		return nil, err
	}
	seeds, err := templates.Seeds(eng.Name)
	if err != nil {
		return nil, err
	}
	for directive := range seeds {
		delete(usual, directive)
	}
	e.defaults[name] = usual
	return usual, nil
}

// Validate validates configs with the named engine; see engine.Engine.Validate. Two configs are
// equivalent if the resulting settings have the same names and values.
func (e *Engines) Validate(ctx context.Context, name string, configs ...fleet.Directives) ([]engine.Verdict, error) {
	eng, err := e.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	return validateUntil(ctx, eng, math.MaxInt, configs)
}

// validateUntil is engine.Engine.ValidateUntil, but returns the failure of a Model as an error.
func validateUntil(ctx context.Context, e engine.Engine, limit int, configs []fleet.Directives) ([]engine.Verdict, error) {
	verdicts, err := e.ValidateUntil(ctx, limit, configs...)
	for _, v := range verdicts {
		if len(v.Problems) > 0 && v.Problems[0].Path == "" {
			return nil, errors.New(v.Problems[0].Message)
		}
	}
	return verdicts, err
}

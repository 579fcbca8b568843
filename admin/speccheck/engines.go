package speccheck

import (
	"context"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/templates"
)

// Options configures a check. An engine whose path is empty is looked up in PATH.
type Options struct {
	RedisServer, ValkeyServer string
	// Files reads the password files that the spec names.
	Files secret.Files
	// Exhaustive keeps asking the engines after maxErrors errors.
	Exhaustive bool
}

// Engines finds and caches the local engines. They may differ from those on the nodes, so callers
// should report which engine they used.
type Engines struct {
	paths Options
	known map[string]found
}

type found struct {
	engine engine.Engine
	err    error
}

// Engines returns an Engines that finds each engine on first use.
func (o Options) Engines() *Engines { return &Engines{paths: o, known: map[string]found{}} }

// Find returns the engine for a spec name such as "redis" or "redis 8.0". It falls back to the
// host's default version.
func (e *Engines) Find(ctx context.Context, name string) (engine.Engine, error) {
	if f, ok := e.known[name]; ok {
		return f.engine, f.err
	}
	var want fleet.EngineSpec
	want.Name, want.Version, _ = strings.Cut(name, " ")
	path := e.paths.RedisServer
	if want.Name == fleet.EngineValkey {
		path = e.paths.ValkeyServer
	}
	if path == "" && want.Version != "" {
		if eng, err := engine.FindVersion(ctx, engine.Find, want, "", ""); err == nil {
			path = eng.Server
		}
	}
	eng, err := engine.Find(ctx, want.Name, path)
	e.known[name] = found{eng, err}
	return eng, err
}

// Defaults returns the named engine's defaults for the directives that redfleet does not seed.
func (e *Engines) Defaults(ctx context.Context, name string) (map[string]string, error) {
	eng, err := e.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	usual, err := eng.Defaults(ctx)
	if err != nil {
		return nil, err
	}
	seeds, err := templates.Seeds(eng.Name)
	for directive := range seeds {
		delete(usual, directive)
	}
	return usual, err
}

// Validate validates configs with the named engine; see engine.Engine.Validate. Two configs are
// equivalent if the resulting settings have the same names and values.
func (e *Engines) Validate(ctx context.Context, name string, configs ...fleet.Directives) ([]engine.Verdict, error) {
	eng, err := e.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	return eng.Validate(ctx, configs...)
}

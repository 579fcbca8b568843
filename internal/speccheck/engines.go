package speccheck

import (
	"context"
	"strings"

	"github.com/redfleet/redfleet/internal/engine"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/templates"
)

// Options say where the engines are; empty means in PATH.
type Options struct {
	RedisServer, ValkeyServer string
	// Files has the passwords that the spec names.
	Files secret.Files
	// Exhaustive keeps asking the engines after maxErrors errors.
	Exhaustive bool
}

// Engines are those of this machine, each found once. A fleet's own may be others:
// who judges values says which engine he asked.
type Engines struct {
	paths Options
	known map[string]found
}

type found struct {
	engine engine.Engine
	err    error
}

// Engines gives them; none is looked for yet.
func (o Options) Engines() *Engines { return &Engines{paths: o, known: map[string]found{}} }

// Find finds an engine by what a spec says, as "redis" or "redis 8.0". Without that version here it gives the machine's own.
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

// Usual are the values that a new server has of an engine, by its name in a spec, where neither the
// spec nor redfleet sets them.
func (e *Engines) Usual(ctx context.Context, name string) (map[string]string, error) {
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

// Judge asks an engine, by its name in a spec, what it makes of configs: see
// engine.Engine.Judge. Two configs are the same to it where their settings have the
// same names and values.
func (e *Engines) Judge(ctx context.Context, name string, configs ...fleet.Directives) ([]engine.Verdict, error) {
	eng, err := e.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	return eng.Judge(ctx, configs...)
}

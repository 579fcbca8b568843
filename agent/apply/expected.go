package apply

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/templates"
)

// Expected returns a running server's expected CONFIG GET values: the rendered text for directives
// that redfleet owns, the engine's normalized form for those in the spec ("Ex" becomes "xE"), and,
// once the group is serving, a new server's values for the rest.
//
// It omits passwords, which have their own check, and values that the engine changes. If the engine
// query fails, it returns a partial result with the error.
func (a *Applier) Expected(ctx context.Context, t Target) (map[string]string, error) {
	node, err := a.node(t)
	if err != nil {
		return nil, err
	}
	t.Goal.Config = a.overrides(t.Goal).Apply(t.Goal.Config)
	data := templates.NewRedisData(t.Goal, node, nil)
	rendered, err := a.Templates.Redis(data)
	if err != nil {
		return nil, err
	}
	f, err := redisconf.Parse(rendered)
	if err != nil {
		return nil, err
	}
	owned := templates.MergeOwned(fleet.KindRedis, nil)
	out := map[string]string{}
	for _, name := range f.Names() {
		lines := f.Get(name)
		if name == "supervised" { // the engine replaces auto with the detected mode
			continue
		}
		if !owned(name) || strings.Contains(name, "pass") || strings.Contains(name, "auth") {
			continue
		}
		if len(lines) == 1 {
			out[name] = strings.Join(lines[0], " ")
		}
		if real, err := filepath.EvalSymlinks(out[name]); name == "dir" && err == nil {
			out[name] = real // the engine reports the resolved path
		}
	}
	// Reverting protected-mode before an open server has its password would lock everyone out.
	if conf, _ := ReadConf(filepath.Join(node.Dir, redisConf)); t.isOpenServer() || hasOpenDefault(conf) {
		delete(out, protectedMode)
	}
	a.expectTLS(&t.Goal, out)
	set, err := a.normalized(ctx, t, redisconf.WithoutAliases(t.Goal.Config))
	known := map[string]bool{}
	for _, s := range set {
		known[redisconf.Canonical(s.Name)] = true
		if (s.Value != "" || s.Live) && s.Name != fleet.SocketDirective { // otherwise it is unsupported, or rendered above
			out[s.Name] = s.Value
		}
	}
	// An adopted server keeps its own settings, and a forming group has no manual changes yet.
	if err != nil || t.Goal.Adopted != nil || t.Goal.Seed != nil {
		return out, err
	}
	return out, a.addOtherDirectives(ctx, t, f, data, known, out)
}

// addOtherDirectives adds to out the directives that are neither owned by redfleet nor in known, with values
// from the built-in template or else the engine's defaults. It omits values from a custom template,
// which may have changed since the server was created.
func (a *Applier) addOtherDirectives(
	ctx context.Context, t Target, rendered *redisconf.File, data templates.RedisData,
	known map[string]bool, out map[string]string,
) error {
	defaults, err := a.engineDefaults(ctx, t)
	if err != nil || len(defaults) == 0 {
		return err
	}
	seeds, err := templates.Seeds(t.Goal.Engine)
	if err != nil {
		return err
	}
	for name, value := range seeds { // some depend on the engine's version (hazard E12)
		seeds[name] = strings.TrimPrefix(data.Default(name, value), name+" ")
	}
	seeds["repl-backlog-size"] = data.Backlog()                      // depends on maxmemory
	known["masteruser"] = t.Rotated.Users != nil                     // covered by the password check
	known["crash-memcheck-enabled"] = true                           // servers from older releases use the default; not worth a restart
	known["databases"] = known["databases"] || t.Goal.Cluster != nil // always 1 in a cluster
	// While the modules change, barElections may set this.
	known[noFailover] = t.Goal.ModulesChange
	known[newest.StoredIn] = true
	known[fleet.BusProtection] = true // follows the TLS stage
	known[fleet.ZoneDirective] = known[fleet.ZoneDirective] || t.Goal.Zone != ""
	config := fleet.Directives{}
	for _, name := range rendered.Names() {
		if _, owned := fleet.OwnedDirective(name); owned || known[name] {
			continue
		}
		known[name] = true
		if lines := rendered.Get(name); len(lines) == 1 && strings.Join(lines[0], " ") == seeds[name] {
			config[name] = []string{redisconf.Join(lines[0]...)}
		}
	}
	known["repl-backlog-size"] = true // a custom template may omit it, and apply sets it
	set, err := a.normalized(ctx, t, config)
	for _, s := range set {
		out[s.Name] = s.Value
	}
	for name, value := range defaults {
		if !writesDirective(name) && !known[name] && redisconf.Canonical(name) == name {
			out[name] = value
		}
	}
	return err
}

// writesDirective reports whether redfleet owns a directive and writes it to redis.conf. Other owned
// directives keep the engine's default.
func writesDirective(name string) bool {
	_, owned := fleet.OwnedDirective(name)
	return owned && name != "replica-announced" && name != "masteruser" && name != noFailover
}

// Upgraded replaces the known engines and clears their cached results.
func (a *Applier) Upgraded(own map[string]engine.Engine, otherEngines []engine.Engine) {
	a.Engines, a.Beside, a.settings, a.defaults = own, otherEngines, nil, nil
}

// normalized returns config as normalized by the local engine. Results are cached, because each query
// starts a temporary server.
func (a *Applier) normalized(
	ctx context.Context, t Target, config fleet.Directives,
) (map[string]engine.Setting, error) {
	if len(config) == 0 {
		return nil, nil
	}
	eng, _ := a.Engine(t.Goal)
	key := t.Goal.EngineSpec().String() + fmt.Sprint(config) // fmt sorts map keys
	if settings, asked := a.settings[key]; asked {
		return settings, nil
	}
	verdicts, err := eng.Validate(ctx, config)
	if err != nil {
		return nil, err
	}
	if a.settings == nil {
		a.settings = map[string]map[string]engine.Setting{}
	}
	a.settings[key] = verdicts[0].Settings
	return verdicts[0].Settings, nil
}

// engineDefaults returns the engine's defaults, and caches them.
func (a *Applier) engineDefaults(ctx context.Context, t Target) (map[string]string, error) {
	eng, _ := a.Engine(t.Goal)
	key := t.Goal.EngineSpec().String()
	if values, asked := a.defaults[key]; asked {
		return values, nil
	}
	values, err := eng.Defaults(ctx)
	if err != nil {
		return nil, err
	}
	if a.defaults == nil {
		a.defaults = map[string]map[string]string{}
	}
	a.defaults[key] = values
	return values, nil
}

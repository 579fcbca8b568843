package apply

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/internal/engine"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
	"github.com/redfleet/redfleet/templates"
)

// Expected gives what CONFIG GET should answer on a running server, by directive: of
// what redfleet sets itself the rendered text, of what the spec sets what this node's
// engine makes of it, since "Ex" is "xE" to it, and of all others, in a group that
// serves, the value that a new server has. Passwords are left out, which have a check
// of their own, and what is the engine's to change. Where the engine cannot be asked
// there is an error beside what is known without it.
func (a *Applier) Expected(ctx context.Context, t Target) (map[string]string, error) {
	node, err := a.node(t)
	if err != nil {
		return nil, err
	}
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
		if name == "supervised" { // auto, which the engine replaces by what it found
			continue
		}
		if !owned(name) || strings.Contains(name, "pass") || strings.Contains(name, "auth") {
			continue
		}
		if len(lines) == 1 {
			out[name] = strings.Join(lines[0], " ")
		}
		if real, err := filepath.EvalSymlinks(out[name]); name == "dir" && err == nil {
			out[name] = real // which the engine answers
		}
	}
	a.expectTLS(&t.Goal, out)
	set, err := a.judged(ctx, t, redisconf.OneName(t.Goal.Config))
	known := map[string]bool{}
	for _, s := range set {
		known[redisconf.Canonical(s.Name)] = true
		if s.Value != "" || s.Live { // else the engine may not have it at all
			out[s.Name] = s.Value
		}
	}
	// An adopted server keeps what it had of its own. While a group forms there is
	// nobody yet who could have changed something by hand.
	if err != nil || t.Goal.Adopted != nil || t.Goal.Seed != nil {
		return out, err
	}
	return out, a.others(ctx, t, f, data.Backlog(), known, out)
}

// others adds to out the directives that neither redfleet owns nor the spec sets, which
// are the known ones: as the built-in template has them, else the engine by itself. What
// a template of the operator's says counted when the server was made and may be another
// since; that is left out.
func (a *Applier) others(ctx context.Context, t Target, rendered *redisconf.File, backlog string, known map[string]bool, out map[string]string) error {
	defaults, err := a.usual(ctx, t)
	if err != nil || len(defaults) == 0 {
		return err
	}
	seeds, err := templates.Seeds(t.Goal.Engine)
	if err != nil {
		return err
	}
	seeds["repl-backlog-size"] = backlog                             // which goes with maxmemory
	known["masteruser"] = t.Rotated.Users != nil                     // it goes with the passwords, and has their check
	known["crash-memcheck-enabled"] = true                           // a server of an earlier release has the engine's own, and need not start again for it
	known["databases"] = known["databases"] || t.Goal.Cluster != nil // which has one, whatever is set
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
	known["repl-backlog-size"] = true // an own template may leave it to the engine, and apply sets it
	set, err := a.judged(ctx, t, config)
	for _, s := range set {
		out[s.Name] = s.Value
	}
	for name, value := range defaults {
		if !setsItself(name) && !known[name] && redisconf.Canonical(name) == name {
			out[name] = value
		}
	}
	return err
}

// setsItself: redfleet owns the directive and writes it into redis.conf. The others that it owns
// are as the engine has them.
func setsItself(name string) bool {
	_, owned := fleet.OwnedDirective(name)
	return owned && name != "replica-announced" && name != "masteruser" && name != "cluster-replica-no-failover"
}

// Upgraded has other engines asked from now on.
func (a *Applier) Upgraded(own map[string]engine.Engine, beside []engine.Engine) {
	a.Engines, a.Beside, a.settings, a.defaults = own, beside, nil, nil
}

// judged is what this node's engine makes of a config. It is asked once for each: that
// starts it for a moment.
func (a *Applier) judged(ctx context.Context, t Target, config fleet.Directives) (map[string]engine.Setting, error) {
	if len(config) == 0 {
		return nil, nil
	}
	eng, _ := a.Engine(t.Goal)
	key := t.Goal.EngineSpec().String() + fmt.Sprint(config) // a map is printed in the order of its keys
	if settings, asked := a.settings[key]; asked {
		return settings, nil
	}
	verdicts, err := eng.Judge(ctx, config)
	if err != nil {
		return nil, err
	}
	if a.settings == nil {
		a.settings = map[string]map[string]engine.Setting{}
	}
	a.settings[key] = verdicts[0].Settings
	return verdicts[0].Settings, nil
}

// usual are the engine's own values; it is asked for them once.
func (a *Applier) usual(ctx context.Context, t Target) (map[string]string, error) {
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

package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/safeconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/templates"
)

// setConfig applies the goal's directives to a running server and its redis.conf, and reverts
// manual changes to other directives. A rejected directive is recorded for the report and not
// retried until the next change. Connection errors are returned, and so retried.
func (a *Applier) setConfig(ctx context.Context, s converge.Step, t Target) error {
	config := fleet.Directives{}
	t.Goal.Config = a.overrides(t.Goal).Apply(t.Goal.Config)
	onDisk, err := ReadConf(filepath.Join(Dir(a.DataDir, t.Goal.ID), redisConf))
	if err != nil {
		return err
	}
	had := t.Goal.Adopted == nil && onDisk != nil && slices.ContainsFunc(onDisk.Get("maxmemory"), func(args []string) bool {
		limit, _ := redisconf.Size(strings.Join(args, ""))
		return limit > 0
	})
	for name, values := range templates.WithBacklog(redisconf.WithoutAliases(t.Goal.Config), had) {
		config[strings.ToLower(name)] = values // CONFIG GET returns lowercase names
	}
	delete(config, fleet.SocketDirective) // takes effect at a start
	normalized, err := a.normalized(ctx, t, config)
	if err != nil {
		return err
	}
	delete(config, fleet.LoadModule) // only a start loads modules
	if c := t.Goal.Cluster; c != nil {
		config["cluster-node-timeout"] = []string{strconv.FormatInt(c.Cluster.NodeTimeout.Std().Milliseconds(), 10)}
	}
	usual, err := a.Expected(ctx, t)
	if err != nil {
		return err
	}
	a.omitClosure(t.Goal, config, usual)
	if a.awaitsData(t.Goal.ID) && !converge.SpecSetsStaleReads(&t.Goal) {
		delete(usual, redis.ServeStale)
	}
	var refused []string
	err = a.Effects.Do(ctx, LabelSettings, func(ctx context.Context) error {
		refused = nil
		live, err := t.Redis.ConfigGet(ctx, "*")
		if err != nil {
			return err
		}
		wasSynchronous := fleet.Directives{levelMarker: {live[levelMarker]}}.Synchronous()
		if t.Goal.Adopted != nil && wasSynchronous { // usual has no defaults for an adopted server
			usual[safeconf.Propagation] = safeconf.PropagationDefault
		}
		names := slices.Concat(config.Names(), drifted(usual, config, live))
		for _, name := range orderMaxmemory(names, live["maxmemory"], config["maxmemory"]) {
			want, asked := usual[name], len(config[name]) > 0
			if ignored := normalized[name]; asked && ignored.Name != "" && ignored.Value == "" && !ignored.Live {
				continue // the engine ignores it in a file too
			}
			if asked {
				// Prefer the normalized value: CONFIG SET does not reset the classes of
				// client-output-buffer-limit that the spec omits.
				want = cmp.Or(normalized[name].Value, liveValue(config[name]))
			}
			got, known := live[name]
			same := got == want || got == normalized[name].Value || got != "" && got == normalized[name].Cut
			if known && asked && same {
				continue
			}
			if err := a.checkLiveSetting(t, name, want); err != nil {
				refused = append(refused, err.Error())
				continue
			}
			err := t.Redis.ConfigSet(ctx, name, want)
			if cut := normalized[name].Cut; asked && cut != "" && redis.Refused(err) { // use the value that a start would
				err = t.Redis.ConfigSet(ctx, name, cut)
			}
			if err != nil {
				if !redis.Refused(err) {
					return err // the retry detects whether it was applied
				}
				if asked { // otherwise it was set at startup, and stays reported as drift
					refused = append(refused, err.Error())
				}
			}
		}
		var written []string
		for name := range usual { // a directive removed from the spec is still in the file
			if !writesDirective(name) {
				written = append(written, redisconf.Canonical(name))
			}
		}
		for _, name := range names {
			written = append(written, redisconf.Canonical(name))
		}
		return a.rewrite(ctx, t, written...)
	})
	if i := slices.IndexFunc(s.Drift, converge.IsPassword); i >= 0 && err == nil {
		if err = a.restorePasswords(ctx, s.Drift[i], t); errors.Is(err, redis.ErrAuth) {
			refused, err = append(refused, err.Error()), nil
		}
	}
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
		m.Settings, m.SettingsError = t.Goal.Settings, strings.Join(refused, "; ")
	})
}

// drifted returns the directives set by neither the spec nor redfleet whose live values differ from
// a new server's.
func drifted(usual map[string]string, config fleet.Directives, live map[string]string) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(usual)) {
		if got, known := live[name]; known && got != usual[name] && !writesDirective(name) &&
			!slices.ContainsFunc(config.Names(), func(n string) bool {
				return redisconf.Canonical(n) == redisconf.Canonical(name)
			}) {
			out = append(out, name)
		}
	}
	return out
}

// liveValue joins a directive's lines into one CONFIG SET value. An empty line discards the
// preceding lines.
func liveValue(lines []string) string {
	var words []string
	for _, line := range lines {
		args, err := redisconf.Split(line)
		if err != nil {
			return strings.Join(lines, " ") // let the server report the error
		}
		if strings.Join(args, "") == "" {
			words = nil
			continue
		}
		words = append(words, args...)
	}
	return strings.Join(words, " ")
}

// orderMaxmemory puts maxmemory last if it shrinks and otherwise first, so that a mix of old and new limit
// and policy evicts no keys.
func orderMaxmemory(names []string, was string, will []string) []string {
	i := slices.Index(names, "maxmemory")
	if i < 0 {
		return names
	}
	rest := slices.Delete(slices.Clone(names), i, i+1)
	if redisconf.LessMemory(was, liveValue(will)) {
		return append(rest, "maxmemory")
	}
	return append([]string{"maxmemory"}, rest...)
}

// overwritable returns a filter for the redis.conf directives that a render may overwrite. Spec
// directives qualify only if a settings change is pending (including those it removes) or the file
// lacks them. A manual CONFIG REWRITE thus survives until the group's next `redfleet apply`.
// Prepare handles appendonly, which determines the data to load.
func (a *Applier) overwritable(t Target, conf string) (func(string) bool, error) {
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil {
		return nil, err
	}
	onDisk, err := ReadConf(conf)
	if err != nil {
		return nil, err
	}
	brings, config := fleet.Directives{}, t.Goal.Config
	if t.Goal.Settings > m.Settings {
		config = templates.WithBacklog(config, slices.ContainsFunc(t.Goal.Unset, func(name string) bool { return strings.EqualFold(name, "maxmemory") }))
		for _, name := range t.Goal.Unset {
			brings[name] = nil
		}
	}
	if onDisk != nil && len(onDisk.Get(levelMarker)) > 0 {
		brings[safeconf.Propagation] = nil // overrideFile adds it again while the level needs it
	}
	for name, values := range config {
		if t.Goal.Settings > m.Settings || onDisk == nil || len(onDisk.Get(name)) == 0 {
			brings[name] = values
		}
	}
	return templates.MergeOwned(fleet.KindRedis, brings), nil
}

// LabelSetBack labels reverting drift. It is opt-in, and so is not in Labels.
const LabelSetBack effect.Label = "agent: set back what was changed by hand"

// SetBack reverts and persists one setting, unless it has changed again since it was observed. done
// may be true even with an error.
func (a *Applier) SetBack(ctx context.Context, d fleet.Drifted, t Target) (done bool, err error) {
	if converge.IsPassword(d) && t.Redis != nil {
		err = a.restorePasswords(ctx, d, t)
		return err == nil, err
	}
	err = a.Effects.Do(ctx, LabelSetBack, func(ctx context.Context) error {
		if t.Sentinel != nil {
			err := t.Sentinel.SetOption(ctx, t.Goal.Monitor.MasterName, d.Name, d.Want)
			done = err == nil
			return err
		}
		if t.Redis == nil {
			return nil // exited since planning
		}
		live, err := t.Redis.ConfigGet(ctx, d.Name)
		if err != nil || live[d.Name] != d.Is {
			return err
		}
		if err := a.checkLiveSetting(t, d.Name, d.Want); err != nil {
			return err
		}
		if err := t.Redis.ConfigSet(ctx, d.Name, d.Want); err != nil {
			return err
		}
		done = true
		return a.rewrite(ctx, t, redisconf.Canonical(d.Name))
	})
	return done, err
}

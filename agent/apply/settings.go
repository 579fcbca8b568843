package apply

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redisconf"
	"github.com/redfleet/redfleet/templates"
)

// setConfig brings the directives of the goal to a running server, live and in its
// redis.conf, and takes back what somebody changed of others by hand. What the server
// refuses of the goal's is remembered for the report and is no reason to try again: it stays
// as it is until the next change. A server that cannot be reached is tried again.
func (a *Applier) setConfig(ctx context.Context, t Target) error {
	config := fleet.Directives{}
	onDisk, err := ReadConf(filepath.Join(Dir(a.DataDir, t.Goal.ID), redisConf))
	if err != nil {
		return err
	}
	had := t.Goal.Adopted == nil && onDisk != nil && slices.ContainsFunc(onDisk.Get("maxmemory"), func(args []string) bool {
		limit, _ := redisconf.Size(strings.Join(args, ""))
		return limit > 0
	})
	for name, values := range templates.WithBacklog(redisconf.OneName(t.Goal.Config), had) {
		config[strings.ToLower(name)] = values // as the server answers
	}
	judged, err := a.judged(ctx, t, config)
	if err != nil {
		return err
	}
	if c := t.Goal.Cluster; c != nil {
		config["cluster-node-timeout"] = []string{strconv.FormatInt(c.Cluster.NodeTimeout.Std().Milliseconds(), 10)}
	}
	usual, err := a.Expected(ctx, t)
	if err != nil {
		return err
	}
	var refused []string
	err = a.Effects.Do(ctx, LabelSettings, func(ctx context.Context) error {
		refused = nil
		live, err := t.Redis.ConfigGet(ctx, "*")
		if err != nil {
			return err
		}
		names := slices.Concat(config.Names(), drifted(usual, config, live))
		for _, name := range inOrder(names, live["maxmemory"], config["maxmemory"]) {
			want, asked := usual[name], len(config[name]) > 0
			if ignored := judged[name]; asked && ignored.Name != "" && ignored.Value == "" && !ignored.Live {
				continue // as a server does that finds it in its file
			}
			if asked {
				// The engine's own words: CONFIG SET leaves a class of client-output-buffer-limit
				// as it is that the spec does not name.
				want = cmp.Or(judged[name].Value, liveValue(config[name]))
			}
			if got, known := live[name]; known && asked && (got == want || got == judged[name].Value || got != "" && got == judged[name].Cut) {
				continue
			}
			err := t.Redis.ConfigSet(ctx, name, want)
			if cut := judged[name].Cut; asked && cut != "" && redis.Refused(err) { // as at a start
				err = t.Redis.ConfigSet(ctx, name, cut)
			}
			if err != nil {
				if !redis.Refused(err) {
					return err // it may have taken it all the same, which the next try sees
				}
				if asked { // else it has it since its start, and drift goes on to name it
					refused = append(refused, err.Error())
				}
			}
		}
		var written []string
		for name := range usual { // what was taken out of the config is as usual now, and in the file still
			if !setsItself(name) {
				written = append(written, redisconf.Canonical(name))
			}
		}
		for _, name := range names {
			written = append(written, redisconf.Canonical(name))
		}
		return a.rewrite(ctx, t, written...)
	})
	if err != nil {
		return err
	}
	return a.remember(ctx, t.Goal.ID, func(m *converge.Memory) {
		m.Settings, m.SettingsError = t.Goal.Settings, strings.Join(refused, "; ")
	})
}

// drifted are the directives of a running server that neither the spec sets nor redfleet, and
// that are not as a new server has them.
func drifted(usual map[string]string, config fleet.Directives, live map[string]string) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(usual)) {
		if got, known := live[name]; known && got != usual[name] && !setsItself(name) && !slices.ContainsFunc(config.Names(), func(n string) bool {
			return redisconf.Canonical(n) == redisconf.Canonical(name)
		}) {
			out = append(out, name)
		}
	}
	return out
}

// liveValue is how CONFIG SET takes the lines of a directive: as one text. An empty line
// takes back those before it.
func liveValue(lines []string) string {
	var words []string
	for _, line := range lines {
		args, err := redisconf.Split(line)
		if err != nil {
			return strings.Join(lines, " ") // the server says what is wrong with it
		}
		if strings.Join(args, "") == "" {
			words = nil
			continue
		}
		words = append(words, args...)
	}
	return strings.Join(words, " ")
}

// inOrder sets a smaller maxmemory last and a larger one first, so that no policy evicts
// for a limit that is about to go, and none that is about to go evicts for the new one.
func inOrder(names []string, was string, will []string) []string {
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

// rendered says which directives of an instance's redis.conf a render may write over. Of
// those that the spec sets these are only the ones of a change that the file does not
// have yet, with what it takes out, and what the file lacks: what somebody wrote down since, by CONFIG REWRITE,
// stays until the next `redfleet apply` of this group. Prepare decides about appendonly, which
// says what a start loads.
func (a *Applier) rendered(t Target, conf string) (func(string) bool, error) {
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
	for name, values := range config {
		if t.Goal.Settings > m.Settings || onDisk == nil || len(onDisk.Get(name)) == 0 {
			brings[name] = values
		}
	}
	return templates.MergeOwned(fleet.KindRedis, brings), nil
}

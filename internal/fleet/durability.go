package fleet

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Durability is what a group promises about writes that it acknowledged
// (docs/operations/guarantees.md). Each level includes the one before it, and each costs
// availability.
type Durability string

const (
	// Fast acknowledges writes on the master alone. A crash loses unreplicated writes. A
	// partitioned master accepts writes until it reconnects, and loses them all.
	Fast Durability = "fast"
	// Bounded stops writes at most MaxLag plus one second after the master loses contact with all
	// replicas.
	Bounded Durability = "bounded"
	// Acknowledged guarantees that a write confirmed by WAIT on every replica survives a master
	// crash and a power loss on all nodes.
	Acknowledged Durability = "acknowledged"
	// Synchronous guarantees that nothing that a proxy has answered is undone, without WAIT.
	Synchronous Durability = "synchronous"
)

// Durabilities returns all levels, weakest first.
func Durabilities() []string {
	return []string{string(Fast), string(Bounded), string(Acknowledged), string(Synchronous)}
}

// The range of max_lag. Replicas acknowledge once a second and the server counts whole seconds, so
// a shorter lag would reject writes in a healthy group.
const (
	DefaultMaxLag = Duration(10 * time.Second)
	minMaxLag     = Duration(3 * time.Second)
	maxMaxLag     = Duration(time.Hour)
)

// lagMargin is subtracted from max_lag to get min-replicas-max-lag. The server checks lag once a
// second, in whole seconds, so it can overshoot by 2 s (measured on Redis 7.0.15: 3.65 s at 2),
// but max_lag allows only 1 s.
const lagMargin = Duration(time.Second)

// WithDurability returns the group's config plus its modules and the directives of its durability level; Fast has
// none. Validate rejects a spec that gives them other values, so nothing is overridden.
func (g GroupSpec) WithDurability() Directives {
	if len(g.Modules) > 0 {
		g.Config = g.Config.WithModules(g.Modules)
	}
	set := g.durable()
	if len(set) == 0 {
		return g.Config
	}
	out := make(Directives, len(g.Config)+len(set))
	maps.Copy(out, g.Config)
	for name, value := range set {
		out[name] = []string{value}
	}
	return out
}

// durable returns the directives of the durability level.
func (g GroupSpec) durable() map[string]string {
	if g.Durability != Bounded && g.Durability != Acknowledged && g.Durability != Synchronous {
		return nil
	}
	set := map[string]string{
		"min-replicas-to-write": "1",
		"min-replicas-max-lag":  strconv.Itoa(int((g.MaxLag - lagMargin).Std() / time.Second)),
	}
	if g.Durability != Bounded {
		// A replica acknowledges WAIT after writing to its AOF. Only "always" has synced the file
		// by then.
		set["appendonly"], set["appendfsync"], set["no-appendfsync-on-rewrite"] = "yes", "always", "no"
	}
	if g.Durability == Synchronous {
		// A replica that loads a full sync from the socket can drop its data before the new data is complete.
		set["repl-diskless-load"], set[titleDirective] = "disabled", strconv.Quote(synchronousTitle)
	}
	return set
}

// durability validates the level and max_lag, and rejects conflicting directives.
func (v *validator) durability(path string, g GroupSpec) {
	v.oneOf(path+".durability", "durability", string(g.Durability), Durabilities())
	v.synchronous(path, g)
	set := g.durable()
	switch {
	case len(set) == 0 && g.MaxLag != 0:
		v.errorf(path+".max_lag", "max_lag only applies with durability = %q, %q or %q; set one of them, or remove max_lag",
			Bounded, Acknowledged, Synchronous)
	case len(set) == 0:
		return
	case g.MaxLag < minMaxLag || g.MaxLag > maxMaxLag:
		v.errorf(path+".max_lag", "%s is out of range: replicas acknowledge once a second, so use %q to %q (default %s)",
			g.MaxLag, minMaxLag, maxMaxLag, DefaultMaxLag)
	case g.MaxLag%Duration(time.Second) != 0:
		v.errorf(path+".max_lag", "%s is more precise than the server supports; use whole seconds", g.MaxLag)
	}
	for _, name := range g.Config.Names() {
		canonical := strings.Replace(strings.ToLower(name), "min-slaves", "min-replicas", 1)
		if value, sets := set[canonical]; sets && (name != canonical || !slices.Equal(g.Config[name], []string{value})) {
			v.errorf(path+".config."+name, "durability = %q sets %s to %s; remove this line, or set durability = %q",
				g.Durability, canonical, value, Fast)
		}
	}
	v.durableNodes(path+".durability", g)
}

// durableNodes reports a group that is too small for its level (hazard D4).
func (v *validator) durableNodes(path string, g GroupSpec) {
	const text = "durability = %q requires at least one replica, and "
	switch copies := g.Copies(); {
	case g.Durability == Synchronous:
	case g.Topology == Cluster && copies == 1:
		v.errorf(path, text+"these shards have none, so they would reject all writes; add replicas, or set durability = %q", g.Durability, Fast)
	case g.Topology == Cluster && copies == 2:
		v.warnf(path, text+"each shard has only one: losing or restarting either server blocks its writes until that server is back; use replicas = 2", g.Durability)
	case copies == 1:
		v.errorf(path, text+"a group of one node has none, so it would reject all writes; add nodes, or set durability = %q",
			g.Durability, Fast)
	case copies == 2:
		v.warnf(path, text+"a group of 2 nodes has only one: losing or restarting either node blocks all writes until it is back; use 3 nodes",
			g.Durability)
	}
}

// Saves reports whether automatic snapshots are enabled, which is the default. An empty save value
// cancels the earlier ones.
func (d Directives) Saves() bool {
	value, set := d.counts("save")
	return !set || value != ""
}

// Persistent reports whether the AOF is enabled, which is the default. The data directory then
// shows whether the server has data.
func (d Directives) Persistent() bool { return !strings.EqualFold(d.Value("appendonly"), "no") }

// Value returns the last value of a directive, without quotes or surrounding spaces, or "" if it is
// not set. names lists the directive's aliases and is matched case-insensitively. The value is not
// normalized; only the engine can do that.
func (d Directives) Value(names ...string) string {
	value, _ := d.counts(names...)
	return value
}

// counts is like Value but distinguishes an empty directive from an unset one.
func (d Directives) counts(names ...string) (value string, set bool) {
	for _, written := range d.Names() {
		for _, name := range names {
			if values := d[written]; strings.EqualFold(written, name) && len(values) > 0 {
				return plainValue(values[len(values)-1]), true
			}
		}
	}
	return "", false
}

// plainValue unquotes value as the engine would. Unbalanced quotes are left for the engine to
// reject.
func plainValue(value string) string {
	words, err := SplitArgs(value)
	if err != nil {
		return strings.TrimSpace(value)
	}
	return strings.Join(words, " ")
}

// Package safeconf classifies the engines' directives by whether they can break the promise of a durability level.
//
// Agents apply the overrides themselves. Specs and goals keep the operator's values, so an override reaches a running
// group with its agent, and ends with the level that needs it.
package safeconf

import (
	"maps"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

const (
	// Propagation is the only directive whose default is unsafe.
	Propagation = "propagation-error-behavior"
	// PropagationDefault is that default.
	PropagationDefault = "ignore"
	// DualChannel can leave a gap in a replica's AOF.
	DualChannel = "dual-channel-replication-enabled"
)

// Override is a directive with unsafe values. Each can be changed without a restart.
type Override struct {
	// Safe lists the allowed values. The first replaces any other.
	Safe []string
	// Risk says what another value can do.
	Risk string
	// from is the lowest level that is affected. If it is empty, even groups without an AOF are.
	from fleet.Durability
	// redis and valkey are the first affected versions, or empty if none is.
	redis, valkey string
}

// Overrides maps canonical directive names to their overrides.
type Overrides map[string]Override

func table() Overrides {
	return Overrides{
		"rdbcompression": {Safe: []string{"yes", "no"}, valkey: "9.2",
			Risk: "the header of a snapshot is compressed too, and agents cannot tell which copy is the newest"},
		"repl-compression": {Safe: []string{"no"}, valkey: "9.2",
			Risk: "a replica can store a full sync as a compressed snapshot, whose position agents cannot read"},

		DualChannel: {Safe: []string{"no"}, from: fleet.Fast, valkey: "9.1",
			Risk: "Valkey 9.1 leaves the writes made during a full sync out of a replica's AOF"},

		"aof-load-corrupt-tail-max-size": {Safe: []string{"0"}, from: fleet.Acknowledged, redis: "8.4",
			Risk: "a server with a damaged AOF starts without the writes that follow the damage"},
		"aof-use-rdb-preamble": {Safe: []string{"yes"}, from: fleet.Acknowledged, redis: "6.2", valkey: "7.2",
			Risk: "a replica cannot write a new AOF after a full sync if the data has types such as vector sets"},
		"bio-aof-offload-enabled": {Safe: []string{"no"}, from: fleet.Acknowledged, valkey: "9.2",
			Risk: "a replica syncs its AOF in a thread, and can acknowledge writes that are not on its disk"},
		"cluster-config-save-behavior": {Safe: []string{"sync"}, from: fleet.Acknowledged, valkey: "9.1",
			Risk: "a server can restart with an outdated role, or vote twice"},
		"rdb-version-check": {Safe: []string{"strict"}, from: fleet.Acknowledged, valkey: "8.1",
			Risk: "a replica drops its data for a snapshot that it may be unable to load"},
		"repl-diskless-load": {Safe: []string{"disabled", "on-empty-db", "swapdb"},
			from: fleet.Acknowledged, redis: "6.2", valkey: "7.2",
			Risk: "a replica drops its data before a full sync has arrived"},
		"replica-ignore-maxmemory": {Safe: []string{"yes"}, from: fleet.Acknowledged, redis: "6.2", valkey: "7.2",
			Risk: "a replica at maxmemory acknowledges writes that it has rejected or evicted"},

		"maxmemory-policy": {Safe: []string{"noeviction"}, from: fleet.Synchronous, redis: "7.0", valkey: "7.2",
			Risk: "the master deletes keys at maxmemory"},
		Propagation: {Safe: []string{"panic-on-replicas", "panic"}, from: fleet.Synchronous, redis: "7.0", valkey: "7.2",
			Risk: "a replica acknowledges writes that it could not run"},
		"replica-read-only": {Safe: []string{"yes"}, from: fleet.Synchronous, redis: "7.0", valkey: "7.2",
			Risk: "a replica accepts writes from clients, and acknowledges writes that it could not run"},
	}
}

// For returns the overrides of a server. config includes the directives of its durability level, as in a goal. An
// unknown version counts as the newest.
func For(config fleet.Directives, engine, version string) Overrides {
	have, _ := semver.NewVersion(version)
	overrides := table()
	maps.DeleteFunc(overrides, func(_ string, o Override) bool {
		since := o.redis
		if engine == fleet.EngineValkey {
			since = o.valkey
		}
		return since == "" || !reaches(config, o.from) || have != nil && have.LessThan(semver.MustParse(since+".0-0"))
	})
	return overrides
}

// OnReplicaError returns the overrides for that value of the spec's on_replica_error.
func (all Overrides) OnReplicaError(response string) Overrides {
	if _, exits := all[Propagation]; exits && response == fleet.OnReplicaErrorResync {
		all = maps.Clone(all)
		all[Propagation] = Override{Safe: []string{PropagationDefault},
			Risk: `a replica exits if a write fails, although the spec has on_replica_error = "resync"`}
	}
	return all
}

// ForGoal returns the overrides of the server in a goal, which runs that engine and version.
func ForGoal(g *fleet.InstanceGoal, engine, version string) Overrides {
	if g.Monitor == nil {
		return For(g.Config, engine, version)
	}
	return For(g.Config, engine, version).OnReplicaError(g.Monitor.OnReplicaError)
}

// reaches reports whether config has an AOF and the directives of a level.
func reaches(config fleet.Directives, level fleet.Durability) bool {
	switch level {
	case "":
		return true
	case fleet.Synchronous:
		return config.Synchronous()
	case fleet.Acknowledged:
		return config.Value("appendfsync") == "always" && config.Value("no-appendfsync-on-rewrite") == "no" &&
			config.Value("appendonly") == "yes" && config.Value("min-replicas-to-write") == "1"
	}
	return config.Persistent()
}

// Names returns the sorted directive names.
func (all Overrides) Names() []string { return slices.Sorted(maps.Keys(all)) }

// Replace returns the value to use for a directive, under any of its names, and whether the given one is unsafe.
func (all Overrides) Replace(name, value string) (safe string, unsafe bool) {
	o, found := all[redisconf.Canonical(name)]
	if !found || slices.Contains(o.Safe, strings.ToLower(value)) {
		return value, false
	}
	return o.Safe[0], true
}

// Apply returns a copy of config in which unsafe values and defaults are replaced.
func (all Overrides) Apply(config fleet.Directives) fleet.Directives {
	out := maps.Clone(config)
	for name := range config {
		if safe, unsafe := all.Replace(name, config.Value(name)); unsafe {
			out[name] = []string{safe}
		}
	}
	if safe, unsafe := all.Replace(Propagation, PropagationDefault); unsafe && out.Value(Propagation) == "" {
		out[Propagation] = []string{safe}
	}
	return out
}

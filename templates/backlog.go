package templates

import (
	"maps"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

const (
	// maxBacklog is the backlog size when maxmemory is large or unset.
	maxBacklog = 64 << 20
	// minBacklog is Redis's default. `spec check` rejects a maxmemory too small for it.
	minBacklog = 1 << 20
	// backlogShare limits the backlog to 1/16 of maxmemory. The backlog counts against that limit
	// (evict.c, freeMemoryGetNotCountedMemory: its used part since 7.0, all of it in 6.2), causing
	// evictions and then rejected writes. A small backlog makes full syncs more likely, but
	// maxmemory bounds their size.
	backlogShare = 16
)

// BacklogSize returns a new server's default replication backlog size in bytes.
func BacklogSize(config fleet.Directives) int64 {
	limit := MaxMemory(config)
	if limit == 0 {
		return maxBacklog
	}
	return min(max(limit/backlogShare, minBacklog), maxBacklog)
}

// WithBacklog returns config with repl-backlog-size adjusted to maxmemory, for a running server.
// had indicates that a limit was set before. config is unchanged if it sets the backlog itself, or
// if there is neither an old nor a new limit.
func WithBacklog(config fleet.Directives, had bool) fleet.Directives {
	own := func(name string) bool { return redisconf.Canonical(name) == "repl-backlog-size" }
	if MaxMemory(config) == 0 && !had || slices.ContainsFunc(config.Names(), own) {
		return config
	}
	if config = maps.Clone(config); config == nil {
		config = fleet.Directives{}
	}
	config["repl-backlog-size"] = []string{backlogValue(config)}
	return config
}

// Backlog returns a new server's repl-backlog-size value.
func (d RedisData) Backlog() string { return backlogValue(d.Config) }

func backlogValue(config fleet.Directives) string {
	size := BacklogSize(config)
	if size%(1<<20) == 0 {
		return strconv.FormatInt(size>>20, 10) + "mb"
	}
	return strconv.FormatInt(size, 10)
}

// MaxMemory returns maxmemory in bytes, or 0 if it is unset or invalid. The engine reports invalid
// values.
func MaxMemory(config fleet.Directives) int64 {
	for name, values := range config {
		if redisconf.Canonical(name) != "maxmemory" || len(values) == 0 {
			continue
		}
		if args, err := redisconf.Split(values[len(values)-1]); err == nil && len(args) == 1 {
			size, _ := redisconf.Size(args[0])
			return size
		}
	}
	return 0
}

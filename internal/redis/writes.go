package redis

import "strings"

// Full: every write that needs memory is refused (OOM). The engine evicts before each
// command, this look's own included (server.c, processCommand), so that more is in use
// than maxmemory allows proves by itself only that it could not, or is at it: there must
// be nothing that its policy lets it evict. A large value that is refused is freed at
// once, and only OOMs tells of it.
func (in *Info) Full() bool {
	switch {
	case in.MaxMemory <= 0 || in.UsedMemory-in.Uncounted <= in.MaxMemory:
		return false
	case in.Policy == "noeviction":
		return true
	case strings.HasPrefix(in.Policy, "volatile-"):
		return in.Expiring == 0
	}
	return in.Keys == in.Libraries
}

// takeMemory reads what Full needs.
func (in *Info) takeMemory(key, value string) bool {
	switch key {
	case "used_memory":
		in.UsedMemory = number(value)
	case "mem_not_counted_for_evict":
		in.Uncounted = number(value)
	case "maxmemory":
		in.MaxMemory = number(value)
	case "maxmemory_policy":
		in.Policy = value
	case "evicted_keys":
		in.Evicted = number(value)
	case "number_of_libraries":
		in.Libraries = number(value)
		in.Keys += in.Libraries
	case "mem_replication_backlog":
		in.Backlog = number(value)
	case "errorstat_MOVED", "errorstat_ASK": // they come after the sum, and are how a cluster tells its clients the way
		fields(value, func(k, v string) {
			if k == "count" {
				in.Errors -= number(v)
			}
		})
	case "errorstat_OOM":
		fields(value, func(k, v string) {
			if k == "count" {
				in.OOMs = number(v)
			}
		})
	default:
		return false
	}
	return true
}

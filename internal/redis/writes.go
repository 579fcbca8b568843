package redis

import "strings"

// Full reports whether all writes that need memory fail with OOM. The engine evicts before every
// command (server.c, processCommand), but may still be evicting, so the policy must also have
// nothing left to evict. A rejected large value is freed immediately and shows only in OOMs.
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

// parseMemory reads what Full needs.
func (in *Info) parseMemory(key, value string) bool {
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
	case "errorstat_MOVED", "errorstat_ASK", "errorstat_NOAUTH":
		// Redirects are not failures, nor are the probes of a proxy that has no password yet. The total was read earlier.
		eachField(value, func(k, v string) {
			if k == "count" {
				in.Errors -= number(v)
			}
		})
	default:
		code, isError := strings.CutPrefix(key, "errorstat_")
		if !isError {
			return false
		}
		if in.ErrorCounts == nil {
			in.ErrorCounts = map[string]int64{}
		}
		eachField(value, func(k, v string) {
			if k == "count" {
				in.ErrorCounts[code] = number(v)
			}
		})
		in.OOMs = in.ErrorCounts["OOM"]
	}
	return true
}

package redisconf

import (
	"slices"
	"strings"
)

// perMaster reports whether a Sentinel directive takes a master name as its first argument.
func perMaster(sub string) bool {
	switch sub {
	case "monitor", "down-after-milliseconds", "failover-timeout", "parallel-syncs",
		"auth-pass", "auth-user", "notification-script", "client-reconfig-script",
		"rename-command", "master-reboot-down-after-period",
		"known-replica", "known-sentinel", "config-epoch", "leader-epoch":
		return true
	}
	return false
}

// Canonical returns the lower-case alias of a directive that Redis 6.2 to 8 and Valkey all accept.
// For example, "slaveof" becomes "replicaof", and "hash-max-listpack-entries", which 6.2 lacks,
// becomes "hash-max-ziplist-entries". Sentinel directives keep their prefix: "sentinel
// known-replica". TestCanonicalIsTheEngines checks this against the installed engine.
func Canonical(name string) string {
	name = strings.ToLower(strings.TrimSpace(name))
	if sub, ok := strings.CutPrefix(name, "sentinel "); ok {
		return "sentinel " + canonicalSentinel(strings.TrimSpace(sub))
	}
	switch name {
	case "slaveof":
		return "replicaof"
	case "primaryauth":
		return "masterauth"
	case "primaryuser":
		return "masteruser"
	case "busy-reply-threshold":
		return "lua-time-limit"
	case "commandlog-execution-slower-than":
		return "slowlog-log-slower-than"
	case "commandlog-slow-execution-max-len":
		return "slowlog-max-len"
	case "server-cpulist", "bio-cpulist", "aof-rewrite-cpulist", "bgsave-cpulist":
		return strings.ReplaceAll(strings.TrimSuffix(name, "-cpulist"), "-", "_") + "_cpulist"
	}
	if rest, ok := strings.CutPrefix(name, "slave-"); ok {
		return "replica-" + rest
	}
	for _, word := range []string{"min-slaves-", "cluster-slave-", "repl-ping-slave-"} {
		if rest, ok := strings.CutPrefix(name, word); ok {
			return strings.Replace(word, "slave", "replica", 1) + rest
		}
	}
	for _, kind := range []string{"hash", "list", "zset"} { // a set never was a ziplist
		if rest, ok := strings.CutPrefix(name, kind+"-max-listpack-"); ok {
			return kind + "-max-ziplist-" + rest
		}
	}
	return name
}

func canonicalSentinel(sub string) string {
	switch sub {
	case "known-slave":
		return "known-replica"
	case "primary-reboot-down-after-period":
		return "master-reboot-down-after-period"
	}
	return sub
}

// Portable converts CONFIG REWRITE output to equivalent syntax that every engine accepts, including
// older ones.
func (f *File) Portable() {
	var lines []line
	for _, l := range f.lines {
		switch {
		case l.name == "latency-tracking-info-percentiles" && strings.Join(l.args, " ") == "50 99 99.9": // always written since 7.0
		case l.name == "save" && len(l.args) > 2: // as Valkey 9 writes it
			for pair := range slices.Chunk(l.args, 2) {
				lines = append(lines, newLine(l.name, pair))
			}
		case l.name == "user" && len(l.args) > 1 && slices.Contains(l.args[1:], "alldbs"): // Valkey 9.1 only; implied elsewhere
			rules := slices.DeleteFunc(slices.Clone(l.args[1:]), func(rule string) bool { return rule == "alldbs" })
			lines = append(lines, newLine(l.name, append(l.args[:1:1], rules...)))
		case l.name != "" && !strings.HasPrefix(strings.ToLower(strings.TrimSpace(l.raw)), l.name): // primaryauth
			lines = append(lines, newLine(l.name, l.args))
		default:
			lines = append(lines, l)
		}
	}
	f.lines = lines
}

package redact

import (
	"regexp"
	"strings"
)

// Directives returns the directives whose live values a bug report contains. Each is a number, a keyword or an address.
func Directives() []string {
	return strings.Fields(`
		appendonly appendfsync no-appendfsync-on-rewrite auto-aof-rewrite-min-size auto-aof-rewrite-percentage
		aof-load-truncated aof-use-rdb-preamble save stop-writes-on-bgsave-error rdbcompression
		maxmemory maxmemory-policy maxmemory-clients maxmemory-samples replica-ignore-maxmemory activedefrag
		lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del lazyfree-lazy-user-flush
		repl-backlog-size repl-backlog-ttl repl-timeout repl-ping-replica-period repl-diskless-load repl-diskless-sync
		repl-diskless-sync-delay repl-rdb-channel dual-channel-replication-enabled propagation-error-behavior
		replica-priority replica-read-only replica-serve-stale-data min-replicas-to-write min-replicas-max-lag
		bind port protected-mode maxclients timeout tcp-backlog tcp-keepalive client-output-buffer-limit
		client-query-buffer-limit proto-max-bulk-len tls-port tls-replication tls-cluster tls-auth-clients tls-protocols
		cluster-enabled cluster-node-timeout cluster-require-full-coverage cluster-allow-reads-when-down
		cluster-replica-no-failover cluster-replica-validity-factor cluster-migration-barrier
		databases hz io-threads lua-time-limit shutdown-timeout notify-keyspace-events loglevel
		latency-monitor-threshold slowlog-log-slower-than slowlog-max-len`)
}

var (
	// numbers matches an INFO value such as "1.5M" or "calls=21,usec=175".
	numbers = regexp.MustCompile(`^(([\w.]+=)?-?[\d.]+[%BKMGT]?(,|$))*$`)
	// textField matches the INFO fields whose text comes from the engine or the host.
	textField = regexp.MustCompile(`_(version|mode|status|policy|state|api|id|replid2?|host|sha1)$|` +
		`^(os|role|module|server_name|mem_allocator|executable|config_file|process_supervised|monotonic_clock|(slave|listener)\d+)$`)
	errorField = regexp.MustCompile(`^errorstat_(ERR|MOVED|ASK|` + errorCodes + `)$`)
)

// Info redacts the fields of INFO, in place. It omits the counts of unknown errors, which are named after the first
// word of a script's reply.
func Info(fields map[string]string) {
	for name, value := range fields {
		switch {
		case strings.HasPrefix(name, "errorstat_") && !errorField.MatchString(name):
			delete(fields, name)
		case !numbers.MatchString(value) && !textField.MatchString(name):
			fields[name] = Removed
		}
	}
}

// Command returns a command of the slow log if INFO counts it by that name. A name from rename-command is a secret.
func Command(name string, info map[string]string) string {
	for field := range info {
		if counted, _, _ := strings.Cut(field, "|"); strings.EqualFold(counted, "cmdstat_"+name) {
			return name
		}
	}
	return Removed
}

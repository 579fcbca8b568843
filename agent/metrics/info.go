package metrics

import (
	"cmp"
	"errors"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

// emit emits an instance's metrics, or only the scrape status if the query failed.
func (s scrapeResult) emit(out metrics.Samples) {
	out.Flag("redis_up", "1 if the instance responded to this scrape.", s.err == nil)
	out.With("err", errorLabel(s.err)).Flag("redis_exporter_last_scrape_error",
		"1 if the scrape of the instance failed; the err label has the reason.", s.err != nil)
	out.Gauge("redis_exporter_last_scrape_duration_seconds", "Duration of the scrape of the instance.",
		s.duration.Seconds())
	if s.err != nil {
		return
	}
	info := s.stats.Info
	for field, value := range info {
		emitField(out, field, value)
	}
	for _, r := range renamed() {
		gauge(out, "redis_"+r[1], "INFO field "+r[0]+".", info[r[0]])
	}
	out.Gauge("redis_start_time_seconds", "Unix time at which the process started.", float64(s.at.Unix())-amount(info["uptime_in_seconds"]))
	if fork, ok := numberOf(info["latest_fork_usec"]); ok {
		out.Gauge("redis_latest_fork_seconds", "Duration of the last fork.", fork/1e6)
	}
	emitIdentity(out, info)
	emitLink(out, info)
	emitErrors(out, info)
	emitCommands(out, s.stats)
	emitDatabases(out, s.stats)
	emitConfig(out, s.stats.Config)
	emitSlowlog(out, s.stats)
	for _, w := range s.stats.Watched {
		emitMonitored(out, w)
	}
}

// errorLabel maps err to a fixed set of labels, because each text creates a series and a reply may echo
// the request.
func errorLabel(err error) string {
	if err == nil {
		return ""
	}
	for _, class := range []error{redis.ErrAuth, redis.ErrUnreachable} {
		if errors.Is(err, class) {
			return class.Error()
		}
	}
	return "refused"
}

// emitField emits the metrics derived from a single INFO field.
func emitField(out metrics.Samples, field, value string) {
	if name := gaugeOf(field); name != "" {
		gauge(out, "redis_"+name, "INFO field "+field+".", value)
	} else if name := counterOf(field); name != "" {
		out.Counter("redis_"+name, "INFO field "+field+".", amount(value))
	} else if numbered(field, "slave") && !strings.Contains(value, redis.BackupHost) { // backups acknowledge no offset
		r := redis.FieldsOf(value)
		out := out.With("slave_ip", r["ip"], "slave_port", r["port"], "slave_state", r["state"])
		gauge(out, "redis_connected_slave_offset_bytes", "Replication offset acknowledged by the replica.", r["offset"])
		gauge(out, "redis_connected_slave_lag_seconds", "Time since the replica's last acknowledgement.", r["lag"])
	} else if numbered(field, "master") {
		emitMaster(out, redis.FieldsOf(value))
	} else if thread, ok := strings.CutPrefix(field, "used_active_time_io_thread_"); ok {
		out.With("thread", thread).Counter("redis_active_time_io_thread_seconds_total", "Active time per I/O thread.", amount(value))
	}
}

func emitIdentity(out metrics.Samples, info redis.Fields) {
	labels := []string{"redis_mode", cmp.Or(info["redis_mode"], info["server_mode"])} // Valkey uses server_mode
	for _, field := range []string{"role", "redis_version", "redis_build_id", "valkey_version", "valkey_release_stage",
		"os", "maxmemory_policy", "tcp_port", "run_id", "process_id", "master_replid"} {
		if info[field] != "" {
			labels = append(labels, field, info[field])
		}
	}
	out.With(labels...).Gauge("redis_instance_info", "Always 1; the labels describe the instance.", 1)
}

// emitLink emits a replica's link metrics.
func emitLink(out metrics.Samples, info redis.Fields) {
	if info["role"] != "slave" {
		return
	}
	out = out.With("master_host", info["master_host"], "master_port", info["master_port"])
	out.With("read_only", info["slave_read_only"]).Gauge("redis_slave_info", "Always 1; the labels identify the replica's master.", 1)
	out.Flag("redis_master_link_up", "1 while a replica's link to its master is up. Only replicas export it, and each new master starts a new series.", info["master_link_status"] == "up")
	gauge(out, "redis_master_last_io_seconds_ago", "Time since the last traffic from the master.", info["master_last_io_seconds_ago"])
	gauge(out, "redis_master_sync_in_progress", "1 during a full sync.", info["master_sync_in_progress"])
	gauge(out, "redis_slave_repl_offset", "Replication offset of the replica.", info["slave_repl_offset"])
}

// emitErrors emits error counts by prefix. A script can use a key or value as the prefix, so
// anything unlike an error code is counted as "other".
func emitErrors(out metrics.Samples, info redis.Fields) {
	counts := map[string]float64{}
	for field, value := range info {
		if code, ok := strings.CutPrefix(field, "errorstat_"); ok {
			if len(code) > 24 || strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_") != "" {
				code = "other"
			}
			counts[code] += amount(redis.FieldsOf(value)["count"])
		}
	}
	for code, count := range counts {
		out.With("err", code).Counter("redis_errors_total", "Number of error replies by prefix.", count)
	}
}

// maxEmptyDatabases limits the empty databases exported, since a server can have a million.
const maxEmptyDatabases = 16

func emitDatabases(out metrics.Samples, s redis.Stats) {
	all, there := map[string]redis.Fields{}, min(maxEmptyDatabases, int(amount(s.Config["databases"])))
	if s.Info["cluster_enabled"] == "1" {
		there = min(there, 1)
	}
	for n := range there {
		all["db"+strconv.Itoa(n)] = nil
	}
	for field, value := range s.Info {
		if numbered(field, "db") {
			all[field] = redis.FieldsOf(value)
		}
	}
	for name, db := range all {
		out := out.With("db", name)
		out.Gauge("redis_db_keys", "Number of keys per database.", amount(db["keys"]))
		out.Gauge("redis_db_keys_expiring", "Number of keys with a TTL per database.", amount(db["expires"]))
		if db != nil {
			out.Gauge("redis_db_avg_ttl_seconds", "Average TTL of expiring keys, as estimated by the server.", amount(db["avg_ttl"])/1e3)
		}
	}
}

func emitConfig(out metrics.Samples, config redis.Fields) {
	gauge(out, "redis_config_io_threads", "The setting io-threads.", config["io-threads"])
	gauge(out, "redis_config_maxclients", "The setting maxclients.", config["maxclients"])
	gauge(out, "redis_config_maxmemory", "The setting maxmemory.", config["maxmemory"])
	gauge(out, "redis_config_repl_backlog_size", "The setting repl-backlog-size.", config["repl-backlog-size"])
	const name, help = "redis_config_client_output_buffer_limit", "Hard and soft limits of client-output-buffer-limit."
	for words := strings.Fields(config["client-output-buffer-limit"]); len(words) >= 4; words = words[4:] {
		hard, soft := out.With("class", words[0], "limit", "hard"), out.With("class", words[0], "limit", "soft")
		gauge(hard, name+"_bytes", help, words[1])
		gauge(soft, name+"_bytes", help, words[2])
		gauge(soft, name+"_overcome_seconds", "How long the soft output buffer limit may be exceeded.", words[3])
	}
}

// gauge emits value if numberOf can parse it.
func gauge(out metrics.Samples, name, help, value string) {
	if n, ok := numberOf(value); ok {
		out.Gauge(name, help, n)
	}
}

func numberOf(value string) (float64, bool) {
	switch value {
	case "ok":
		return 1, true
	case "err", "fail":
		return 0, true
	}
	n, err := strconv.ParseFloat(value, 64)
	return n, err == nil
}

// amount parses value, or returns 0.
func amount(value string) float64 {
	n, _ := numberOf(value)
	return n
}

// numbered reports whether field is word followed by digits, as in db0.
func numbered(field, word string) bool {
	number, ok := strings.CutPrefix(field, word)
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}

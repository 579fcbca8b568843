package redismodel

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// info returns the named INFO sections, or all modeled ones if none is named.
func (s *server) info(sections []string) string {
	b := s.infoBuffer[:0]
	named := func(name string) bool {
		return slices.ContainsFunc(sections, func(section string) bool { return strings.EqualFold(section, name) })
	}
	all := len(sections) == 0 || named("all") || named("everything") || named("default")
	add := func(name string, text func() string) {
		if all || named(name) {
			b = append(append(append(b, "# "...), name...), "\r\n"...)
			for line := range strings.SplitSeq(text(), "\n") {
				b = append(append(b, line...), "\r\n"...)
			}
		}
	}
	mode := "standalone"
	if s.cluster != nil {
		mode = "cluster"
	}
	add("Server", func() string { return s.infoServer(mode) + s.infoShutdown() })
	add("Clients", func() string { return fmt.Sprintf("connected_clients:%d\n", s.clients()) })
	add("Persistence", s.infoPersistence)
	add("Stats", s.infoStats)
	add("Replication", s.infoReplication)
	if s.cluster != nil {
		add("Cluster", func() string { return "cluster_enabled:1\n" })
	}
	add("Keyspace", s.infoKeyspace)
	s.infoBuffer = b
	return string(b)
}

func (f *frontend) infoServer(mode string) string {
	return fmt.Sprintf("redis_version:%s\nredis_mode:%s\nprocess_id:%d\nrun_id:%s\ntcp_port:%d\nserver_time_usec:%d\nuptime_in_seconds:%d\nuptime_in_days:%d\n",
		f.p.Version(), mode, f.p.id, f.runID, f.p.addr.Port, time.Now().UnixMicro(), secondsSince(f.boot), secondsSince(f.boot)/86400)
}

func (s *server) infoShutdown() string {
	if s.shutdown == nil {
		return ""
	}
	return fmt.Sprintf("shutdown_in_milliseconds:%d\n", max(0, time.Until(s.shutdown.deadline).Milliseconds()))
}

// clients counts connections, excluding replicas.
func (f *frontend) clients() int {
	n := 0
	for _, s := range f.sessions {
		if s.replica == nil {
			n++
		}
	}
	return n
}

// infoPersistence returns the Persistence section. aof_enabled is 0 while loading.
func (s *server) infoPersistence() string {
	word := func(failed bool) string {
		if failed {
			return "err"
		}
		return "ok"
	}
	enabled := s.aof.state != aofOff && !s.loading()
	text := fmt.Sprintf("loading:%s\nasync_loading:0\nrdb_changes_since_last_save:%d\nrdb_bgsave_in_progress:%s\nrdb_last_save_time:%d\nrdb_last_bgsave_status:%s\naof_enabled:%s\naof_rewrite_in_progress:%s\naof_rewrite_scheduled:%s\naof_last_bgrewrite_status:ok\naof_last_write_status:%s\n",
		flag(s.loading()), s.dirty, flag(s.has(saves) || s.has(feeds)), s.saved.Unix(), word(s.saveFailed),
		flag(enabled), flag(s.has(rewrites)), flag(s.aof.scheduled), word(s.aof.failed))
	text += fmt.Sprintf("aof_rewrites:%d\n", s.stats.rewrites)
	if enabled {
		text += fmt.Sprintf("aof_current_size:%d\naof_buffer_length:%d\n", s.aof.size, len(s.aof.pending))
	}
	return text + s.progress.info()
}

// stats are the counters that a restart and CONFIG RESETSTAT reset.
type stats struct {
	fullSyncs, partialSyncs, rewrites int
	// rejected counts the commands from the master that failed.
	rejected int
}

func (s *server) infoStats() string {
	return fmt.Sprintf("sync_full:%d\nsync_partial_ok:%d\nunexpected_error_replies:%d\n",
		s.stats.fullSyncs, s.stats.partialSyncs, s.stats.rejected)
}

func (s *server) infoKeyspace() string {
	keys := s.progress.loaded(len(s.data))
	if keys == 0 {
		return ""
	}
	return fmt.Sprintf("db0:keys=%d,expires=0,avg_ttl=0\n", keys)
}

func (s *server) infoReplication() string {
	var b strings.Builder
	b.Grow(700)
	if s.master == (fleet.Addr{}) {
		b.WriteString("role:master\n")
	} else {
		s.infoLink(&b)
	}
	fmt.Fprintf(&b, "connected_slaves:%d\n", len(s.replicas))
	if atoi(s.set["min-replicas-to-write"]) > 0 {
		fmt.Fprintf(&b, "min_slaves_good_slaves:%d\n", s.goodReplicas())
	}
	for i, r := range s.replicas {
		state := [...]string{"", "wait_bgsave", "wait_bgsave", "online"}[r.state]
		lag := int64(0)
		if r.state == replicaOnline {
			lag = lagOf(r)
		}
		fmt.Fprintf(&b, "slave%d:ip=%s,port=%d,state=%s,offset=%d,lag=%d\n", i, r.addr.Host, r.addr.Port, state, r.acked, lag)
	}
	fmt.Fprintf(&b, "master_failover_state:no-failover\nmaster_replid:%s\nmaster_replid2:%s\nmaster_repl_offset:%d\nsecond_repl_offset:%d\nrepl_backlog_active:%s\nrepl_backlog_size:%d\nrepl_backlog_first_byte_offset:%d\nrepl_backlog_histlen:%d\n",
		s.replid, s.replid2, s.offset, s.second, flag(s.active), size(s.set["repl-backlog-size"]), s.from, s.kept)
	return b.String()
}

// infoLink writes the replica-only fields.
func (s *server) infoLink(b *strings.Builder) {
	status, ago := "down", int64(-1)
	if s.link.phase == linkUp {
		status, ago = "up", secondsSince(s.link.lastSeen)
	}
	offset := int64(1)
	if s.link.phase == linkUp || s.link.cached {
		offset = s.offset
	}
	fmt.Fprintf(b, "role:slave\nmaster_host:%s\nmaster_port:%d\nmaster_link_status:%s\nmaster_last_io_seconds_ago:%d\nmaster_sync_in_progress:%s\nslave_read_repl_offset:%d\nslave_repl_offset:%d\n",
		s.master.Host, s.master.Port, status, ago, flag(s.link.phase == linkSync), offset, offset)
	if s.link.phase != linkUp {
		down := int64(-1)
		if !s.link.downSince.IsZero() {
			down = secondsSince(s.link.downSince)
		}
		fmt.Fprintf(b, "master_link_down_since_seconds:%d\n", down)
	}
	fmt.Fprintf(b, "slave_priority:%s\nslave_read_only:%s\nreplica_announced:%s\n",
		s.set["replica-priority"], flag(s.yes("replica-read-only")), flag(s.yes("replica-announced")))
}

// role returns the ROLE reply.
func (s *server) role() value {
	if s.master == (fleet.Addr{}) {
		list := items()
		for _, r := range s.replicas {
			if r.state == replicaOnline {
				list.list = append(list.list, strs(r.addr.Host, fmt.Sprint(r.addr.Port), fmt.Sprint(r.acked)))
			}
		}
		return items(str("master"), num(s.offset), list)
	}
	offset := int64(-1)
	if s.link.phase == linkUp {
		offset = s.offset
	}
	return items(str("slave"), str(s.master.Host), num(int64(s.master.Port)), str(s.link.phase.String()), num(offset))
}

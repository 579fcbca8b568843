package redismodel

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// answers reports whether a server answers a login within a short time.
func (s *scriptRun) answers(n int) bool {
	c, err := s.g.dial(s.t.Context(), s.redis(n).String())
	errtest.Must(s.t, err)
	defer c.Close()
	c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	io.WriteString(c, wire("AUTH", s.password))
	_, err = c.Read(make([]byte, 1))
	return err == nil
}

// stopAtKnownOffset pauses a replica of server 1, writes to key, and stops the replica.
func (s *scriptRun) stopAtKnownOffset(n int, key string) {
	v, err := s.send(s.redis(n), s.password, []string{"MULTI"}, []string{"CLIENT", "PAUSE", "600000", "ALL"},
		[]string{"CONFIG", "SET", "shutdown-on-sigterm", "save force"}, []string{"CONFIG", "SET", "rdbcompression", "no"},
		[]string{"INFO"}, []string{"EXEC"})
	errtest.Must(s.t, err)
	// Writes stay in the buffer while an fsync runs in the background.
	limit := s.aofSize(n) + atoi(infoField(v.plain(), "aof_buffer_length"))
	s.report(1, "APPEND "+key+" more", "WAIT 1 100")
	s.see("the paused replica answers: %t", s.answers(n))
	s.end(s.redis(n), syscall.SIGTERM)
	if size := s.aofSize(n); size > limit {
		s.t.Errorf("the AOF has %d bytes, but had %d with its buffer when the replica was paused", size, limit)
	}
	aux, err := rdb.ReadAux(filepath.Join(s.directory(s.redis(n)), "dump.rdb"))
	errtest.Must(s.t, err)
	for _, line := range []string{
		"master_replid:" + aux.ReplID, fmt.Sprint("slave_repl_offset:", aux.Offset),
		fmt.Sprint("master_repl_offset:", aux.Offset),
	} {
		if !strings.Contains(v.plain(), line+"\r\n") {
			s.t.Errorf("the last INFO lacks %s", line)
		}
	}
}

func (s *scriptRun) aofSize(n int) int {
	files, err := rdb.Inspect(s.directory(s.redis(n)), rdb.DefaultNames())
	errtest.Must(s.t, err)
	_, _, size := files.AOFExtent()
	return int(size)
}

// startFromSnapshot starts a server without its AOF, and then turns that on.
func (s *scriptRun) startFromSnapshot(n int, lines ...string) {
	text, err := os.ReadFile(s.confPath(s.redis(n)))
	errtest.Must(s.t, err)
	s.write(s.redis(n), append([]string{string(text), "appendonly no"}, lines...)...)
	s.up(s.redis(n))
	s.report(n, "CONFIG SET appendonly yes")
	s.rewritten(n)
	s.see("%s", s.onDisk(n))
}

// seeSyncs waits for a replica of server 1 to catch up, and observes how it did.
func (s *scriptRun) seeSyncs(n int) {
	s.awaitRole(n, "slave of h1 connected")
	offset := func(n int) string { return s.info(s.redis(n), "replication", "master_repl_offset") }
	s.await("it catches up", 5*time.Second, func() bool { return offset(n) == offset(1) })
	s.see("%s full, %s partial", s.info(s.redis(1), "stats", "sync_full"), s.info(s.redis(1), "stats", "sync_partial_ok"))
}

func finalSnapshot(s *scriptRun) {
	s.durablePair()
	s.stopAtKnownOffset(2, "k")
	s.startFromSnapshot(2)
	s.seeSyncs(2)
	s.report(2, "REPLICAOF @2 1")
	s.stopAtKnownOffset(2, "k")
	s.startFromSnapshot(2, fmt.Sprintf("replicaof %s 1", s.g.host(2)))
	for _, field := range []string{
		"slave_repl_offset", "master_repl_offset", "master_link_down_since_seconds", "repl_backlog_first_byte_offset",
	} {
		s.see("%s: %s", field, s.info(s.redis(2), "replication", field))
	}
	s.report(2, "GET k")
	s.report(2, "REPLICAOF @1 6379")
	s.seeSyncs(2)
	s.restart(2, "appendonly yes")
	s.report(2, "GET k")
}

// promotedFromSnapshot shows that a replica has no backlog before its first sync.
func promotedFromSnapshot(s *scriptRun) {
	s.durablePair()
	s.stopAtKnownOffset(2, "k")
	s.startFromSnapshot(2, fmt.Sprintf("replicaof %s 1", s.g.host(2)))
	s.report(2, "REPLICAOF NO ONE", "SET k 2", "ROLE")
	s.report(1, "REPLICAOF @2 6379")
	s.awaitRole(1, "slave of h2 connected")
	s.see("previous replication ID: %s", s.info(s.redis(2), "replication", "master_replid2"))
}

func finalSnapshotInCluster(s *scriptRun) {
	s.cluster()
	s.stopAtKnownOffset(4, keyA)
	s.startFromSnapshot(4)
	s.seeSyncs(4)
}

func slowFiles(s *scriptRun) {
	s.durablePair()
	replica := s.redis(2)
	writes := [][]string{{"CONFIG", "SET", "appendfsync", "no"}}
	s.ask(replica, writes[0]...)
	for i := range 1000 { // a loading server handles events once per kilobyte
		writes = append(writes, []string{"SET", fmt.Sprint(i), strings.Repeat("x", 1024)})
	}
	_, err := s.send(s.redis(1), s.password, writes...)
	errtest.Must(s.t, err)
	s.seeSyncs(2)
	s.stopAtKnownOffset(2, "k")
	s.serverConf(2, "key-load-delay 30000", "loading-process-events-interval-bytes 1024", "shutdown-on-sigterm save",
		fmt.Sprintf("replicaof %s 6379", s.g.host(1)))
	s.begin(replica)
	s.await("2 loads", 5*time.Second, func() bool { return s.persistence(2, "loading") == "1" })
	info := s.ask(replica, "INFO")
	for _, text := range []string{
		"loading_start_time:", "loading_total_bytes:", "loading_loaded_bytes:", "loading_loaded_perc:",
		"loading_eta_seconds:", "master_repl_offset:0", "aof_buffer_length:", "keys=1001",
	} {
		s.see("INFO has %s: %t", text, strings.Contains(info, text))
	}
	s.report(2, "CONFIG SET appendonly yes")
	s.report(2, "REPLICAOF NO ONE")
	s.end(replica, syscall.SIGTERM)
	s.serverConf(2, "shutdown-on-sigterm save")
	s.up(replica)
	s.slow(2, never)
	s.report(2, "SET unsaved 1")
	s.signal(replica, syscall.SIGTERM)
	s.await("2 is silent", 5*time.Second, func() bool { return !s.answers(2) })
	s.end(replica, syscall.SIGKILL)
	s.up(replica)
	s.report(2, "DBSIZE")
}

func sizeSettings(s *scriptRun) {
	s.serverConf(1)
	s.up(s.redis(1))
	for _, line := range []string{
		"repl-backlog-size 64mb", "rdbcompression no", "repl-diskless-sync-delay 3", "shutdown-on-sigterm save force",
		bufferLimits + " replica 1gb 512mb 30", "lazyfree-lazy-eviction yes", "lazyfree-lazy-expire yes",
		"lazyfree-lazy-server-del yes", "lazyfree-lazy-user-del yes", "lazyfree-lazy-user-flush yes", "replica-lazy-flush yes",
	} {
		name, v, _ := strings.Cut(line, " ")
		s.report(1, "CONFIG GET "+name)
		s.see("%s", s.ask(s.redis(1), "CONFIG", "SET", name, v))
		s.report(1, "CONFIG GET "+name)
	}
	s.see("backlog: %s", s.info(s.redis(1), "replication", "repl_backlog_size"))
}

func TestAcknowledging(t *testing.T) {
	const client, host = "10.9.0.200", "10.9.0.1"
	for name, c := range map[string]struct {
		fault func(*World, *Process)
		want  bool
	}{
		"a fork":            {func(_ *World, p *Process) { p.RewriteAOF() }, true},
		"SIGSTOP":           {func(_ *World, p *Process) { p.Signal(syscall.SIGSTOP) }, true},
		"SIGKILL":           {func(_ *World, p *Process) { p.Signal(syscall.SIGKILL) }, false},
		"a frozen host":     {func(w *World, _ *Process) { w.Freeze(host) }, false},
		"a reboot":          {func(w *World, _ *Process) { w.PowerOff(host); w.PowerOn(host) }, false},
		"a cut path":        {func(w *World, _ *Process) { w.Cut(client, host) }, false},
		"a cut return path": {func(w *World, _ *Process) { w.Cut(host, client) }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newModels(t, 1, func(o *Options) { o.ForkTime = func(fleet.Addr, int) time.Duration { return time.Hour } })
			s := newScriptRun(t, m)
			s.serverConf(1, "appendonly yes")
			s.up(s.redis(1))
			conn, err := m.dial(t.Context(), s.redis(1).String())
			errtest.Must(t, err)
			c.fault(m.w, s.procs["h1:6379"].(*Process))
			if got := conn.(Acknowledger).Acknowledging(); got != c.want {
				t.Errorf("after %s, Acknowledging() = %t", name, got)
			}
			io.WriteString(conn, wire("PING"))
			time.AfterFunc(time.Second, func() { conn.Close() }) // interrupts the read
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				t.Errorf("the server answers after %s", name)
			}
		})
	}
}

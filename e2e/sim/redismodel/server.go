package redismodel

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// server models redis-server.
type server struct {
	frontend
	conf *conf
	// set holds the directives as CONFIG GET shows them.
	set map[string]string

	data map[string]string
	// dirty counts the changes since saved, the time of the last save.
	dirty int64
	saved time.Time
	aof   aof
	child *child
	// saveFailed and triedSave are the result and start time of the last BGSAVE.
	saveFailed bool
	triedSave  time.Time

	// progress is nil unless the server is loading.
	progress *progress
	stats    stats
	// infoBuffer is reused for each INFO, which agents send often.
	infoBuffer []byte
	// rejects is set by Process.Reject.
	rejects bool

	history
	replicas []*replica
	waitings []*waiting
	// lastPing is when the replicas were last sent a PING in the stream.
	lastPing time.Time
	// master is the address that the server follows; zero for a master.
	master fleet.Addr
	link   masterLink

	pausedUntil time.Time
	pauseAll    bool
	paused      []func()

	// shutdown is set while SIGTERM or SHUTDOWN waits for the replicas.
	shutdown *shutdown

	// cluster is nil without cluster-enabled.
	cluster *cluster
}

// serverDefaults holds Redis's defaults for the modelled directives.
var serverDefaults = map[string]string{
	"appendonly": "no", "appendfsync": "everysec", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir",
	"dbfilename": "dump.rdb", "dir": ".", "save": "3600 1 300 100 60 10000", "loglevel": "notice",
	"syslog-ident": "redis", "requirepass": "", "masterauth": "", "masteruser": "",
	"replica-read-only": "yes", "replica-priority": "100", "replica-serve-stale-data": "yes",
	"replica-announce-ip": "", "replica-announce-port": "0", "replica-announced": "yes",
	"repl-diskless-sync": "yes", "repl-diskless-sync-delay": "5", "repl-diskless-load": "disabled",
	"repl-backlog-size": "1048576", "repl-timeout": "60", "repl-ping-replica-period": "10",
	"min-replicas-to-write": "0", "min-replicas-max-lag": "10",
	"maxmemory": "0", "maxmemory-policy": "noeviction", "maxclients": "10000", "timeout": "0", "tcp-keepalive": "300",
	"shutdown-timeout": "10", "protected-mode": "yes", "port": "6379", "bind": "", "supervised": "no", "daemonize": "no",
	"logfile": "", "pidfile": "", "databases": "16", "enable-debug-command": "no", "enable-protected-configs": "no",
	"enable-module-command": "no", "stop-writes-on-bgsave-error": "yes", "auto-aof-rewrite-percentage": "100",
	"hz": "10", "lazyfree-lazy-eviction": "no", "notify-keyspace-events": "", "slowlog-log-slower-than": "10000",
	"rdb-key-save-delay": "0", "replica-ignore-disk-write-errors": "no",
	"aof-use-rdb-preamble": "yes", "rdbcompression": "yes", "rdbchecksum": "yes", "repl-backlog-ttl": "3600",
	"key-load-delay": "0", "loading-process-events-interval-bytes": "2097152",
	"no-appendfsync-on-rewrite": "no", "proc-title-template": "{title} {listen-addr} {server-mode}",
	"propagation-error-behavior": "ignore", "replica-ignore-maxmemory": "yes",
	"lazyfree-lazy-expire": "no", "lazyfree-lazy-server-del": "no", "lazyfree-lazy-user-del": "no",
	"lazyfree-lazy-user-flush": "no", "replica-lazy-flush": "no", "shutdown-on-sigterm": "default",
	bufferLimits: "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
	"tls-port":   "0", "tls-replication": "no", "tls-cluster": "no", "tls-auth-clients": "yes",
	"tls-cert-file": "", "tls-key-file": "", "tls-ca-cert-file": "", "tls-ca-cert-dir": "",
}

func newServer(p *Process, c *conf) body {
	s := &server{frontend: newFrontend(p), conf: c, set: map[string]string{}, data: map[string]string{}, saved: time.Now()}
	for name, v := range serverDefaults {
		s.set[name] = v
	}
	for _, d := range c.file.Directives() {
		s.applyDirective(d.Name, d.Args)
	}
	s.set["dir"] = c.dir()
	s.history = newHistory(p.hex40())
	return s
}

// applyDirective applies one directive from the configuration file.
func (s *server) applyDirective(name string, args []string) {
	switch name {
	case "replicaof":
		if len(args) == 2 && !strings.EqualFold(args[0], "no") {
			s.master = fleet.Addr{Host: args[0], Port: atoi(args[1])}
		}
	case "user":
	case bufferLimits:
		s.set[name] = mergeLimits(s.set[name], strings.Join(args, " "))
	case "save":
		if len(s.conf.file.Get("save")) > 0 {
			s.set["save"] = joinSave(s.conf.file.Get("save"))
		}
	default:
		s.set[name] = normal(strings.Join(args, " "))
	}
}

// joinSave merges save directives into one value. An empty directive disables saving.
func joinSave(lines [][]string) string {
	var all []string
	for _, l := range lines {
		if len(l) == 1 && l[0] == "" {
			all = nil
			continue
		}
		all = append(all, l...)
	}
	return strings.Join(all, " ")
}

func (s *server) boot() error {
	if err := s.loadACL(s.conf); err != nil {
		return err
	}
	if err := s.openCluster(); err != nil {
		return err
	}
	initial := s.history
	if err := s.loadData(); err != nil {
		return err
	}
	if s.cluster != nil {
		if err := s.cluster.begin(); err != nil {
			return err
		}
	}
	s.p.w.trace(s.p.name, "starts with %d keys, replid %.8s, offset %d", len(s.data), s.replid, s.offset)
	// The position in a snapshot applies only once it is loaded.
	restored, cached := s.history, s.link.cached
	s.history, s.link.cached = initial, false
	s.beginLoading(func() {
		s.history, s.link.cached = restored, cached
		s.p.after(time.Millisecond, s.cron)
	})
	return nil
}

func (s *server) yes(name string) bool { return s.set[name] == "yes" }

func (s *server) seconds(name string) time.Duration {
	return time.Duration(atoi(s.set[name])) * time.Second
}

// cron runs once a second.
func (s *server) cron() {
	s.p.after(time.Second, s.cron)
	if s.loading() {
		return
	}
	s.replicaCron()
	s.masterCron()
	s.aof.cron(s)
	s.saveCron()
}

func (s *server) accepted(c *conn) {
	if c.service == s.p.listeners.bus {
		c.state = busLink{}
		return
	}
	s.frontend.accepted(c)
}

func (s *server) opened(c *conn) {
	if c == s.link.c {
		s.linkOpened()
	}
	if bus, ok := c.state.(busLink); ok {
		s.cluster.opened(c, bus.to)
	}
}

func (s *server) closed(c *conn) {
	if c == s.link.c {
		s.linkLost()
		return
	}
	switch state := c.state.(type) {
	case *session:
		s.gone(state)
	case *migration:
		state.end()
	case busLink:
		if state.to != nil && state.to.link == c {
			state.to.link = nil
		}
	}
}

// gone removes a disconnected client.
func (s *server) gone(client *session) {
	s.leave(client)
	if client.replica != nil {
		s.forgetReplica(client.replica)
	}
}

// hangUp closes a client's connection.
func (s *server) hangUp(client *session) {
	s.gone(client)
	client.c.close()
}

func (s *server) received(c *conn, m message) {
	if c == s.link.c {
		s.fromMaster(m)
		return
	}
	switch state := c.state.(type) {
	case *session:
		if args, _ := m.([]string); len(args) > 0 {
			state.last = time.Now()
			s.command(state, args)
		}
	case *migration:
		state.received(m.(value))
	case busLink:
		if p, ok := m.(*packet); ok {
			s.cluster.received(c, state.to, p)
		}
	}
}

var errCantExit = errors.New("Errors trying to SHUTDOWN. Check logs.")

// shutdown is a pending shutdown request.
type shutdown struct {
	save, nosave, force bool
	deadline            time.Time
	// saving is set during the final save, which cannot be aborted.
	saving bool
	// asks are the clients that sent SHUTDOWN. They get a reply only on failure.
	asks []*session
}

// setFlags applies the arguments of SHUTDOWN, and reports whether they are valid.
func (how *shutdown) setFlags(words []string) bool {
	for _, word := range words {
		switch strings.ToUpper(word) {
		case "SAVE":
			how.save = true
		case "NOSAVE":
			how.nosave = true
		case "FORCE":
			how.force = true
		case "NOW":
			how.deadline = time.Now()
		default:
			return false
		}
	}
	return true
}

func (s *server) terminate() {
	how := &shutdown{}
	how.setFlags(strings.Fields(s.set["shutdown-on-sigterm"])) // "default" sets none
	s.stop(how)
}

// stop shuts the server down once all replicas have caught up or shutdown-timeout expires. Writes
// are paused meanwhile.
func (s *server) stop(how *shutdown) {
	if s.shutdown != nil {
		s.shutdown.asks = append(s.shutdown.asks, how.asks...)
		return
	}
	if how.deadline.IsZero() {
		how.deadline = time.Now().Add(s.seconds("shutdown-timeout"))
	}
	s.shutdown = how
	if s.p.prog.Stopping != nil {
		go s.p.prog.Stopping()
	}
	s.tryStop()
}

// cron is the interval at which a pending shutdown is retried.
const cron = 100 * time.Millisecond

func (s *server) tryStop() {
	if s.shutdown == nil {
		return
	}
	behind := slices.ContainsFunc(s.replicas, func(r *replica) bool { return r.acked != s.offset })
	if behind && time.Now().Before(s.shutdown.deadline) {
		s.p.after(cron-time.Since(s.frontend.boot)%cron, s.tryStop)
		return
	}
	s.finishStop()
}

// finishStop exits, or cancels the shutdown if the data cannot be saved (hazard D2).
func (s *server) finishStop() {
	how := s.shutdown
	exit := func(err error) {
		if err != nil && !how.force {
			s.p.w.trace(s.p.name, "cannot exit: %v", err)
			s.cancelShutdown()
			return
		}
		s.p.end(Exit{Reason: "bye bye"})
	}
	saves := (how.save || s.set["save"] != "") && !how.nosave && !s.loading()
	if err := s.closeAOF(how); err != nil || !saves {
		exit(err)
		return
	}
	how.saving = true
	s.p.block(s.timeFor(s.p.w.opt.FinalSaveTime, "rdb-key-save-delay"))
	s.p.whenUnblocked(func() { exit(s.save()) })
}

// cancelShutdown cancels the pending shutdown.
func (s *server) cancelShutdown() {
	how := s.shutdown
	s.shutdown = nil
	for _, client := range how.asks {
		client.waits = false
		client.reply(fail("ERR " + errCantExit.Error()))
	}
	s.unpause()
}

var errFirstAOF = errors.New("writing initial AOF")

// closeAOF ends the children and syncs the AOF. It fails during the initial AOF rewrite, because any
// older AOF lacks the data.
func (s *server) closeAOF(how *shutdown) error {
	s.kill(saves)
	if s.has(rewrites) && s.aof.state == aofWaits && !how.force {
		return errFirstAOF
	}
	s.kill(rewrites)
	s.aof.flush(s)
	s.p.w.disk.sync(s.aof.file)
	return nil
}

// atoi parses the leading integer of s, or returns 0.
func atoi(s string) int {
	n, negative := 0, strings.HasPrefix(s, "-")
	for _, c := range strings.TrimLeft(s, "+-") {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + int(c-'0')
	}
	if negative {
		return -n
	}
	return n
}

package redismodel

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const loadingError = "LOADING Redis is loading the dataset in memory"

// Command flags.
const (
	writes      = 1 << iota // refused on a replica, and without enough replicas
	whenLoading             // allowed while loading, and with stale data
	whenStale               // allowed with stale data
	mayFeed                 // replicated although it writes no key
	atOnce                  // never queued by MULTI
)

// commandFlags lists the commands that the model supports.
var commandFlags = map[string]int{
	"SET": writes, "DEL": writes, "UNLINK": writes, "INCR": writes, "APPEND": writes, "FLUSHALL": writes, "SETNX": writes,
	"GET": 0, "EXISTS": 0, "DBSIZE": 0, "KEYS": 0, "STRLEN": 0, "MGET": 0,
	"PING": 0, "ECHO": whenLoading, "SELECT": whenLoading, "INFO": whenLoading, "ROLE": whenLoading, "CONFIG": whenLoading,
	"ACL": whenLoading, "CLIENT": whenLoading, "TIME": whenLoading, "LASTSAVE": whenLoading,
	"SUBSCRIBE": whenLoading, "UNSUBSCRIBE": whenLoading, "PUBLISH": whenLoading | mayFeed, "PUBSUB": whenLoading,
	"SPUBLISH": whenLoading | mayFeed,
	"MULTI":    whenLoading | atOnce, "EXEC": whenLoading | atOnce, "DISCARD": whenLoading | atOnce,
	"REPLICAOF": whenStale, "SLAVEOF": whenStale, "REPLCONF": whenLoading, "PSYNC": 0, "WAIT": 0,
	"SHUTDOWN": whenLoading, "SAVE": 0, "BGSAVE": 0, "BGREWRITEAOF": 0,
	"CLUSTER": whenStale, "ASKING": 0, "READONLY": whenLoading, "READWRITE": whenLoading, "MIGRATE": writes, restoreAsking: writes,
}

// command runs or defers a client's command.
func (s *server) command(client *session, args []string) {
	if s.p.awaits != nil || s.p.blocked > 0 { // an earlier deferred command is blocking the server
		s.p.waiting = append(s.p.waiting, func() { s.command(client, args) })
		return
	}
	if client.c.gone && s.users[client.user] == nil { // its user was deleted while the command waited
		return
	}
	if client.waits {
		client.held = append(client.held, args)
		return
	}
	if s.pausesAll() && client.replica == nil { // even AUTH and CLIENT UNPAUSE
		s.postpone(client, args)
		return
	}
	if s.entry(client, args) {
		client.wrote = s.offset
		return
	}
	name := strings.ToUpper(args[0])
	flags, known := commandFlags[name]
	if refusal := s.refusal(client, name, args, flags, known); refusal != "" {
		client.broken, client.asking = client.broken || client.inMulti, false
		client.reply(fail(refusal))
		return
	}
	if client.inMulti && flags&atOnce == 0 {
		client.queued = append(client.queued, args)
		client.reply(status("QUEUED"))
		return
	}
	if s.mustPause(client, name, flags) {
		s.postpone(client, args)
		return
	}
	client.asking = false
	v, done := s.run(client, name, args)
	client.wrote = s.offset
	if done {
		s.p.whenUnblocked(func() { client.reply(v) })
	}
}

// postpone defers a command until the pause ends.
func (s *server) postpone(client *session, args []string) {
	client.waits = true
	s.paused = append(s.paused, func() { s.release(client, args) })
}

func (s *server) pausesAll() bool { return s.pauseAll && time.Now().Before(s.pausedUntil) }

// release runs a deferred command and those queued behind it.
func (s *server) release(client *session, args []string) {
	client.waits = false
	if client.c.gone {
		return
	}
	held := client.held
	client.held = nil
	s.command(client, args)
	for _, next := range held {
		s.command(client, next)
	}
}

// refusal returns the error that rejects a command, or "". It checks in the same order as Redis.
func (s *server) refusal(client *session, name string, args []string, flags int, known bool) string {
	isWrite := flags&writes != 0
	if name == "EXEC" {
		isWrite = slices.ContainsFunc(client.queued, func(q []string) bool { return commandFlags[strings.ToUpper(q[0])]&writes != 0 })
	}
	switch {
	case !known:
		return unknownCommand(args)
	case len(args) < arity(name):
		return fmt.Sprintf("ERR wrong number of arguments for '%s' command", strings.ToLower(name))
	}
	if refusal := s.denied(client, args); refusal != "" {
		return refusal
	}
	return cmp.Or(s.cluster.redirect(client, name, args), s.stateError(client, name, flags, isWrite))
}

// stateError returns an error if the server's state prevents the command, or "".
func (s *server) stateError(client *session, name string, flags int, isWrite bool) string {
	outside := client.replica == nil
	switch {
	case (isWrite || name == "PING") && s.diskError() != "":
		return s.diskError()
	case isWrite && s.master == (fleet.Addr{}) && s.fewReplicas():
		return "NOREPLICAS Not enough good replicas to write."
	case isWrite && s.master != (fleet.Addr{}) && s.yes("replica-read-only"):
		return "READONLY You can't write against a read only replica."
	case len(client.subs) > 0 && outside && !slices.Contains([]string{"SUBSCRIBE", "UNSUBSCRIBE", "PING"}, name):
		return fmt.Sprintf("ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context", strings.ToLower(name))
	case s.stale() && flags&(whenLoading|whenStale) == 0:
		return "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	case s.loading() && flags&whenLoading == 0:
		return loadingError
	}
	return ""
}

func unknownCommand(args []string) string {
	text := fmt.Sprintf("ERR unknown command '%s', with args beginning with: ", args[0])
	for _, arg := range args[1:] {
		text += fmt.Sprintf("'%s' ", arg)
	}
	return text
}

// stale reports whether the server is a disconnected replica that must not serve stale data.
func (s *server) stale() bool {
	return s.master != (fleet.Addr{}) && s.link.phase != linkUp && !s.yes("replica-serve-stale-data")
}

func arity(name string) int {
	switch name {
	case "MIGRATE":
		return 6
	case restoreAsking:
		return 4
	case "SET", "APPEND", "WAIT", "PUBLISH", "SPUBLISH", "REPLICAOF", "SLAVEOF", "PSYNC", "SETNX":
		return 3
	case "GET", "DEL", "UNLINK", "EXISTS", "INCR", "KEYS", "CONFIG", "ACL", "CLIENT", "SELECT", "SUBSCRIBE", "STRLEN", "MGET", "ECHO", "CLUSTER", "PUBSUB":
		return 2
	}
	return 1
}

// mustPause reports whether CLIENT PAUSE, a shutdown or a manual failover defers the command.
func (s *server) mustPause(client *session, name string, flags int) bool {
	if client.replica != nil {
		return false
	}
	write := flags&(writes|mayFeed) != 0 || name == "EXEC" && s.queuesWrite(client)
	if (s.shutdown != nil || s.cluster.holdsWrites()) && write {
		return true
	}
	return time.Now().Before(s.pausedUntil) && write
}

func (s *server) queuesWrite(client *session) bool {
	return slices.ContainsFunc(client.queued, func(q []string) bool {
		return commandFlags[strings.ToUpper(q[0])]&(writes|mayFeed) != 0
	})
}

func (s *server) pause(args []string) value {
	if len(args) < 1 {
		return fail("ERR wrong number of arguments for 'client|pause' command")
	}
	until := time.Now().Add(time.Duration(atoi(args[0])) * time.Millisecond)
	if until.After(s.pausedUntil) {
		s.pausedUntil = until
	}
	s.pauseAll = len(args) < 2 || !strings.EqualFold(args[1], "WRITE")
	s.p.w.at(until, func() { s.p.do(s.unpause) })
	return ok()
}

// unpause runs the deferred commands, unless a pause is still in effect.
func (s *server) unpause() {
	if time.Now().Before(s.pausedUntil) || s.shutdown != nil {
		return
	}
	s.resumeStream()
	waiting := s.paused
	s.paused = nil
	for _, f := range waiting {
		f()
	}
}

// run executes a command. done is false if there is no immediate reply.
func (s *server) run(client *session, name string, args []string) (v value, done bool) {
	switch name {
	case "MULTI":
		client.inMulti, client.queued, client.broken = true, nil, false
		return ok(), true
	case "DISCARD":
		client.inMulti, client.queued = false, nil
		return ok(), true
	case "EXEC":
		return s.exec(client), true
	case "CLIENT":
		if sub := strings.ToUpper(args[1]); sub == "PAUSE" {
			return s.pause(args[2:]), true
		} else if sub == "UNPAUSE" {
			s.pausedUntil = time.Time{}
			s.unpause()
			return ok(), true
		}
	case "REPLCONF":
		return s.replconf(client, args[1:])
	case "PSYNC":
		return s.psync(client, args[1], args[2])
	case "WAIT":
		return s.wait(client, atoi(args[1]), time.Duration(atoi(args[2]))*time.Millisecond)
	case "MIGRATE":
		return s.migrate(client, args)
	case "CLUSTER", "ASKING", "READONLY", "READWRITE":
		return s.clusterCommand(client, name, args), true
	case "SHUTDOWN":
		return s.shutdownCommand(client, args[1:])
	}
	if v, isCommon := s.common(client, args); isCommon {
		return v, true
	}
	return s.plain(client, name, args), true
}

// exec runs the queued transaction atomically.
func (s *server) exec(client *session) value {
	if !client.inMulti {
		return fail("ERR EXEC without MULTI")
	}
	queued, broken := client.queued, client.broken
	client.inMulti, client.queued, client.broken = false, nil, false
	if broken {
		return fail("EXECABORT Transaction discarded because of previous errors.")
	}
	replies := items()
	for _, args := range queued {
		v, done := s.run(client, strings.ToUpper(args[0]), args)
		if done {
			replies.list = append(replies.list, v)
		}
	}
	return replies
}

// plain runs the commands that reply immediately.
func (s *server) plain(client *session, name string, args []string) value {
	switch name {
	case "SELECT":
		if args[1] != "0" {
			return fail("ERR DB index is out of range")
		}
		return ok()
	case "INFO":
		return str(s.info(args[1:]))
	case "ROLE":
		return s.role()
	case "CONFIG":
		return s.config(args[1:])
	case "REPLICAOF", "SLAVEOF":
		return s.replicaOf(args[1], args[2])
	case "PUBLISH":
		n := s.publish(args[1], args[2])
		s.feed(args)
		return num(n)
	case "SPUBLISH": // SSUBSCRIBE is not modelled
		s.feed(args)
		return num(0)
	case "PUBSUB":
		return s.pubsub(args[1], args[2:])
	case "SAVE", "BGSAVE":
		return s.saveCommand(name)
	case "BGREWRITEAOF":
		return s.rewriteCommand()
	case "TIME":
		now := time.Now()
		return strs(fmt.Sprint(now.Unix()), fmt.Sprint(now.Nanosecond()/1000))
	case "LASTSAVE":
		return num(s.saved.Unix())
	}
	v, changed := s.dataCommand(name, args)
	if changed > 0 {
		s.dirty += changed
		s.aof.write(s, args)
		s.feed(args)
		if witness := s.p.w.opt.Witness; witness != nil {
			witness.Wrote(s.p.addr, args)
		}
	}
	return v
}

func (s *server) shutdownCommand(client *session, args []string) (value, bool) {
	if len(args) == 1 && strings.EqualFold(args[0], "ABORT") {
		if s.shutdown == nil {
			return fail("ERR No shutdown in progress."), true
		}
		s.cancelShutdown()
		return ok(), true
	}
	how := &shutdown{asks: []*session{client}}
	if !how.setFlags(args) {
		return fail("ERR syntax error"), true
	}
	client.waits = true
	s.stop(how)
	return value{}, false
}

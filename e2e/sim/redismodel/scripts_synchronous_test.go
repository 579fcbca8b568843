package redismodel

import (
	"fmt"
	"strings"
	"syscall"
	"time"
)

// durablePair starts a master and a replica that sync each write, and waits until the replica has one in its AOF.
func (s *scriptRun) durablePair() {
	s.serverConf(1, "appendonly yes", "appendfsync always", "repl-ping-replica-period 3600")
	s.serverConf(2, "appendonly yes", "appendfsync always", fmt.Sprintf("replicaof %s 6379", s.g.host(1)),
		"crash-log-enabled no")
	s.up(s.redis(1))
	s.up(s.redis(2))
	s.await("2 has its AOF", 10*time.Second, func() bool {
		return s.role(2) == "slave of h1 connected" && s.info(s.redis(2), "persistence", "aof_rewrite_in_progress") == "0"
	})
	s.ask(s.redis(1), "SET", "k", "1")
	s.await("2 has the write", 5*time.Second, func() bool { return s.ask(s.redis(2), "GET", "k") == "1" })
}

// replicate runs a command on server 1, waits for the replica's acknowledgement, and observes the growth of both AOFs.
func (s *scriptRun) replicate(command ...string) {
	aof := func(n int) int { return atoi(s.info(s.redis(n), "persistence", "aof_current_size")) }
	master, replica := aof(1), aof(2)
	offset := atoi(s.info(s.redis(1), "replication", "master_repl_offset")) + len(wire(command...))
	reply := s.ask(s.redis(1), command...)
	s.await("2 acknowledges "+command[0], 5*time.Second, func() bool {
		_, acknowledged, _ := strings.Cut(s.info(s.redis(1), "replication", "slave0"), "offset=")
		return atoi(acknowledged) >= offset
	})
	s.see("%s: %s, the AOFs grow by %d and %d", command[0], reply, aof(1)-master, aof(2)-replica)
}

// barrierRound shows what proxies and agents send to the servers of a synchronous group.
func barrierRound(s *scriptRun) {
	s.durablePair()
	s.replicate("SPUBLISH", "channel", "")
	s.replicate("PUBLISH", "channel", "text")
	s.replicate("APPEND", "k", "text")
	s.see("%s: %s", s.ask(s.redis(1), "ACL", "SETUSER", "note:a"), s.ask(s.redis(1), "ACL", "USERS"))
	info := s.ask(s.redis(1), "INFO", "stats", "replication")
	for _, text := range []string{"sync_full:1", "role:master", "run_id:"} {
		s.see("two sections have %s: %t", text, strings.Contains(info, text))
	}
	for range 2 {
		s.see("rewrites: %s", s.info(s.redis(2), "persistence", "aof_rewrites"))
		s.ask(s.redis(2), "CONFIG", "RESETSTAT")
	}
}

// failedCommand has a replica fail INCR on a value that differs from the master's.
func failedCommand(s *scriptRun) {
	s.durablePair()
	replica := s.redis(2)
	increment := func() {
		s.replicate("INCR", "k")
		s.see("k=%s, errors: %s", s.ask(replica, "GET", "k"), s.info(replica, "stats", "unexpected_error_replies"))
	}
	s.ask(replica, "CONFIG", "SET", "replica-read-only", "no")
	s.ask(replica, "SET", "k", "text")
	increment()
	s.see("%s", s.ask(replica, "CONFIG", "SET", "propagation-error-behavior", "panic-on-replicas"))
	increment() // a writable replica does not exit
	s.ask(replica, "CONFIG", "SET", "replica-read-only", "yes")
	v, err := s.send(s.redis(1), s.password, []string{"INCR", "k"}, []string{"WAIT", "1", "100"})
	s.see("acknowledged by %s, %v", v.plain(), err)
	s.await("2 exits", 5*time.Second, func() bool { return s.info(s.redis(1), "replication", "connected_slaves") == "0" })
}

// passiveSentinel shows that a renamed SLAVEOF survives a restart, and keeps a failover from promoting.
func passiveSentinel(s *scriptRun) {
	s.group(2)
	rename := func(to string) {
		s.see("%s", s.ask(s.sentinel(1), "SENTINEL", "SET", groupName, "rename-command", "SLAVEOF", to))
		s.see("in the file: %q", s.file(s.sentinel(1)).Get("sentinel rename-command"))
	}
	rename("nothing")
	s.end(s.sentinel(1), syscall.SIGKILL)
	s.up(s.sentinel(1))
	s.settled(1, 2)
	s.see("%s", s.ask(s.sentinel(1), "SENTINEL", "FAILOVER", groupName))
	s.await("it awaits the promotion", 5*time.Second, func() bool { return s.entry(1, "failover-state") == "wait_promotion" })
	time.Sleep(time.Second)
	s.see("2 is %s", s.role(2))
	rename("SLAVEOF")
}

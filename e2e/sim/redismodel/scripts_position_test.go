package redismodel

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// namedConnections shows that a long name is listed in full, and which names and types are refused.
func namedConnections(s *scriptRun) {
	s.serverConf(1)
	s.up(s.redis(1))
	s.sentinelConf(1, 1, s.redis(1), nil)
	s.up(s.sentinel(1))
	name := strings.Repeat("a=b,{}/", 100)
	for _, at := range []fleet.Addr{s.redis(1), s.sentinel(1)} {
		for _, kind := range []string{"normal", "pubsub"} {
			list, err := s.send(at, s.password, []string{"CLIENT", "SETNAME", name}, []string{"CLIENT", "LIST", "TYPE", kind})
			s.see("listed as %s: %t, %v", kind, strings.Contains(list.text, " name="+name+" "), err)
		}
		s.see("%s; %s", s.ask(at, "CLIENT", "SETNAME", "a b"), s.ask(at, "CLIENT", "LIST", "TYPE", "other"))
	}
}

// aofGrowth compares the size of the AOF and its buffer with the replication offset, on a master and its replica.
func aofGrowth(s *scriptRun) {
	s.serverConf(1, "appendonly yes", "repl-ping-replica-period 3600")
	s.serverConf(2, "appendonly yes", fmt.Sprintf("replicaof %s 6379", s.g.host(1)))
	s.up(s.redis(1))
	s.see("a first start: %s", s.info(s.redis(1), "persistence", "aof_current_size"))
	s.up(s.redis(2))
	s.await("2 has its AOF", 10*time.Second, func() bool {
		return s.role(2) == "slave of h1 connected" && s.info(s.redis(2), "persistence", "aof_rewrite_in_progress") == "0"
	})
	write := func(v string) (sizes [2]int, offset int) {
		s.ask(s.redis(1), "SET", "k", v)
		s.await("2 has the write", 5*time.Second, func() bool { return s.ask(s.redis(2), "GET", "k") == v })
		for i := range sizes {
			info := s.ask(s.redis(i+1), "INFO", "persistence")
			sizes[i] = atoi(infoField(info, "aof_current_size")) + atoi(infoField(info, "aof_buffer_length"))
		}
		return sizes, atoi(s.info(s.redis(1), "replication", "master_repl_offset"))
	}
	before, from := write("first")
	after, to := write("second")
	const ping = 14 // the master may send its first PING at any time
	s.see("growth: %d and %d, offset %d", after[0]-before[0], after[1]-before[1], (to-from)%ping)
	s.end(s.redis(1), syscall.SIGTERM)
	s.up(s.redis(1))
	s.see("changes after a restart: %s", s.info(s.redis(1), "persistence", "rdb_changes_since_last_save"))
	s.ask(s.redis(1), "CONFIG", "SET", "appendonly", "no")
	s.see("without an AOF: %q", s.info(s.redis(1), "persistence", "aof_current_size"))
}

// downtimeReset shows that a replica forgets how long its link has been down once it has been a master.
func downtimeReset(s *scriptRun) {
	s.serverConf(1)
	s.serverConf(2, fmt.Sprintf("replicaof %s 6379", s.g.host(1)))
	s.up(s.redis(1))
	s.up(s.redis(2))
	s.await("2 is in sync", 10*time.Second, func() bool { return s.role(2) == "slave of h1 connected" })
	s.end(s.redis(1), syscall.SIGKILL)
	downtime := func() string { return s.info(s.redis(2), "replication", "master_link_down_since_seconds") }
	s.await("the link has been down for a second", 5*time.Second, func() bool { return atoi(downtime()) > 0 })
	offset := s.info(s.redis(2), "replication", "slave_repl_offset")
	v, err := s.send(s.redis(2), s.password,
		[]string{"MULTI"}, []string{"REPLICAOF", "NO", "ONE"}, []string{"REPLICAOF", s.g.host(1), "6379"}, []string{"EXEC"})
	s.see("%s, %v: down since %s, same offset: %t", v.plain(), err, downtime(), offset == s.info(s.redis(2), "replication", "slave_repl_offset"))
}

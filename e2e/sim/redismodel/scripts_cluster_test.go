package redismodel

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func clusterScripts() []script {
	return []script{
		{name: "an open slot", why: "ASK, MIGRATE, and the epoch of who imported", run: openSlot},
		{name: "a final snapshot in a cluster", why: "the replica continues with a partial sync", run: finalSnapshotInCluster},
		{name: "the keys of a lost slot", why: "deleted on the master alone, and back after its start", run: lostSlot},
	}
}

func longClusterScripts() []script {
	return []script{
		{name: "a cluster from seeded files", why: "R8: no MEET is sent, and a master waits 2 s", run: seededCluster},
		{name: "a planned failover in a cluster", why: "R4: no write is lost, and the way back has to wait", run: plannedInCluster},
		{name: "a failover in a cluster", why: "votes, and the return of the old master", run: clusterFailover},
		{name: "a restarted replica in a cluster", why: "it is not promoted but by FORCE", run: restartedReplica},
		{name: "a minority of masters", why: "R2: no votes, but TAKEOVER", run: minorityOfMasters},
		{name: "met and forgotten", why: "R5: MEET, REPLICATE, FORGET, RESET", run: metAndForgotten},
	}
}

// The hash tag "b" maps to slot 3300, which instance 1 owns initially.
const keyA, keyB, keySlot = "{b}1", "{b}2", "3300"

// clusterConf writes a cluster instance's configuration file and nodes.conf.
func (s *scriptRun) clusterConf(n int, v nodesconf.View) {
	s.serverConf(n, "cluster-enabled yes", fmt.Sprint("cluster-node-timeout ", s.downAfter.Milliseconds()), "cluster-announce-ip "+s.g.host(n), "cluster-allow-replica-migration no", "appendonly yes")
	v.Myself = myID(n)
	errtest.Must(s.t, os.WriteFile(s.nodesPath(n), []byte(v.Format(nil)), 0o600))
}

func (s *scriptRun) nodesPath(n int) string {
	return filepath.Join(filepath.Dir(s.confPath(s.redis(n))), nodesconf.File)
}

// seed writes the files of the masters 1 to 3, and of 4, which is the replica of 1.
func (s *scriptRun) seed() {
	v := nodesconf.View{CurrentEpoch: 3}
	for i, r := range []fleet.SlotRange{{First: 0, Last: 5460}, {First: 5461, Last: 10922}, {First: 10923, Last: 16383}} {
		v.Nodes = append(v.Nodes, nodesconf.Node{ID: myID(i + 1), Addr: s.redis(i + 1), Epoch: uint64(i + 1), Slots: fleet.Slots{r}})
	}
	v.Nodes = append(v.Nodes, nodesconf.Node{ID: myID(4), Addr: s.redis(4), Replica: true, Follows: myID(1)})
	for n := 1; n <= 4; n++ {
		s.clusterConf(n, v)
	}
}

// cluster starts the seeded instances and stores two keys on 1 and 4.
func (s *scriptRun) cluster() {
	s.seed()
	for n := 1; n <= 4; n++ {
		s.up(s.redis(n))
	}
	s.serving(1, 2, 3, 4)
	s.report(1, "SET "+keyA+" v", "SET "+keyB+" v")
	s.await("4 has the keys in its file", 15*time.Second, func() bool {
		return s.ask(s.redis(4), "DBSIZE") == "2" && s.info(s.redis(4), "persistence", "aof_rewrite_in_progress") == "0"
	})
}

func (s *scriptRun) serves(n int) bool {
	return strings.Contains(s.ask(s.redis(n), "CLUSTER", "INFO"), "cluster_state:ok")
}

// serving waits until the given instances are serving and agree on the topology.
func (s *scriptRun) serving(all ...int) {
	s.t.Helper()
	s.await(fmt.Sprint(all, " serve and agree"), 20*time.Second, func() bool {
		return !slices.ContainsFunc(all, func(n int) bool { return !s.serves(n) || s.view(n) != s.view(all[0]) })
	})
}

// report sends commands on one connection and records the last reply. It expands #n to the ID of
// instance n and @n to its host.
func (s *scriptRun) report(n int, lines ...string) {
	var commands [][]string
	for _, line := range lines {
		for i := 1; i <= 5; i++ {
			line = strings.NewReplacer(fmt.Sprint("#", i), myID(i), fmt.Sprint("@", i), s.g.host(i)).Replace(line)
		}
		commands = append(commands, strings.Split(line, " "))
	}
	v, err := s.send(s.redis(n), s.password, commands...)
	s.see("%d, %q: %s %v", n, lines, v.plain(), err)
}

func (s *scriptRun) view(n int) string { return viewText(s.ask(s.redis(n), "CLUSTER", "NODES")) }

// viewText formats CLUSTER NODES output without timestamps and link states.
func viewText(text string) string {
	v, err := nodesconf.Parse(text)
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, n := range v.Nodes {
		lines = append(lines, fmt.Sprintf("%.1s: replica=%t of=%.1s failed=%t epoch=%d slots=%s", n.ID, n.Replica, n.Follows, n.Failed, n.Epoch, n.Slots))
	}
	slices.Sort(lines)
	return fmt.Sprint(strings.Join(lines, "; "), " open=", v.Open())
}

func (s *scriptRun) seeNodesFile(n int) {
	text, err := os.ReadFile(s.nodesPath(n))
	_, vars, _ := strings.Cut(string(text), "\nvars ")
	s.see("the file of %d: %s %s %v", n, viewText(string(text)), vars, err)
}

func (s *scriptRun) awaitRole(n int, role string) time.Duration {
	s.t.Helper()
	return s.await(fmt.Sprint(n, " is ", role), 20*time.Second, func() bool { return s.role(n) == role })
}

func seededCluster(s *scriptRun) {
	s.seed()
	s.up(s.redis(1))
	s.report(1, "SET "+keyA+" v")
	began := time.Now()
	for n := 2; n <= 4; n++ {
		s.up(s.redis(n))
	}
	s.serving(1, 2, 3, 4)
	s.time("creation", time.Since(began), 3*time.Second)
	s.awaitRole(4, "slave of h1 connected")
	s.see("%s, %s", s.view(2), s.info(s.redis(2), "server", "redis_mode"))
	s.seeNodesFile(2)
	for _, line := range []string{"SET b v", "GET a", "MGET b a", "CLUSTER KEYSLOT b", "CLUSTER MYID", "REPLICAOF NO ONE", "CLUSTER FAILOVER", "CLUSTER FORGET #1",
		"CLUSTER REPLICATE #2", "CLUSTER REPLICATE #4", "CLUSTER RESET", "CLUSTER ADDSLOTS 7", "CLUSTER FORGET #5", "CONFIG REWRITE"} {
		s.report(1, line)
	}
	s.await("4 has the key", 5*time.Second, func() bool { return s.ask(s.redis(4), "DBSIZE") == "1" })
	for _, lines := range [][]string{{"GET b"}, {"READONLY", "GET b"}, {"READONLY", "SET b w"}, {"READONLY", "GET a"}, {"CLUSTER FORGET #1"}, {"CLUSTER SETSLOT 1 STABLE"}, {"CONFIG REWRITE"}} {
		s.report(4, lines...)
	}
	s.see("replicaof in the file of 4: %q", s.file(s.redis(4)).Get("replicaof"))
}

func openSlot(s *scriptRun) {
	s.downAfter = 15 * time.Second
	s.cluster()
	const set, migrate = "CLUSTER SETSLOT " + keySlot, "MIGRATE @2 6379  0 5000 AUTH sesame KEYS "
	s.report(1, migrate+keyA)
	s.report(2, set+" MIGRATING #1")
	s.report(1, set+" MIGRATING #4")
	s.report(2, set+" IMPORTING #1")
	s.report(1, set+" MIGRATING #2")
	s.seeNodesFile(1)
	s.report(2, "ASKING", "SET "+keyB+" other")
	for _, line := range []string{migrate + keyA, migrate + keyA, migrate + keyB, "GET " + keyA, "GET " + keyB, "MGET " + keyA + " " + keyB, "SET {b}3 v",
		"CLUSTER COUNTKEYSINSLOT " + keySlot, "CLUSTER GETKEYSINSLOT " + keySlot + " 10", set + " NODE #2", "MIGRATE @2 6379 " + keyB + " 0 5000 REPLACE AUTH2 default sesame"} {
		s.report(1, line)
	}
	s.report(2, "GET "+keyA)
	s.report(2, "ASKING", "GET "+keyB)
	s.report(2, "ASKING", "GET "+keyB, "GET "+keyB)
	s.await("the keys have left 4 too", 5*time.Second, func() bool { return s.ask(s.redis(4), "DBSIZE") == "0" })
	s.report(4, "READONLY", "GET "+keyA)
	s.report(2, set+" NODE #2")
	s.await("1 has learned of it", 5*time.Second, func() bool { return strings.HasPrefix(s.ask(s.redis(1), "GET", keyA), "MOVED") })
	s.see("%s", s.view(1))
	s.report(1, set+" NODE #2")
	s.serving(1, 2, 3, 4)
	s.see("%s", s.view(4))
	s.report(2, "CLUSTER BUMPEPOCH")
	s.report(2, "UNLINK "+keyA)
	s.report(2, "CONFIG GET proto-max-bulk-len")
	s.report(2, "CONFIG GET client-query-buffer-limit")
}

func lostSlot(s *scriptRun) {
	s.downAfter = 15 * time.Second
	s.cluster()
	s.signal(s.redis(1), syscall.SIGSTOP) // or its next PING would restore the deleted slot
	s.report(2, "CLUSTER DELSLOTS "+keySlot, "GET "+keyA)
	s.report(2, "CLUSTER BUMPEPOCH", "CLUSTER SETSLOT "+keySlot+" IMPORTING #1", "CLUSTER SETSLOT "+keySlot+" NODE #2")
	s.signal(s.redis(1), syscall.SIGCONT)
	s.serving(1, 2, 3, 4)
	s.see("%s", s.view(1))
	s.report(1, "DBSIZE")
	s.report(4, "DBSIZE")
	s.end(s.redis(1), syscall.SIGKILL)
	s.up(s.redis(1))
	s.report(1, "DBSIZE")
	s.see("%s", s.view(1))
}

func plannedInCluster(s *scriptRun) {
	s.cluster()
	s.report(4, "CLUSTER FAILOVER")
	s.time("the failover", s.awaitRole(4, "master"), time.Second)
	s.awaitRole(1, "slave of h4 connected")
	s.serving(1, 2, 3, 4)
	s.see("%s", s.view(2))
	s.report(1, "SET "+keyA+" w")
	s.report(4, "GET "+keyA)
	s.report(1, "CLUSTER FAILOVER")
	s.awaitRole(4, "slave of h1 connected")
	s.serving(1, 2, 3, 4)
	s.report(4, "CLUSTER FAILOVER") // too soon after the last election: the master pauses writes, but no failover follows
	time.Sleep(300 * time.Millisecond)
	began := time.Now()
	s.report(1, "SET "+keyA+" x")
	s.see("the write waited for seconds: %t", time.Since(began) > 2*time.Second)
}

func clusterFailover(s *scriptRun) {
	s.cluster()
	s.end(s.redis(1), syscall.SIGKILL)
	s.time("promotion", s.awaitRole(4, "master"), 2500*time.Millisecond)
	s.serving(2, 3, 4)
	s.see("%s", s.view(2))
	s.seeNodesFile(3)
	s.report(4, "SET {b}3 v")
	s.up(s.redis(1))
	s.awaitRole(1, "slave of h4 connected")
	s.serving(1, 2, 3, 4)
	s.see("%s", s.view(2))
	s.report(1, "DBSIZE")
}

func restartedReplica(s *scriptRun) {
	s.cluster()
	s.end(s.redis(4), syscall.SIGKILL)
	s.end(s.redis(1), syscall.SIGKILL)
	s.up(s.redis(4))
	s.await("4 knows that 1 has failed", 15*time.Second, func() bool { return strings.Contains(s.view(4), "1: replica=false of= failed=true") })
	time.Sleep(3 * time.Second)
	s.see("%s, down since %s, at %s", strings.Fields(s.role(4))[0], s.info(s.redis(4), "replication", "master_link_down_since_seconds"), s.info(s.redis(4), "replication", "slave_repl_offset"))
	s.report(2, "GET c")
	s.report(4, "CLUSTER FAILOVER")
	s.report(4, "CLUSTER FAILOVER FORCE")
	s.time("promotion", s.awaitRole(4, "master"), time.Second)
	s.serving(2, 3, 4)
	s.report(4, "GET "+keyA)
}

func minorityOfMasters(s *scriptRun) {
	s.cluster()
	s.end(s.redis(1), syscall.SIGKILL)
	s.signal(s.redis(2), syscall.SIGSTOP)
	s.time("the end of writes", s.await("3 refuses", 15*time.Second, func() bool { return !s.serves(3) }), 2*time.Second)
	s.report(4, "CLUSTER FAILOVER FORCE")
	time.Sleep(2 * time.Second)
	s.see("%s", s.view(3))
	s.report(4, "CLUSTER FAILOVER TAKEOVER", "CLUSTER COUNTKEYSINSLOT "+keySlot)
	s.await("2 has failed by the word of 3 and 4", 15*time.Second, func() bool { return strings.Contains(s.view(3), "2: replica=false of= failed=true") })
	s.report(4, "GET "+keyA)
	s.signal(s.redis(2), syscall.SIGCONT)
	s.serving(2, 3, 4)
	s.report(4, "GET "+keyA)
}

func metAndForgotten(s *scriptRun) {
	s.cluster()
	s.clusterConf(5, nodesconf.View{Nodes: []nodesconf.Node{{ID: myID(5), Addr: s.redis(5)}}})
	s.up(s.redis(5))
	s.report(5, "CLUSTER REPLICATE #1")
	s.report(5, "CLUSTER MEET @2 6379")
	s.serving(1, 2, 3, 4, 5)
	s.report(5, "CLUSTER REPLICATE #1")
	s.awaitRole(5, "slave of h1 connected")
	s.serving(1, 2, 3, 4, 5)
	s.report(2, "CLUSTER FORGET #5")
	time.Sleep(3 * time.Second)
	s.see("%s", s.view(2))
	s.see("%s", s.view(3))
	s.report(5, "CLUSTER RESET SOFT", "DBSIZE")
	s.see("%s", s.view(5))
}

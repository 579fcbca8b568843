package redismodel

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
)

func scripts() []script {
	return append(clusterScripts(), []script{
		{name: "replies of a master", why: "auth, refusals, CONFIG, ACL", run: masterReplies},
		{name: "replies of a replica", why: "S9, READONLY, the link's state", run: replicaReplies},
		{name: "what a proxy asks", why: "PUBSUB NUMSUB, and UNSUBSCRIBE of one channel", run: proxyQuestions},
		{name: "a master that continues after all", why: "SHUTDOWN ABORT, and a pause over it", run: continuesAfterAll},
		{name: "histories", why: "replication ids and offsets through restarts and promotions", run: histories},
		{name: "replies of a sentinel", why: "S3, S5, S7, S21, hello", run: sentinelReplies},
		{name: "a file that cannot be rewritten", why: "S15", run: unwritableFile},
		{name: "a master without its data", why: "D1", run: masterWithoutData},
		{name: "two masters after an early restart", why: "S20", run: earlyRestart},
		{name: "refusing to end", why: "D2", run: refusesToEnd},
		{name: "data files", why: "D1, D3: what is on disk, and what a start makes of it", run: dataFiles},
		{name: "a first AOF", why: "D3: until its first rewrite has ended it is nothing, or that of before", run: firstAOF},
		{name: "a later AOF", why: "a rewrite takes nothing from an AOF that is whole", run: laterAOF},
		{name: "named connections", why: "CLIENT SETNAME and CLIENT LIST on servers and sentinels", run: namedConnections},
		{name: "the growth of an AOF", why: "it grows with the replication offset, and a restart counts its changes", run: aofGrowth},
		{name: "a link's downtime is reset", why: "by a promotion and a demotion in one transaction", run: downtimeReset},
		{name: "a round of the barrier", why: "messages move the offset but not the AOF", run: barrierRound},
		{name: "a replica that fails a command", why: "it acknowledges the command, or exits first", run: failedCommand},
		{name: "a start from the final snapshot", why: "a partial sync, also after a detached start", run: finalSnapshot},
		{name: "a promotion before the first sync", why: "writes do not move the offset", run: promotedFromSnapshot},
		{name: "a slow save and a slow load", why: "what a kill leaves, and what a loading server answers", run: slowFiles},
		{name: "settings for large datasets", why: "their defaults and formats", run: sizeSettings},
		{name: "a replica that cannot save", why: "MISCONF, and its end with the next write", run: unsavedReplica},
	}...)
}

// longScripts returns the scripts that take more than a few seconds of real time, or whose
// observations depend on a short timer of Redis.
func longScripts() []script {
	return append(longClusterScripts(), []script{
		{name: "kill the master", why: "one replica is promoted, and the files say so", run: killMaster},
		{name: "a frozen master", why: "a failover while it sleeps, and what it reports when it wakes", run: frozenMaster},
		{name: "a synced replica", why: "D3: a start passes over the newer snapshot", run: syncedReplica},
		{name: "a sync out of another history", why: "S19: until it loads, a replica reports how far it came in its own", run: otherHistory},
		{name: "a sync by way of the disk", why: "what it leaves on the master", run: syncByDisk},
		{name: "online too early", why: "state=online before the stream begins", run: onlineTooEarly},
		{name: "no good replica", why: "S6: priority 0, and CKQUORUM is content", run: noGoodReplica},
		{name: "failover without a vote", why: "S18", run: failoverWithoutVote},
		{name: "an empty replica is promoted", why: "S19", run: emptyReplica},
		{name: "a frozen sentinel", why: "S16: TILT", run: frozenSentinel},
		{name: "a master that loads", why: "S8: master-reboot-down-after-period", run: loadingMaster},
		{name: "a wrong password between sentinels", why: "S21: CKQUORUM is content until down-after", run: wrongPeerPassword},
		{name: "two failovers at once", why: "S18: asked of two sentinels", run: twoFailovers},
		{name: "a failover that chooses by new offsets", why: "S18: what a failover on evidence rests on", run: newOffsets},
		{name: "too few replicas", why: "min-replicas-to-write", run: tooFewReplicas},
		{name: "the old master is demoted", why: "S12: about 8 s after it is back", run: demoted},
		{name: "a foreign master is wiped", why: "S14", run: foreignMaster},
		{name: "a replica of the wrong master", why: "S12: put right after failover-timeout", run: wrongMaster},
		{name: "sentinels without a seed", why: "S1: peers by hello, replicas by INFO", run: unseeded},
		{name: "a passive sentinel", why: "its failover changes no role", run: passiveSentinel},
		{name: "no majority", why: "no failover with one sentinel of three", run: noMajority},
		{name: "one identity twice", why: "S4", run: clonedIdentity},
		{name: "a promotion that is announced early", why: "the other sentinels hear of it a second sooner", run: notifiedEarly},
		{name: "a promotion that is announced, and its sentinel ends", why: "no other replica is promoted", run: notifiedAndEnded},
		{name: "a promoted server that is gone", why: "S22: its sentinel has no vote until it is restarted", run: promotedAndGone},
		{name: "a failover that is overtaken", why: "S22: its sentinel ends on the wrong address, until the next one", run: overtaken},
	}...)
}

// prefer selects the server that gets the best replica-priority.
func (s *scriptRun) prefer(n int) { s.preferred = n }

// group starts n servers and n fully seeded sentinels, with server 1 as master, and waits until the
// group is healthy.
func (s *scriptRun) group(n int, extra ...string) {
	s.t.Helper()
	var replicas []int
	for i := 1; i <= n; i++ {
		lines := slices.Clone(extra)
		if i == s.preferred {
			lines = append(lines, "replica-priority 10")
		}
		if i > 1 {
			lines = append([]string{fmt.Sprintf("replicaof %s 6379", s.g.host(1))}, lines...)
			replicas = append(replicas, i)
		}
		s.serverConf(i, lines...)
		s.up(s.redis(i))
	}
	for i := 1; i <= n; i++ {
		s.sentinelConf(i, n, s.redis(1), replicas)
		s.up(s.sentinel(i))
	}
	s.settled(1, n)
}

// settled waits until all replicas are in sync and every sentinel has read their INFO and can reach
// its peers.
func (s *scriptRun) settled(master, n int) {
	s.t.Helper()
	s.await("all replicas in sync", 10*time.Second, func() bool {
		for i := 1; i <= n; i++ {
			if i != master && s.role(i) != fmt.Sprintf("slave of h%d connected", master) {
				return false
			}
		}
		return s.role(master) == "master"
	})
	s.await("the sentinels see all of it", 25*time.Second, func() bool {
		for i := 1; i <= n; i++ {
			if s.entry(i, "flags") != "master" || s.named(i) != fmt.Sprintf("h%d:6379", master) {
				return false
			}
			for r := 1; r <= n; r++ {
				if r != master && s.replicaEntry(i, s.redis(r), "master-link-status") != "ok" {
					return false
				}
			}
			if !strings.HasPrefix(s.ask(s.sentinel(i), "SENTINEL", "CKQUORUM", groupName), fmt.Sprintf("OK %d usable", n)) {
				return false
			}
		}
		return true
	})
}

func killMaster(s *scriptRun) {
	s.crash()
	s.up(s.redis(1))
	s.see("1 is back as %s with k=%s", s.role(1), s.ask(s.redis(1), "GET", "k"))
}

// crash brings up a group, kills its master and waits until 2 has taken over.
func (s *scriptRun) crash() {
	s.prefer(2)
	s.group(3, "appendonly yes")
	s.see("set: %s", s.ask(s.redis(1), "SET", "k", "v"))
	s.await("k is on both replicas", 5*time.Second, func() bool {
		return s.ask(s.redis(2), "GET", "k") == "v" && s.ask(s.redis(3), "GET", "k") == "v"
	})
	s.end(s.redis(1), syscall.SIGKILL)
	s.promoted(2, 3)
	s.await("3 follows", 15*time.Second, func() bool { return s.role(3) == "slave of h2 connected" })
	s.see("k on 2 and 3: %s %s", s.ask(s.redis(2), "GET", "k"), s.ask(s.redis(3), "GET", "k"))
	for n := 1; n <= 3; n++ {
		m := s.state(n)
		s.see("sentinel %d's file: master %s, config epoch is voted epoch: %t, replicas %d, sentinels %d", n, s.name(m.Addr),
			m.ConfigEpoch == m.LeaderEpoch, len(m.KnownReplicas), len(m.KnownSentinels))
	}
	s.see("replicaof in 2's file: %q", s.file(s.redis(2)).Get("replicaof"))
	s.see("replicaof in 3's file: %q", s.file(s.redis(3)).Get("replicaof"))
}

// demoted shows that Sentinel demotes a returning master after about 8 s.
func demoted(s *scriptRun) {
	s.crash()
	s.up(s.redis(1))
	took := s.await("1 is made a replica", 30*time.Second, func() bool { return s.role(1) == "slave of h2 connected" })
	s.time("demotion", took, 3*time.Second)
	s.see("replicaof in 1's file: %q", s.file(s.redis(1)).Get("replicaof"))
	s.see("a write there: %s", s.ask(s.redis(1), "SET", "k", "x"))
}

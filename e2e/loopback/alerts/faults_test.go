//go:build long

package alerts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// groupFaults returns a stage of concurrent faults, each in its own group.
func groupFaults() stage {
	pair := func(name string, nodes ...int) *group {
		return &group{name: name, topology: fleet.Replication, nodes: nodes}
	}
	small := func(name string, nodes ...int) *group {
		g := pair(name, nodes...)
		g.more = `config = { maxmemory = "32mb", maxmemory-policy = "noeviction" }`
		return g
	}
	faults := []fault{
		{"machine-off", "NodeGone", sentinelGroup("off", 8, 1, 2), nil, nodeOff},
		{"machine-lost", "NodeGone", pair("lost", 3, 4, 9), nil, nodeLost},
		{"agent-killed", "NodeGone", pair("unheard", 10, 3), nil, agentKilled},
		{"master-held", "NoMaster", pair("headless", 11, 4), nil, instanceHeld(0)},
		{"replica-held", "ServerDown", pair("held", 1, 12), nil, instanceHeld(1)},
		{"replica-hangs", "ServerDown", pair("hangs", 2, 13), nil, replicaHangs},
		{"sentinel-hangs", "SentinelDown", sentinelGroup("risk", 3, 4, 13), nil, sentinelsHang(1)},
		{"two-sentinels-hang", "QuorumLost", sentinelGroup("quorum", 1, 13, 14), nil, sentinelsHang(2)},
		{"link-broken", "ReplicaLinkDown", pair("link", 2, 3), nil, linkBroken},
		{"replica-slow", "ReplicaBehind", pair("behind", 4, 14), nil, replicaSlow},
		{"snapshot-fails", "PersistenceFailing", pair("disk", 1, 2), nil, snapshotFails},
		{"memory-full", "MemoryFull", small("full", 3, 4), nil, memoryFull},
		{"writes-refused", "WritesRefused", pair("refuses", 2, 1), nil, manualConfigSet(0, "min-replicas-to-write", "5")},
		{"set-by-hand", "Drift", pair("drift", 4, 3), nil, manualConfigSet(1, "timeout", "77")},
		{"canary-dies", "OperationHalted", sentinelGroup("halts", 2, 3, 4), nil, canaryDies},
		{"proxy-killed", "ProxyGone", pair("proxied", 1, 3), proxyServes, proxyKilled},
		{"proxy-port-taken", "ProxyAstray", pair("astray", 2, 4), nil, proxyPortTaken},
		{"shard-hangs", "SlotsUnserved", clusterGroup("unserved", 15, 16, 17), nil, shardHangs},
		{"slot-left-open", "SlotsOpen", clusterGroup("open", 1, 2, 3), nil, slotLeftOpen},
	}
	st := stage{name: "groups", play: func(t *testing.T, s *site) {
		// Two cores cannot run all faults alongside the other fleets or 100 groups.
		const atOnce = 7
		for some := range slices.Chunk(faults, atOnce) {
			all := map[string]func(*testing.T){}
			for _, f := range some {
				all[f.name] = func(t *testing.T) { f.try(t, s) }
			}
			runConcurrently(t, all)
		}
		s.awaitNoAlerts(t)
	}}
	for _, f := range faults {
		st.groups = append(st.groups, f.group)
	}
	return st
}

type injection = func(*testing.T, *site, *group) ([]string, remedy)

// nodeOff powers off the master's node, causing a failover.
func nodeOff(t *testing.T, s *site, g *group) ([]string, remedy) {
	s.powerOff(t, g.nodes[0])
	return names(g.nodes[:1]), s.manualRemedy(t, "restart redfleet-agent", "start the machine", func(alert) { s.startAgent(t, g.nodes[0]) })
}

func nodeLost(t *testing.T, s *site, g *group) ([]string, remedy) {
	s.powerOff(t, g.nodes[2])
	return names(g.nodes[2:]), s.runSuggested(t, "or", " --yes")
}

func agentKilled(t *testing.T, s *site, g *group) ([]string, remedy) {
	s.stopDaemon(name(g.nodes[0]), syscall.SIGKILL)
	return names(g.nodes[:1]), s.manualRemedy(t, "restart redfleet-agent", "start the agent", func(alert) { s.startAgent(t, g.nodes[0]) })
}

func instanceHeld(nth int) injection {
	return func(t *testing.T, s *site, g *group) (where []string, _ remedy) {
		if nth > 0 {
			where = []string{name(g.nodes[nth])}
		}
		return where, s.manualRemedy(t, fmt.Sprint(os.Getpid()), "end the process that has its port", s.takePort(t, g, g.nodes[nth]))
	}
}

func replicaHangs(t *testing.T, s *site, g *group) ([]string, remedy) {
	s.signal(t, g.server(g.nodes[1]), syscall.SIGSTOP)
	return names(g.nodes[1:]), s.manualRemedy(t, fleet.NotReachable, "restart the unit", func(a alert) { s.restart(t, a) })
}

// sentinelsHang freezes the last count sentinels. Each raises an alert.
func sentinelsHang(count int) injection {
	return func(t *testing.T, s *site, g *group) ([]string, remedy) {
		nodes := g.nodes[len(g.nodes)-count:]
		for _, node := range nodes {
			s.signal(t, g.sentinel(node), syscall.SIGSTOP)
		}
		return names(nodes), s.manualRemedy(t, fmt.Sprintf("systemctl restart redfleet-sentinel@%s-%d", g.name, 20000+g.port), "restart the unit", func(a alert) {
			for _, node := range nodes {
				s.restart(t, alert{Labels: map[string]string{"node": name(node), "unit": a.Labels["unit"]}})
			}
		})
	}
}

func linkBroken(t *testing.T, s *site, g *group) ([]string, remedy) {
	replica := s.connect(t, g, g.nodes[1], g.port)
	replica("CONFIG", "SET", "masterauth", "mistyped")
	replica("CLIENT", "KILL", "TYPE", "master")
	return names(g.nodes[1:]), s.manualRemedy(t, "systemctl restart redfleet-redis@", "restart the unit", func(a alert) { s.restart(t, a) })
}

func replicaSlow(t *testing.T, s *site, g *group) ([]string, remedy) {
	master, replica := s.connect(t, g, g.nodes[0], g.port), s.connect(t, g, g.nodes[1], g.port)
	replica("CLIENT", "PAUSE", 120000, "WRITE")
	for range 40 {
		master("SET", "large", strings.Repeat("x", 1<<20))
	}
	return names(g.nodes[1:]), s.manualRemedy(t, "MiB behind", "let the replica work again", func(alert) { replica("CLIENT", "UNPAUSE") })
}

// snapshotFails puts a directory in place of the master's snapshot file.
func snapshotFails(t *testing.T, s *site, g *group) ([]string, remedy) {
	master := s.connect(t, g, g.nodes[0], g.port)
	dump := filepath.Join(strings.Trim(strings.Fields(master("CONFIG", "GET", "dir"))[1], "]"), "dump.rdb")
	_ = os.Remove(dump)
	errtest.Must(t, os.Mkdir(dump, 0o700))
	master("BGSAVE")
	return names(g.nodes[:1]), s.manualRemedy(t, "df -h", "repair the disk", func(alert) {
		errtest.Must(t, os.Remove(dump))
		master("BGSAVE")
	})
}

func memoryFull(t *testing.T, s *site, g *group) ([]string, remedy) {
	s.connect(t, g, g.nodes[0], g.port)("SETRANGE", "large", 40<<20, "x")
	editor := s.WriteFile("editor", "#!/bin/sh\nsed -i s/32mb/256mb/ \"$1\"\n")
	errtest.Must(t, os.Chmod(editor, 0o700))
	return names(g.nodes[:1]), s.runSuggested(t, "do", "", "EDITOR=sh "+editor)
}

func manualConfigSet(nth int, directive, value string) injection {
	return func(t *testing.T, s *site, g *group) ([]string, remedy) {
		s.connect(t, g, g.nodes[nth], g.port)("CONFIG", "SET", directive, value)
		return []string{name(g.nodes[nth])}, s.runSuggested(t, "do", "")
	}
}

// canaryDies leaves a rollout soaking, so its stage must run last.
func canaryDies(t *testing.T, s *site, g *group) ([]string, remedy) {
	s.run(t, "restart", g.name, "--soak 1h --yes")
	s.waitState(t, func(state fleet.State) (bool, string) {
		for _, op := range state.Operations {
			if op.Phase == fleet.OperationSoak && op.Canary.Group == g.name {
				s.signal(t, g.server(number(op.Canary.Node)), syscall.SIGKILL)
				return true, ""
			}
		}
		return false, "no canary soaks"
	})
	return nil, s.runSuggested(t, "do", "")
}

func proxyServes(t *testing.T, s *site, g *group) {
	s.startProxy(t, 1, g)
	s.awaitResult(t, fmt.Sprintf(`redfleet_group_proxy_ok{group=%q} == 1 and on (proxy) up == 1`, g.name))
}

func proxyKilled(t *testing.T, s *site, g *group) ([]string, remedy) {
	s.stopDaemon("p1", syscall.SIGKILL)
	return []string{"p1"}, s.manualRemedy(t, "restart redfleet-proxy", "start the proxy", func(alert) { s.startProxy(t, 1, g) })
}

func proxyPortTaken(t *testing.T, s *site, g *group) ([]string, remedy) {
	free := listen(t, s.proxyHost(2), g.port+fleet.ProxyOffset)
	s.startProxy(t, 2, g)
	return []string{"p2"}, s.manualRemedy(t, "in use", "end the process that has its port", free)
}

//go:build long

package alerts

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// planned returns a stage that runs every planned operation once and expects no alert.
func planned() stage {
	moved, grows, rebooted, replaced := sentinelGroup("moved", 1, 2, 3), sentinelGroup("grows", 2, 3, 4), sentinelGroup("rebooted", 6, 1, 2), sentinelGroup("replaced", 3, 4, 7)
	slots := clusterGroup("scaled", 1, 2, 3, 4)
	return stage{"planned", []*group{moved, grows, rebooted, replaced, slots}, func(t *testing.T, s *site) {
		step := func(t *testing.T, name string, g *group, do func()) {
			began := time.Now()
			do()
			s.waitIdle(t, g)
			t.Logf("alerts planned=%s took_s=%.0f", name, time.Since(began).Seconds())
		}
		step(t, "key-rotate", moved, func() { s.rotateKey(t) })
		runConcurrently(t, map[string]func(*testing.T){
			"moved": func(t *testing.T) {
				s.startProxy(t, 1, moved)
				step(t, "settings", moved, func() { s.apply(t, func() { moved.more = `config = { maxmemory = "512mb" }` }) })
				step(t, "failover", moved, func() { s.run(t, "failover moved --yes") })
				step(t, "rollout", moved, func() {
					s.apply(t, func() { moved.more = `config = { maxmemory = "512mb", databases = 32 }` }, "--soak 1s")
				})
				step(t, "proxy-stop", moved, func() { s.stopDaemon("p1", syscall.SIGTERM) })
			},
			"members": func(t *testing.T) {
				step(t, "add-member", grows, func() { s.apply(t, func() { grows.nodes = []int{2, 3, 4, 1} }) })
				step(t, "remove-member", grows, func() { s.apply(t, func() { grows.nodes = []int{2, 3, 1} }) })
			},
			"reboot": func(t *testing.T) {
				step(t, "drain-reboot-undrain", rebooted, func() {
					s.run(t, "drain n6")
					s.powerOff(t, 6)
					time.Sleep(alertTimeout) // long enough for any alert
					s.startAgent(t, 6)
					s.waitState(t, func(state fleet.State) (bool, string) { return state.WhyUnresponsive("n6") == "", "n6 is offline" })
					s.run(t, "undrain n6")
				})
			},
			"replace": func(t *testing.T) {
				step(t, "node-remove", replaced, func() {
					s.change(t, func() { replaced.nodes = []int{3, 4, spare} }, "node remove n7 --replace-with", name(spare))
				})
			},
			"new": func(t *testing.T) {
				g := sentinelGroup("new", 4, 1, 2)
				g.port = 6990
				step(t, "new-group", g, func() { s.apply(t, func() { s.groups = append(s.groups, g) }) })
				step(t, "rotation", g, func() {
					s.run(t, "credentials rotate new --yes --wait")
					s.run(t, "credentials finish new --yes --wait")
				})
				step(t, "restart", g, func() { s.change(t, func() {}, "restart new --soak 1s") })
				step(t, "group-remove", moved, func() {
					s.change(t, func() { s.groups = slices.DeleteFunc(s.groups, func(o *group) bool { return o == g }) }, "group remove new")
				})
			},
			"cluster": func(t *testing.T) {
				step(t, "cluster-scale", slots, func() {
					s.change(t, func() { slots.more = "shards = 4\nreplicas = 1\ninstances = 2" }, "cluster scale scaled --shards 4")
				})
				step(t, "cluster-move", slots, func() { s.change(t, func() {}, "cluster move scaled --slots 0-499 --to 2") })
				step(t, "cluster-rebalance", slots, func() { s.change(t, func() {}, "cluster rebalance scaled") })
			},
		})
		s.waitState(t, func(state fleet.State) (bool, string) {
			for _, op := range state.Operations {
				// An operation repeats a switchover that was refused, for example because Consul's catalog lagged.
				if op.Refused && !op.Rotates() && op.Kind != fleet.OperationRepair && op.ParentID() == "" {
					t.Fatalf("%s was not carried out: %s", op.Kind, op.Outcome)
				}
				if op.Phase != fleet.OperationDone {
					return false, string(op.Kind) + " waits for " + op.Waits
				}
			}
			return true, ""
		})
		s.run(t, "proxy forget p1")
		s.awaitNoAlerts(t)
		t.Logf("alerts planned_messages=%d", s.receiver.checkOnlySummaries(t))
	}}
}

// rotateKey follows docs/security/keys.md, restarting each daemon.
func (s *site) rotateKey(t *testing.T) {
	t.Helper()
	s.run(t, "key new both.key")
	errtest.Must(t, os.Rename(filepath.Join(s.Dir, "both.key"), s.KeyFile()))
	for _, node := range s.nodes {
		s.stopDaemon(name(node), syscall.SIGTERM)
		s.startAgent(t, node)
	}
	s.stopDaemon("c1", syscall.SIGTERM)
	s.stopDaemon("c2", syscall.SIGTERM)
	s.startCoordinators(t)
	s.waitState(t, func(state fleet.State) (bool, string) {
		return !slices.ContainsFunc(s.nodes, func(node int) bool { return len(state.Reports[name(node)].Report.Keys) < 2 }), "an agent lacks the new key"
	})
	s.run(t, "key rotate --yes --wait")
}

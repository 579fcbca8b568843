//go:build integration || long

package fleettest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func confFile(f *Fleet, i int) string {
	return filepath.Join(instanceDir(f, i, fleet.KindRedis), "redis.conf")
}

// wantHeld checks that the fence held the server under one of the rules.
func wantHeld(t *testing.T, err error, rules ...string) {
	t.Helper()
	var held *boot.Held
	if !errors.As(err, &held) || !slices.Contains(rules, held.Rule) || held.Reason == "" {
		t.Fatalf("the fence gave %v, want it to hold the server by the rule %s", err, strings.Join(rules, " or "))
	}
}

// TestBootAfterPowerLoss boots all nodes together without agents or Consul. The old master must
// serve its data immediately, without a failover.
func TestBootAfterPowerLoss(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter)
	type result struct {
		node  int
		start boot.Start
		err   error
	}
	results := make(chan result)
	began := time.Now()
	for i := 1; i <= 3; i++ {
		startUnit(t, f, i, sentinelID)
		go func() {
			start, err := fenceOn(t, f, i, 20*time.Second)
			results <- result{i, start, err}
		}()
	}
	for range 3 {
		r := <-results
		t.Logf("n%d after %v: %v", r.node, time.Since(began).Round(time.Millisecond), r.start)
		want, rules := addrOf(f, master), []string{"follow", "as-it-was"} // sentinels may start later
		if r.node == master {
			want, rules = fleet.Addr{}, []string{"young-sentinels"}
		}
		wantStart(t, r.start, r.err, want, rules...)
		startUnit(t, f, r.node, redisID)
	}
	waitReplicated(t, f, master, others(master)...)
}

// TestBootOnAMinority checks that a lone node never starts as master, whatever its files contain,
// until a second sentinel is up.
func TestBootOnAMinority(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter) // keeps the first sentinel young
	before := ReadFile(t, confFile(f, master))
	_, err := fenceOn(t, f, master, 0)
	wantHeld(t, err, "no-majority")
	startUnit(t, f, master, sentinelID)
	_, err = fenceOn(t, f, master, 500*time.Millisecond)
	wantHeld(t, err, "no-majority")
	if now := ReadFile(t, confFile(f, master)); now != before {
		t.Errorf("a fence that held the server changed its file to:\n%s", redacted(now))
	}
	startUnit(t, f, master%3+1, sentinelID)
	start, err := fenceOn(t, f, master, servingTimeout)
	wantStart(t, start, err, fleet.Addr{}, "young-sentinels")
}

// TestBootAfterAStall checks that a fence that stalls after deciding to start a master queries
// its peers again (hazard S20).
func TestBootAfterAStall(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter)
	startUnit(t, f, master, sentinelID)
	startUnit(t, f, master%3+1, sentinelID)
	still, noted, maximum, rules := true, 0, 1, []string{}
	start, err := boot.Fence(t.Context(), boot.Options{
		Config: f.AgentConfig(master), Instance: redisID, Wait: servingTimeout,
		OnHeld: func(h boot.Held) {
			if rules = append(rules, h.Rule); noted > 0 && h.Rule != "stale-answers" {
				maximum++ // a sentinel can reply late on a busy host, which causes another start attempt
			}
		},
		Hook: func(_ context.Context, l effect.Label, at effect.Point) error {
			if l == apply.LabelRemember && at == effect.After {
				noted++
			}
			if still && noted == 1 {
				still = false
				time.Sleep(2100 * time.Millisecond) // simulates a frozen process; the limit is 2 s
			}
			return nil
		},
	})
	wantStart(t, start, err, fleet.Addr{}, "young-sentinels")
	if still || !slices.Contains(rules, "stale-answers") || noted < 1 || noted > maximum {
		t.Errorf("stood still: %v; held by %q; the start was noted %d times, want %d: each time takes a slow disk as long again", !still, rules, noted, maximum)
	}
}

// TestBootWithoutItsData checks that a master that lost its data is held while others have it, and
// returns as a replica that cannot be promoted until it has synced (no-empty-master, S19).
func TestBootWithoutItsData(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, 5*time.Second)
	for _, name := range []string{"appendonlydir", "dump.rdb"} {
		errtest.Must(t, os.RemoveAll(filepath.Join(instanceDir(f, master, fleet.KindRedis), name)))
	}
	// Reset the agent's state too, so that only the peers reveal the loss.
	errtest.Must(t, os.WriteFile(stateFile(f, master), []byte(`{"started": true, "served": true, "replid": "1"}`), 0o600))
	for i := 1; i <= 3; i++ {
		withoutFailover(t, f, i)
	}
	startUnit(t, f, master, sentinelID)
	for _, i := range others(master) {
		startUnit(t, f, i, sentinelID)
		start, err := fenceOn(t, f, i, 10*time.Second)
		wantStart(t, start, err, addrOf(f, master), start.Rule)
		startUnit(t, f, i, redisID)
	}
	for _, i := range others(master) {
		waittest.For(t, servingTimeout, "a replica shows the data", func() bool {
			info, err := f.Redis(i).Observe(t.Context())
			return err == nil && info.Keys > 0
		})
	}
	waitFenceHolds(t, f, master, "no-empty-master")
	withFailover(t, f, 1, 2, 3)
	start, err := fenceOn(t, f, master, failoverTimeout)
	now := newMaster(t, f, master, start.Follow)
	wantStart(t, start, err, addrOf(f, now), "follow")
	if conf := ReadFile(t, confFile(f, master)); !strings.Contains(conf, "\nreplica-priority 0\n") {
		t.Errorf("an empty replica of a group with data could be promoted (S19):\n%s", redacted(conf))
	}
	startUnit(t, f, master, redisID)
	waitReplicated(t, f, now, master)
}

// TestBootWaitsOverSeveralRuns checks that the server's downtime accumulates across systemd's
// repeated runs of the fence.
func TestBootWaitsOverSeveralRuns(t *testing.T) {
	t.Parallel()
	const downAfter = 2 * time.Second
	f, master := poweredOffFleet(t, downAfter)
	for _, i := range others(master) {
		startUnit(t, f, i, sentinelID)
		if _, err := fenceOn(t, f, i, 10*time.Second); err != nil {
			t.Fatal(err)
		}
	}
	for _, i := range others(master) { // after both fences, because the second would make a running replica eligible
		startUnit(t, f, i, redisID, "--replica-priority", "0") // no sentinel can promote it
	}
	began := time.Now()
	waitFenceHolds(t, f, master, "await-verdict")
	waittest.NoError(t, failoverTimeout, func() error {
		start, err := fenceOn(t, f, master, 0)
		if err == nil {
			wantStart(t, start, err, fleet.Addr{}, "no-replica")
		}
		return err
	})
	if took := time.Since(began); took < downAfter+3*time.Second-500*time.Millisecond {
		t.Errorf("it started as the master after %v, before a sentinel can have been sure", took)
	}
	waitFenceHolds(t, f, master, "await-verdict") // a start must reset the downtime
}

// TestBootQueriesEachPeerOnce checks that a round of the fence opens one connection to each peer, and
// that the fence times out on silent peers.
func TestBootQueriesEachPeerOnce(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter)
	for i := 1; i <= 3; i++ {
		startUnit(t, f, i, sentinelID)
	}
	for _, i := range others(master) {
		startUnit(t, f, i, redisID)
	}
	dials := map[string]*atomic.Int32{}
	for _, i := range others(master) {
		server, sentinel := f.Redis(i), f.Sentinel(i)
		waittest.NoError(t, servingTimeout, func() error { return errors.Join(server.Ping(t.Context()), sentinel.Ping(t.Context())) })
		for _, port := range []int{redisPort, sentinelPort} {
			dials[fleet.Addr{Host: f.Host(i), Port: port}.String()] = new(atomic.Int32)
		}
	}
	var laterRound atomic.Bool
	start, err := boot.Fence(t.Context(), boot.Options{
		Config: f.AgentConfig(master), Instance: redisID, Wait: 20 * time.Second,
		OnHeld: func(boot.Held) { laterRound.Store(true) },
		Network: &spyNetwork{dialed: func(addr string) {
			if n := dials[addr]; n != nil && !laterRound.Load() {
				n.Add(1)
			}
		}},
	})
	wantStart(t, start, err, fleet.Addr{}, "young-sentinels")
	for addr, n := range dials {
		if n.Load() != 1 {
			t.Errorf("the first round opened %d connections to %s, want 1", n.Load(), addr)
		}
	}
	for _, i := range others(master) {
		signal(t, f, i, fleet.KindSentinel, syscall.SIGSTOP)
		signal(t, f, i, fleet.KindRedis, syscall.SIGSTOP)
	}
	const wait = 2 * time.Second
	began := time.Now()
	_, err = fenceOn(t, f, master, wait)
	wantHeld(t, err, "no-majority")
	if took := time.Since(began); took > 5*wait {
		t.Errorf("with silent peers the fence took %v, its wait was %v", took, wait)
	}
}

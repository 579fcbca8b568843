//go:build e2e

package linearizable

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// shortRun is the number of faults in CI and in the controls.
const shortRun = 8

// TestLinearizable checks that nothing that a proxy has answered for a synchronous group is ever undone.
func TestLinearizable(t *testing.T) {
	c := newCampaign(t)
	all := slices.Concat(basicKinds(), busyKinds(), storageKinds(), changeKinds(), restartKinds())
	round := selectKinds(t, all, os.Getenv("KINDS"))
	schedule := drawSchedule(c.random, round, machinetest.EnvNumber(t, "FAULTS", shortRun))
	parallel := max(1, machinetest.EnvNumber(t, "PARALLEL", 1))
	c.run(t, parallel, planFleets(c.random, schedule, parallel)...)
	c.requireNoLoss(t)
	errtest.Must(t, c.cuts.Check())
}

// TestBasicFaults is a short run on one fleet, with Debian's Redis and the default directives.
//
//suite:ci
func TestBasicFaults(t *testing.T) {
	c := newCampaign(t)
	with := setup{durability: fleet.Synchronous, lostAfter: shortLostAfter}
	c.run(t, 1, plan{with, drawSchedule(c.random, basicKinds(), shortRun)})
	c.requireNoLoss(t)
}

// TestControls checks that the same faults and checks find the losses of asynchronous replication.
func TestControls(t *testing.T) {
	for name, with := range map[string]setup{
		"fast":     {durability: fleet.Fast},
		"sentinel": {durability: fleet.Fast, plainSentinel: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCampaign(t)
			c.dir = t.TempDir()
			c.run(t, 1, plan{with, drawSchedule(c.random, selectKinds(t, basicKinds(), "^partition-master$"), shortRun)})
			if c.violations == 0 || c.lost == 0 {
				t.Errorf("found %d violations and %d lost writes, want some of each", c.violations, c.lost)
			}
		})
	}
}

// campaign is one run and its results.
type campaign struct {
	seed   uint64
	random *rand.Rand
	// planned and ended count faults, including those that failed.
	planned int
	ended   atomic.Int64
	// dir receives the evidence of a failure.
	dir string
	totals
}

func newCampaign(t *testing.T) *campaign {
	seed := uint64(machinetest.EnvNumber(t, "SEED", rand.N(1_000_000_000)))
	dir, err := filepath.Abs(fmt.Sprint("../../../dist/linearizable/", seed))
	errtest.Must(t, err)
	c := &campaign{seed: seed, random: rand.New(rand.NewPCG(seed, 0)), dir: dir}
	c.pauses = map[string][]time.Duration{}
	return c
}

func (c *campaign) requireNoLoss(t *testing.T) {
	if c.violations > 0 || c.lost > 0 || c.faults != c.planned {
		t.Errorf("%d violations and %d lost writes after %d of %d faults; see %s",
			c.violations, c.lost, c.faults, c.planned, c.dir)
	}
}

// run runs each plan on a new fleet. If one fails, the others continue.
func (c *campaign) run(t *testing.T, parallel int, plans ...plan) {
	logging.Disable() // go-redis logs each failed connection
	fmt.Printf("SEED=%d\n", c.seed)
	for _, p := range plans {
		c.planned += len(p.schedule)
	}
	ctx := machinetest.Context(t, time.Duration(len(plans)+c.planned)*operationLimit)
	var running sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for i, p := range plans {
		if slots <- struct{}{}; ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint("fleet", i+1), func(t *testing.T) { c.runFleet(ctx, t, p, parallel) })
		})
	}
	running.Wait()
	c.print()
}

func (c *campaign) runFleet(ctx context.Context, t *testing.T, p plan, parallel int) {
	t.Logf("%d faults with %+v", len(p.schedule), p.setup)
	s := newSite(ctx, t, p.setup)
	s.thinkTime = maxThinkTime * time.Duration(parallel)
	stopClients := s.startClients(ctx)
	defer func() {
		stopClients()
		c.finish(context.WithoutCancel(ctx), s)
	}()
	current := s.waitHealthy(ctx)
	for _, next := range inRunOrder(p.schedule) {
		current = c.inject(ctx, s, next, current)
		if slices.ContainsFunc(s.recorder.takeFinished(), func(k *key) bool { return linearize(k.history) != porcupine.Ok }) {
			return
		}
	}
}

// inject runs one fault, and returns the roles after the recovery.
func (c *campaign) inject(ctx context.Context, s *site, k scheduled, before roles) roles {
	start := time.Now()
	f := &fault{site: s, roles: before, random: rand.New(rand.NewPCG(c.seed, k.number)), label: k.name, began: start}
	replicas, i := without(s.members, f.master), f.random.IntN(2)
	f.replica, f.otherReplica = replicas[i], replicas[1-i]
	outcome := "FAILED"
	defer func() {
		fmt.Printf("%s %s %d/%d %s master=%s replica=%s consul=%s took_s=%.1f %s\n", start.Format("15:04:05.000"),
			path.Base(s.t.Name()), c.ended.Add(1), c.planned, strings.Join(append([]string{k.name}, f.details...), " "),
			f.master.Name, f.replica.Name, f.consulLeader.Name, time.Since(start).Seconds(), outcome)
	}()
	k.inject(f, ctx)
	errtest.Must(s.t, s.restorePower(ctx))
	after := s.waitHealthy(ctx)
	pause := s.recorder.longestPause(f.began)
	c.addFault(f.label, pause)
	outcome = fmt.Sprintf("pause_ms=%d", pause.Milliseconds())
	return after
}

func (s *site) restorePower(ctx context.Context) error {
	off := slices.DeleteFunc(slices.Clone(s.Nodes), (*machine.Node).On)
	return machinetest.Parallel(off, func(n *machine.Node) error { return n.Boot(ctx) })
}

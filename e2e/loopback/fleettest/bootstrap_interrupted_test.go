//go:build integration || long

package fleettest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	// maxConcurrentFleets limits the concurrent fleets. They mostly wait, so it exceeds the core count.
	maxConcurrentFleets = 4
	// shortLeaseTTL is the coordinators' lease TTL. It is short because a third of these tests wait for it
	// to expire, but a busy host must be able to renew within a quarter of it.
	//
	// Losing the lease discards the reply to a write in flight. The stored decision is not
	// repeated, so the interruption after it never happens. Each loss also starts the 1 s lock-delay. With a
	// TTL near that, no leader lasts long enough to see a group's state change and write its event.
	shortLeaseTTL = 3 * time.Second
)

// TestBootstrapInterrupted kills and restarts an agent right after each labelled effect of a bootstrap over existing
// data, before the effect is recorded. The result must match an uninterrupted bootstrap (promises
// resumable and one-election).
func TestBootstrapInterrupted(t *testing.T) {
	t.Parallel()
	interruptEach(t, []scenario{existingData(t)}, effect.After)
}

// interruptEach interrupts every label of the scenarios once at the given point.
func interruptEach(t *testing.T, scenes []scenario, at effect.Point) {
	var workers errgroup.Group
	workers.SetLimit(maxConcurrentFleets)
	for _, s := range scenes {
		for _, label := range s.labels {
			workers.Go(func() error {
				t.Run(fmt.Sprintf("%s/%s %s", s.name, at, label), func(t *testing.T) { runInterrupted(t, s, label, at) })
				return nil
			})
		}
	}
	errtest.Must(t, workers.Wait())
}

// runInterrupted runs one bootstrap with one interruption.
func runInterrupted(t *testing.T, s scenario, label effect.Label, at effect.Point) {
	f := newFleet(t)
	f.LeaseTTL = shortLeaseTTL
	if s.prepare != nil {
		s.prepare(t, f)
	}
	h := watchHistory(t, f)
	spec := f.Spec(bootstrapNodes, nil)
	if s.spec != nil {
		s.spec(&spec)
	}
	f.Apply(fleet.SpecRecord{Spec: spec.WithDefaults()})
	c := newCrashPoint(label, at)
	c.taken.Store(s.then != nil) // the group must serve first
	for i := range s.coordinators {
		f.killableCoordinator(i+1, c)
	}
	for i := range bootstrapNodes {
		f.killableAgent(i+1, c)
	}
	var more map[string]int
	if s.then != nil {
		f.WaitServing(resumeTimeout)
		h.allowLoss(s.rebuild != nil)
		c.taken.Store(false)
		more = s.then(t, f)
	}
	if s.rebuild != nil {
		waittest.For(t, resumeTimeout, "the records are gone", h.wasLost)
	}
	victim := c.wait(t, f, resumeTimeout)
	before := identities(t, f)
	if s.coordinators == 1 || victim.node > 0 {
		victim.restart()
	}
	if s.rebuild != nil {
		s.rebuild(t, f)
	}
	checkOutcome(t, f, h, before, more)
	if s.check != nil {
		s.check(t, f)
	}
}

func newCrashPoint(label effect.Label, at effect.Point) *crashPoint {
	return &crashPoint{label: label, at: at, victim: make(chan *killableDaemon, 1)}
}

const (
	// bootstrapNodes is the fleet size in interruption tests.
	bootstrapNodes = 3
	// resumeTimeout allows for a 30 s TILT, plus the 10 s until Sentinel's next INFO shows a new
	// replica or priority.
	resumeTimeout = 60 * time.Second
)

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// identities returns the IDs on disk so far: each agent's ID, and the group ID in each instance
// directory.
func identities(t *testing.T, f *Fleet) map[string]string {
	t.Helper()
	out := map[string]string{}
	for i := 1; i <= bootstrapNodes; i++ {
		cfg := f.AgentConfig(i)
		if b, err := os.ReadFile(filepath.Join(cfg.StateDir, "node.json")); err == nil {
			var n state.Node
			if err := json.Unmarshal(b, &n); err != nil {
				t.Errorf("node.json of %s: %v", cfg.Node, err)
			}
			out[cfg.Node] = n.Agent
		}
		for _, id := range []fleet.InstanceID{redisID, sentinelID} {
			switch group, err := apply.Identity(cfg.DataDir, id); {
			case err != nil:
				t.Error(err)
			case group != "":
				out[cfg.Node+"/"+string(id)] = group
			}
		}
	}
	return out
}

// startCounts counts, from the instances' own logs, how often each was started.
func startCounts(t *testing.T, f *Fleet) map[string]int {
	t.Helper()
	out := map[string]int{}
	for i := 1; i <= bootstrapNodes; i++ {
		for _, id := range []fleet.InstanceID{redisID, sentinelID} {
			logs, err := filepath.Glob(filepath.Join(apply.Dir(f.AgentConfig(i).DataDir, id), "*.log"))
			if err != nil || len(logs) != 1 {
				t.Errorf("n%d/%s has the logs %q, want one (%v)", i, id, logs, err)
				continue
			}
			b, err := os.ReadFile(logs[0])
			if err != nil {
				t.Error(err)
			}
			out[fmt.Sprintf("n%d/%s", i, id)] = bytes.Count(b, []byte(" is starting oO0"))
		}
	}
	return out
}

// checkOutcome checks the final state of a bootstrap. more has the expected restart counts, by node
// and instance.
func checkOutcome(t *testing.T, f *Fleet, h *history, before map[string]string, more map[string]int) {
	t.Helper()
	a := f.WaitServing(resumeTimeout)
	group := h.check(t)
	if a.Master.Addr != group.Decision.Master {
		t.Errorf("the master is %s, the decision was %s", a.Master.Addr, group.Decision.Master)
	}
	checkRoles(t, f, group.Decision.Master)
	after := identities(t, f)
	for who, id := range before {
		if after[who] != id {
			t.Errorf("the identity of %s is %s, was %s", who, after[who], id)
		}
	}
	want, wantStarts := map[string]string{}, map[string]int{}
	for i := 1; i <= bootstrapNodes; i++ {
		node := fmt.Sprintf("n%d", i)
		want[node] = after[node]
		for _, id := range []fleet.InstanceID{redisID, sentinelID} {
			want[node+"/"+string(id)] = group.ID
			wantStarts[node+"/"+string(id)] = 1 + more[node+"/"+string(id)]
		}
	}
	if d := cmp.Diff(want, after); d != "" {
		t.Errorf("identities on disk (-want +seen):\n%s", d)
	}
	if d := cmp.Diff(wantStarts, startCounts(t, f)); d != "" {
		t.Errorf("starts of each instance (-want +seen):\n%s", d)
	}
}

// checkRoles checks that master is the master, the other servers follow it, and none has the probe
// key.
func checkRoles(t *testing.T, f *Fleet, master fleet.Addr) {
	t.Helper()
	for i := 1; i <= bootstrapNodes; i++ {
		server, self := f.Redis(i), fleet.Addr{Host: f.Host(i), Port: 6379}
		var role redis.Role
		waittest.For(t, servingTimeout, fmt.Sprintf("n%d answers", i), func() (ok bool) {
			var err error
			role, err = server.Role(t.Context())
			return err == nil
		})
		want := redis.Role{Role: fleet.RoleMaster}
		if self != master {
			want = redis.Role{Role: fleet.RoleReplica, Master: master}
		}
		if role.Role != want.Role || role.Master != want.Master {
			t.Errorf("n%d is %s of %s, want %s of %s", i, role.Role, role.Master, want.Role, want.Master)
		}
		waittest.For(t, servingTimeout, fmt.Sprintf("the probe key is gone from n%d", i), func() bool { // a failed step is retried after a second
			_, found, err := server.Get(t.Context(), fleet.ProbeKey("main"))
			return err == nil && !found
		})
	}
}

//go:build integration || long

package fleettest

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

const (
	// cutsAtOnce limits the concurrent fleets. They mostly wait, so it exceeds the core count.
	cutsAtOnce = 4
	// cutTTL is the coordinators' lease TTL. It is short because a third of these tests wait for it
	// to expire, but a busy host must be able to renew within a quarter of it.
	//
	// Losing the lease discards the reply to a write in flight. The stored decision is not
	// repeated, so the cut after it never happens. Each loss also starts the 1 s lock-delay. With a
	// TTL near that, no leader lasts long enough to see a group's state change and write its event.
	cutTTL = 3 * time.Second
)

// TestCuts kills and restarts an agent or coordinator right after each labelled effect of
// bootstrap, before the effect is recorded. The result must match an uninterrupted bootstrap
// (promises resumable and one-election). It leaves the plain bootstrap, which TestKilledProcesses
// samples, and the nearly equivalent points before each effect to TestCutsLong.
func TestCuts(t *testing.T) {
	t.Parallel()
	cutEach(t, scenes(t)[1:], effect.After)
}

// cutEach interrupts every label of the scenes once at the given point.
func cutEach(t *testing.T, scenes []scene, at effect.Point) {
	var workers errgroup.Group
	workers.SetLimit(cutsAtOnce)
	for _, s := range scenes {
		for _, label := range s.labels {
			workers.Go(func() error {
				t.Run(fmt.Sprintf("%s/%s %s", s.name, at, label), func(t *testing.T) { runCut(t, s, label, at) })
				return nil
			})
		}
	}
	if err := workers.Wait(); err != nil {
		t.Fatal(err)
	}
}

// runCut runs one bootstrap with one interruption.
func runCut(t *testing.T, s scene, label effect.Label, at effect.Point) {
	_, addr := StandIn(t)
	f := New(t, &nets, addr)
	f.LeaseTTL = cutTTL
	if s.prepare != nil {
		s.prepare(t, f)
	}
	h := watchHistory(t, f)
	spec := f.Spec(cutNodes, nil)
	if s.spec != nil {
		s.spec(&spec)
	}
	f.Apply(fleet.SpecRecord{Spec: spec.WithDefaults()})
	c := newCut(label, at)
	for i := range s.coordinators {
		f.mortalCoordinator(i+1, c)
	}
	for i := range cutNodes {
		f.mortalAgent(i+1, c)
	}
	var more map[string]int
	if s.then != nil {
		f.WaitServing(cutServingIn)
		h.mayEnd(s.rebuild != nil)
		more = s.then(t, f)
	}
	if s.rebuild != nil {
		waittest.For(t, cutServingIn, "the records are gone", h.ended)
	}
	victim := c.wait(t, f, cutServingIn)
	before := identities(t, f)
	if s.coordinators == 1 || victim.node > 0 {
		victim.again()
	}
	if s.rebuild != nil {
		s.rebuild(t, f)
	}
	checkOutcome(t, f, h, before, more)
	if s.check != nil {
		s.check(t, f)
	}
}

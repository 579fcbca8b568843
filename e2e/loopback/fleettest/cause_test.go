//go:build integration || long

package fleettest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func switchOverAs(t *testing.T, f *Fleet, who string, hook effect.Hook) error {
	t.Helper()
	key, err := secret.LoadKey(f.KeyFile())
	errtest.Must(t, err)
	runner := switchover.Runner{Client: f.Client, Fleet: f.Name, Key: key, Progress: t.Logf, Effects: effect.New(hook)}
	_, err = runner.Run(t.Context(), fleet.Operation{Groups: []string{"main"}, By: who, Within: fleet.Duration(failoverTimeout)})
	return err
}

// waitCause waits for the group's nth failover, and checks its cause in the event and in the replay.
func waitCause(t *testing.T, f *Fleet, n int, want string) {
	t.Helper()
	var events map[string]fleet.Event
	waittest.For(t, failoverTimeout, fmt.Sprint("failover ", n, " is recorded"), func() bool {
		entries, _ := f.Client.List(t.Context(), f.Keys.Events())
		events = records.Events(f.Keys, "main", entries)
		return len(replay.List(events)) >= n
	})
	r := replay.Build(f.Name, "main", events, replay.List(events)[n-1], time.Now())
	why, switched := events[r.Event].Why, strings.Contains(want, ", by ")
	t.Logf("failover %d: %s: %s", n, events[r.Event].What, why)
	if !strings.HasPrefix(why, want) || r.Summary[0].Text != why || switched != (r.Clients.HeldMS != nil) {
		t.Errorf("failover %d: the event has %q and the replay %v; want %q", n, why, r.Summary, want)
	}
}

// TestCauseAfterASwitchover checks that a switchover explains only its own promotion, although a failure repeats its move
// within seconds.
func TestCauseAfterASwitchover(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, func(g *fleet.GroupSpec) {
		g.Sentinel.Nodes, g.Nodes = g.Nodes, g.Nodes[:2] // every failover returns the role to the previous master
		g.Sentinel.DownAfter = fleet.Duration(4 * time.Second)
	})
	for i, who := range []string{"Ann", "Bob"} {
		errtest.Must(t, switchOverAs(t, f, who, nil))
		waitCause(t, f, i+1, "redfleet failover, by "+who)
	}
	signal(t, f, f.master(t), fleet.KindRedis, syscall.SIGSTOP)
	waitCause(t, f, 3, "automatic Sentinel failover")
}

// TestCauseAfterAnAbandonedSwitchover checks that a switchover that changed nothing explains no later failover.
func TestCauseAfterAnAbandonedSwitchover(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, func(g *fleet.GroupSpec) { g.Durability = fleet.Synchronous })
	errtest.Must(t, switchOverAs(t, f, "Ann", nil))
	waitCause(t, f, 1, "redfleet failover, by Ann")
	err := switchOverAs(t, f, "Bob", func(_ context.Context, l effect.Label, _ effect.Point) error {
		return Expect(l != switchover.LabelPause, "the pause fails")
	})
	if !errors.Is(err, switchover.ErrUnchanged) {
		t.Fatalf("the switchover ended with %v", err)
	}
	signal(t, f, f.master(t), fleet.KindRedis, syscall.SIGSTOP)
	waitCause(t, f, 2, "automatic failover within the in-sync set")
}

//go:build integration || long

package switchover

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestOldMasterStalls checks that a master that freezes during the promotion is demoted before it
// is unpaused, so no blocked write is acknowledged and then lost (hazard S13).
func TestOldMasterStalls(t *testing.T) {
	t.Parallel()
	g := newPatientGroup(t)
	g.record(2, time.Millisecond)
	began := g.rec.Now()
	master, _ := g.observe()
	out, err := moveMaster(t.Context(), g.options(func(_ context.Context, l effect.Label, at effect.Point) error {
		switch {
		case l == LabelAsk && at == effect.After:
			g.signal(master.Node, syscall.SIGSTOP)
		case l == LabelDemote || l == LabelUnpause: // most sentinels name the new master
			g.thaw(master.Node)
		}
		return nil
	}))
	if err != nil || out.To.Node == "" {
		t.Errorf("%+v, %v", out, err)
	}
	checkNoLoss(t, g.checkHistory(began), []Outcome{out})
}

// TestOldMasterDies checks that a switchover completes without loss if the paused master exits.
func TestOldMasterDies(t *testing.T) {
	t.Parallel()
	g := newPatientGroup(t)
	g.record(1, time.Millisecond)
	began := g.rec.Now()
	master, _ := g.observe()
	out, err := moveMaster(t.Context(), g.options(func(_ context.Context, l effect.Label, at effect.Point) error {
		if l == LabelAsk && at == effect.After {
			g.servers[master.Node].Stop(syscall.SIGKILL)
		}
		return nil
	}))
	if err != nil || out.To.Node == "" || len(out.Warnings) != 1 {
		t.Errorf("%+v, %v", out, err)
	}
	g.writing(100)
	g.restart(master.Node, out.To)
	checkNoLoss(t, g.checkHistory(began), []Outcome{out})
}

// TestClocks checks that deadlines use both clocks. Only the wall clock advances during a suspend,
// and only the monotonic clock cannot be set back.
func TestClocks(t *testing.T) {
	t.Parallel()
	now := time.Now()
	until := now.Add(2 * time.Second)
	for wall, want := range map[time.Duration]time.Duration{0: 2 * time.Second, 15 * time.Second: -13 * time.Second, -time.Hour: 2 * time.Second} {
		if got := remaining(until, now, now.Round(0).Add(wall)); got != want {
			t.Errorf("%s later on the wall: %s are left, want %s", wall, got, want)
		}
	}
}

// TestHeldOnFirst checks that the pause is extended before the sentinel is queried for its vote. If
// the sentinel froze after the promotion, that query takes a full poll timeout.
func TestHeldOnFirst(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", host+":0")
	errtest.Must(t, err)
	var asked atomic.Bool
	var all sync.WaitGroup
	all.Go(func() {
		for {
			c, err := frozen.Accept()
			if err != nil {
				return
			}
			asked.Store(true)
			defer func() { _ = c.Close() }()
		}
	})
	defer all.Wait()
	defer func() { _ = frozen.Close() }()
	at := fleet.Member{Node: "n1", Addr: fleet.Addr{Host: host, Port: frozen.Addr().(*net.TCPAddr).Port}}
	held := false
	r := newRun(Options{
		Target: switchover.Target{Group: "main", MasterName: "main", DownAfter: switchover.ShortestDownAfter, Servers: []fleet.Member{at}, Sentinels: []fleet.Member{at}},
		Master: at, Ask: at, Progress: t.Logf,
		Effects: effect.New(func(_ context.Context, l effect.Label, _ effect.Point) error {
			held = l == LabelPause && !asked.Load()
			return errors.New("the master is not asked")
		}),
	})
	defer r.group.Close()
	r.until = time.Now()
	r.renewAndAnnounce(t.Context(), switchover.Step{Do: switchover.Wait}, switchover.Facts{Asked: true, Promoted: true, Sentinels: []switchover.Sentinel{{Node: at.Node, Addr: at.Addr}}})
	if !held || !asked.Load() {
		t.Errorf("held on first: %v, and then asked for its vote: %v", held, asked.Load())
	}
}

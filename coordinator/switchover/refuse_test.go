//go:build integration || long

package switchover

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/switchover"
)

// TestFrozenReplica checks that writes are not paused until Sentinel marks a frozen replica down.
// Sentinel chooses by offsets up to ten seconds old, so it could promote that replica.
func TestFrozenReplica(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.record(1, time.Millisecond)
	g.signal("n2", syscall.SIGSTOP)
	began, waited := time.Now(), time.Duration(0)
	out, err := Run(t.Context(), g.options(func(_ context.Context, l effect.Label, at effect.Point) error {
		if l == LabelPause && at == effect.Before && waited == 0 {
			waited = time.Since(began)
		}
		return nil
	}))
	g.thaw("n2")
	if err != nil || out.To.Node == "" || out.To.Node == "n2" || waited < g.target.DownAfter/2 {
		t.Errorf("%+v, %v; writes were first held after %s", out, err, waited)
	}
	g.writing(100)
}

// TestStoppedWhileItWaits checks cancellation before writes are paused.
func TestStoppedWhileItWaits(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	g := newGroup(t)
	g.record(1, time.Millisecond)
	g.signal("n2", syscall.SIGSTOP)
	time.AfterFunc(500*time.Millisecond, cancel)
	out, err := Run(ctx, g.options(g.unasked))
	g.thaw("n2")
	if !errors.Is(err, ErrUnchanged) || !strings.Contains(err.Error(), "told to stop; the replica on n2 does not answer") || out.Held != 0 {
		t.Errorf("%+v, %v", out, err)
	}
	g.goesOn(out)
}

// TestRefused checks the conditions that prevent even the write pause.
func TestRefused(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	short, stranger := g.options(g.unasked), g.options(g.unasked)
	short.Target.DownAfter = switchover.ShortestDownAfter - 1
	stranger.Master.Addr.Port++
	for _, o := range []Options{short, stranger} {
		if out, err := Run(t.Context(), o); !errors.Is(err, ErrUnchanged) || out.Held != 0 {
			t.Errorf("%+v, %v", out, err)
		}
	}
}

// TestHeldUp checks that a run that stalls just before the failover request does not send it. The
// master may have been replaced meanwhile, and its successor's writes are not paused.
func TestHeldUp(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.record(1, time.Millisecond)
	out, err := Run(t.Context(), g.options(func(_ context.Context, l effect.Label, at effect.Point) error {
		if l == LabelPause && at == effect.After { // time spent waiting for the reply counts too
			time.Sleep(askIn + 50*time.Millisecond)
		}
		return nil
	}))
	if !errors.Is(err, ErrUnchanged) || !strings.Contains(err.Error(), "held up right before it asked") || out.To.Node != "" {
		t.Errorf("%+v, %v", out, err)
	}
	g.goesOn(out)
}

// TestToldToEnd checks that a master that gets SIGTERM just before the request is left to its
// agent, which also requests a failover.
func TestToldToEnd(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.record(1, time.Millisecond)
	pauses := 0
	out, err := Run(t.Context(), g.options(func(ctx context.Context, l effect.Label, at effect.Point) error {
		if l != LabelPause || at != effect.After {
			return g.unasked(ctx, l, at)
		}
		if pauses++; pauses == 2 {
			g.signal("n2", syscall.SIGSTOP) // the master's shutdown waits for n2
			g.signal("n1", syscall.SIGTERM)
			time.Sleep(askIn * 3 / 4) // Redis checks for shutdown ten times a second
		}
		return nil
	}))
	g.thaw("n2")
	if !errors.Is(err, ErrUnchanged) || !strings.Contains(err.Error(), "told to end") || out.To.Node != "" {
		t.Errorf("%+v, %v", out, err)
	}
}

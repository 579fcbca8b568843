//go:build integration || long

package switchover

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestFrozenReplica checks that writes are not paused until Sentinel marks a frozen replica down.
// Sentinel chooses by offsets up to ten seconds old, so it could promote that replica.
func TestFrozenReplica(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.record(1, time.Millisecond)
	began, waited := time.Now(), time.Duration(0)
	g.signal("n2", syscall.SIGSTOP)
	out, err := moveMaster(t.Context(), g.options(func(_ context.Context, l effect.Label, at effect.Point) error {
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

// TestUnchanged checks that a switchover that is refused, canceled or delayed before the failover
// request leaves the master writable with all its writes. After a delay, the master may have been
// replaced by one whose writes are not paused.
func TestUnchanged(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.record(1, time.Millisecond)
	delay := func(d time.Duration) effect.Runner {
		return effect.New(func(_ context.Context, l effect.Label, at effect.Point) error {
			if l == LabelPause && at == effect.After { // time spent waiting for the reply counts too
				time.Sleep(d)
			}
			return nil
		})
	}
	for _, c := range []struct {
		name     string
		edit     func(o *Options, cancel func())
		mayPause bool
		reason   string
	}{
		{"down-after is too short", func(o *Options, _ func()) { o.Target.DownAfter = switchover.ShortestDownAfter - 1 }, false, ""},
		{"an unknown master", func(o *Options, _ func()) { o.Master.Addr.Port++ }, false, ""},
		{"canceled at the start", func(_ *Options, cancel func()) { cancel() }, true, ""},
		{"a short delay", func(o *Options, _ func()) { o.Effects = delay(requestDeadline + 50*time.Millisecond) }, true, "stalled just before requesting"},
		{"a delay beyond the pause", func(o *Options, _ func()) { o.Effects = delay(switchover.Pause(downAfter) + 100*time.Millisecond) }, true, ""},
		{"blocked output", func(o *Options, _ func()) {
			o.Progress = func(string, ...any) { time.Sleep(switchover.Pause(downAfter)) }
		}, true, ""},
		{"canceled while waiting for a replica", func(o *Options, cancel func()) {
			g.signal("n2", syscall.SIGSTOP)
			o.Progress = func(string, ...any) { cancel() }
		}, false, "was cancelled; the replica on n2 is not responding"},
	} {
		g.ready()
		ctx, cancel := context.WithCancel(t.Context())
		o := g.options(g.unasked)
		c.edit(&o, cancel)
		out, err := moveMaster(ctx, o)
		cancel()
		if !errors.Is(err, ErrUnchanged) || !strings.Contains(err.Error(), c.reason) || out.To.Node != "" || out.Held != 0 && !c.mayPause {
			t.Fatalf("%s: %+v, %v", c.name, out, err)
		}
		g.writing(100)
	}
	g.thaw("n2")
	if found := g.checkHistory()[0]; found.Lost > 0 || found.Dual > 0 {
		t.Errorf("%+v", found)
	}
	if master := g.whole(); master.Node != "n1" {
		t.Errorf("%s is master, want n1", master.Node)
	}
}

// TestCancelled checks that a master that gets SIGTERM just before the request is left to its
// agent, which also requests a failover.
func TestCancelled(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.record(1, time.Millisecond)
	pauses := 0
	out, err := moveMaster(t.Context(), g.options(func(ctx context.Context, l effect.Label, at effect.Point) error {
		if l != LabelPause || at != effect.After {
			return g.unasked(ctx, l, at)
		}
		if pauses++; pauses == 2 {
			g.signal("n2", syscall.SIGSTOP) // the master's shutdown waits for n2
			master := g.servers["n1"]
			master.Do("CLIENT", "UNPAUSE")
			master.Do("SET", "n2", "lacks this")
			g.signal("n1", syscall.SIGTERM)
			waittest.For(t, waittest.Limit, "the shutdown has begun", func() bool { return master.Info("shutdown_in_milliseconds") != "" })
		}
		return nil
	}))
	g.thaw("n2")
	if !errors.Is(err, ErrUnchanged) || !strings.Contains(err.Error(), "is shutting down") || out.To.Node != "" {
		t.Errorf("%+v, %v", out, err)
	}
}

// unasked is a hook that fails the test if a failover is requested.
func (g *group) unasked(_ context.Context, l effect.Label, at effect.Point) error {
	if l == LabelAsk && at == effect.Before {
		g.t.Error("a sentinel was asked")
	}
	return nil
}

// TestSentinelStallsBeforeTheRequest checks that a request that was never sent is not reported as a possible loss of
// writes, which would halt a rollout.
func TestSentinelStallsBeforeTheRequest(t *testing.T) {
	t.Parallel()
	g := newPatientGroup(t)
	g.record(1, time.Millisecond)
	pid, err := strconv.Atoi(g.sentinels["n1"].Info("process_id"))
	errtest.Must(t, err)
	_, err = moveMaster(t.Context(), g.options(func(_ context.Context, l effect.Label, at effect.Point) error {
		if l == LabelAsk && at == effect.Before {
			return syscall.Kill(pid, syscall.SIGSTOP)
		}
		return nil
	}))
	errtest.Must(t, syscall.Kill(pid, syscall.SIGCONT))
	if !errors.Is(err, ErrUnchanged) {
		t.Errorf("got %v, want %v", err, ErrUnchanged)
	}
	g.writing(100)
	_, f := g.observe()
	for _, s := range f.sentinels {
		if s.Error == "" && (s.Names != g.addr("n1") || fence.FailsOver(s)) {
			t.Errorf("the sentinel on %s names %s (%s)", s.Node, s.Names, s.Flags)
		}
	}
}

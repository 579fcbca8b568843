package preflight

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	newOne fleet.InstanceID = "redis-new-6379"
	oldOne fleet.InstanceID = "redis-old-6380"
)

// gateRig wraps a gate whose check blocks until the test supplies a result.
type gateRig struct {
	gate  *Gate
	ends  chan Document
	woken chan struct{}
	now   time.Time
	// code is the new instance's code in the last pass.
	code fleet.Code
}

func newGateRig(t *testing.T) *gateRig {
	r := &gateRig{ends: make(chan Document), woken: make(chan struct{}, 1), now: time.Unix(1e9, 0)}
	r.gate = &Gate{
		Now: func() time.Time { return r.now }, Wake: func() { r.woken <- struct{}{} },
		Check: func(ctx context.Context, _ fleet.Goal) Document {
			select {
			case d := <-r.ends:
				return d
			case <-ctx.Done():
				return Document{}
			}
		},
	}
	t.Cleanup(r.gate.Close)
	return r
}

// pass runs one loop iteration and returns the instances whose steps were allowed.
func (r *gateRig) pass(ctx context.Context, epoch uint64) (through, reason string, report bool) {
	facts := converge.Facts{Instances: map[fleet.InstanceID]converge.Instance{
		newOne: {}, oldOne: {Memory: converge.Memory{Started: true}},
	}}
	out := converge.Outcome{Reasons: map[fleet.InstanceID]string{}, Codes: map[fleet.InstanceID]fleet.Code{}, Steps: []converge.Step{
		{Kind: converge.Install, Instance: newOne}, {Kind: converge.StartRedis, Instance: oldOne},
	}}
	_, report = r.gate.BlockNew(ctx, fleet.Goal{Epoch: epoch}, facts, &out)
	r.code = out.Codes[newOne]
	for _, s := range out.Steps {
		through += " " + string(s.Instance)
	}
	return strings.TrimSpace(through), out.Reasons[newOne], report
}

// end completes the running check and waits until the loop is woken.
func (r *gateRig) end(errors ...string) {
	d := Document{OK: len(errors) == 0}
	for _, name := range errors {
		d.Checks = append(d.Checks, Result{Name: name, Status: Error, Found: "found", Do: "do"})
	}
	r.ends <- d
	<-r.woken
}

// TestGate checks that preflight errors block only new instances (promise fail-static).
func TestGate(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	r := newGateRig(t)
	t.Cleanup(cancel)
	only, both := string(oldOne), string(newOne)+" "+string(oldOne)
	expect := func(step string, epoch uint64, through, reason string, report bool) {
		t.Helper()
		gotThrough, gotReason, gotAnnouncement := r.pass(ctx, epoch)
		if gotThrough != through || !strings.Contains(gotReason, reason) || gotAnnouncement != report {
			t.Errorf("%s: steps of %q, reason %q, tell %v; want %q, %q, %v", step, gotThrough, gotReason, gotAnnouncement, through, reason, report)
		}
	}
	expect("while it is checked", 1, only, "checks are in progress", false)
	expect("one check at a time", 1, only, "checks are in progress", false)
	r.end("disk", "ports")
	expect("errors", 1, only, "disk: found (do); ports: found (do)", true)
	expect("reported once", 1, only, "disk: found", false)
	r.now = r.now.Add(gateRetry)
	expect("checked again", 1, only, "disk: found", false)
	r.end("disk")
	expect("other errors are reported", 1, only, "disk: found", true)
	r.now = r.now.Add(gateRetry)
	expect("checked a third time", 1, only, "disk: found", false)
	r.end()
	expect("fixed", 1, both, "", false)
	expect("once for each goal", 1, both, "", false)
	expect("a new goal is checked again", 2, only, "checks are in progress", false)
	expect("a newer one before the end", 3, only, "checks are in progress", false)
	r.end()
	expect("a verdict is for its own goal", 3, only, "checks are in progress", false)
	r.end()
	expect("its own verdict", 3, both, "", false)
}

// TestNoGate checks that a nil gate, used without systemd, blocks nothing.
func TestNoGate(t *testing.T) {
	var none *Gate
	out := converge.Outcome{Steps: []converge.Step{{Kind: converge.Install, Instance: newOne}}}
	if _, report := none.BlockNew(t.Context(), fleet.Goal{}, converge.Facts{}, &out); report || len(out.Steps) != 1 {
		t.Errorf("%d steps are left, tell %v", len(out.Steps), report)
	}
	none.Close()
}

func TestOnlyAFailedPreflightHasACode(t *testing.T) {
	r := newGateRig(t)
	if r.pass(t.Context(), 1); r.code != "" {
		t.Errorf("during the check: %q", r.code)
	}
	r.end("disk")
	if r.pass(t.Context(), 1); r.code != fleet.CodePreflightFailed {
		t.Errorf("after the check: %q", r.code)
	}
}

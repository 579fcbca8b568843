package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// injectFault injects the drill's fault and waits for it to take effect.
func (r *drillRun) injectFault(ctx context.Context) error {
	start := r.r.Now()
	var err error
	if r.o.Kind == drill.Failover {
		err = r.failover(ctx, func() { start = r.r.Now() }) // exclude time spent waiting for a coordinator
	} else {
		err = r.runOnNode(ctx)
	}
	if err != nil {
		return err
	}
	done := r.r.Now()
	first := done
	if r.o.Kind.OnNode() {
		if first, err = r.awaitEffect(ctx, start); err != nil {
			return err
		}
	}
	manual := len(r.o.Via) == 0
	if r.o.Kind == drill.Kill || r.o.Kind == drill.Isolate && manual {
		// Exclude the time taken by the remote command or the operator.
		start, done = max(start, first-writePause), first
	}
	r.fault = history.Fault{Number: 1, Kind: string(r.o.Kind), Target: r.f.Master.Node, Start: start, Healed: start, Claims: drill.Claims(r.o.Kind, r.o.Group), Broken: r.broken}
	if c := &r.fault.Claims[0]; r.f.Target.Synchronous { // a drill does not know exactly when a partition ends
		c.Synchronous, c.Fenced = true, history.Unclaimed
	}
	if r.o.Kind == drill.Isolate {
		r.fault.Isolated, r.fault.Made, r.fault.Healed = r.f.Master.Node, done, done+r.o.Cut
	}
	return nil
}

// failover performs a normal switchover, which loses no acknowledged write (hazard S13) and sends
// one request to one sentinel (hazard S18).
func (r *drillRun) failover(ctx context.Context, begins func()) error {
	o := r.o
	o.From, o.Drill, o.starting = r.f.Master.Node, r.session, begins
	out, err := o.Move(ctx, o)
	for _, w := range out.Warnings {
		r.o.Progress("%s", w)
	}
	if err != nil && out.Group != "" && !errors.Is(err, switchover.ErrUnchanged) {
		r.broken = append(r.broken, err.Error()) // the master may have moved, so still evaluate the result
		return nil
	}
	return err
}

// Command returns the command to run as root on the master's node.
func Command(o Options) []string {
	argv := []string{"redfleet", "drill", "act", string(o.Kind), o.Group, "--yes"}
	if o.Shard != 0 {
		argv = append(argv, "--shard", strconv.Itoa(o.Shard))
	}
	if o.Kind == drill.Isolate {
		argv = append(argv, "--for", o.Cut.String())
	}
	return argv
}

// runOnNode runs Command through Via, or prompts the operator to run it. The command contains no
// password.
func (r *drillRun) runOnNode(ctx context.Context) error {
	if r.o.Inject != nil {
		return r.o.Inject(ctx)
	}
	argv := Command(r.o)
	if len(r.o.Via) == 0 {
		r.o.Progress("run this on %s (%s), as root, within %s:\n  %s", r.f.Master.Node, r.f.Master.Addr.Host, r.o.Timeout,
			escape.Shell(argv...))
		return nil
	}
	place := strings.NewReplacer("{node}", r.f.Master.Node, "{address}", r.f.Master.Addr.Host)
	var full []string
	for _, word := range r.o.Via {
		full = append(full, place.Replace(word))
	}
	full = append(full, argv...)
	r.o.Progress("running %s", strings.Join(full, " "))
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	return r.o.Effects.Do(ctx, labelCommand, func(ctx context.Context) error {
		var output bytes.Buffer
		cmd := exec.CommandContext(ctx, full[0], full[1:]...)
		cmd.Stdout, cmd.Stderr = &output, &output
		cmd.WaitDelay = time.Second
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s: %w: %s", full[0], err, strings.TrimSpace(output.String()))
		}
		return nil
	})
}

// awaitEffect waits until a write fails or the master changes, and returns when that happened. An
// isolation run through Via may also end unnoticed.
func (r *drillRun) awaitEffect(ctx context.Context, start time.Duration) (time.Duration, error) {
	limit := r.o.Timeout
	if r.o.Kind == drill.Isolate && len(r.o.Via) > 0 {
		limit = r.o.Cut
	}
	for deadline := time.Now().Add(limit); ; {
		if first, failed := r.r.FailedSince(start); failed {
			return first, nil
		}
		if now, is := r.group.Master(ctx); is && now != r.f.Master.Addr {
			return r.r.Now(), nil
		}
		if time.Now().After(deadline) {
			if r.o.Kind == drill.Isolate && len(r.o.Via) > 0 {
				return start, nil
			}
			return 0, fmt.Errorf("%w (%s): no write failed and the master did not change", ErrNoEffect, limit)
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return 0, err
		}
	}
}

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
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// injectFault injects the drill's fault and waits for it to take effect.
func (c *drillRun) injectFault(ctx context.Context) error {
	start := c.r.Now()
	var err error
	if c.o.Kind == drill.Failover {
		err = c.failover(ctx, func() { start = c.r.Now() }) // exclude time spent waiting for a coordinator
	} else {
		err = c.runOnNode(ctx)
	}
	if err != nil {
		return err
	}
	done := c.r.Now()
	first := done
	if c.o.Kind.OnNode() {
		if first, err = c.awaitEffect(ctx, start); err != nil {
			return err
		}
	}
	byHand := len(c.o.Via) == 0
	if c.o.Kind == drill.Kill || c.o.Kind == drill.Isolate && byHand {
		// Exclude the time taken by the remote command or the operator.
		start, done = max(start, first-writePause), first
	}
	c.fault = history.Fault{Number: 1, Kind: string(c.o.Kind), Target: c.f.Master.Node, Start: start, Healed: start, Claims: drill.Claims(c.o.Kind, c.o.Group), Broken: c.broken}
	if c.o.Kind == drill.Isolate {
		c.fault.Isolated, c.fault.Made, c.fault.Healed = c.f.Master.Node, done, done+c.o.Cut
	}
	return nil
}

// failover performs a normal switchover, which loses no acknowledged write (hazard S13) and sends
// one request to one sentinel (hazard S18).
func (c *drillRun) failover(ctx context.Context, begins func()) error {
	o := c.o
	o.From, o.Drill, o.starting = c.f.Master.Node, c.session, begins
	out, err := o.Move(ctx, o)
	for _, w := range out.Warnings {
		c.o.Tell("%s", w)
	}
	if err != nil && out.Group != "" && !errors.Is(err, switchover.ErrUnchanged) {
		c.broken = append(c.broken, err.Error()) // the master may have moved, so still evaluate the result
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
func (c *drillRun) runOnNode(ctx context.Context) error {
	argv := Command(c.o)
	if len(c.o.Via) == 0 {
		c.o.Tell("run this on %s (%s), as root, within %s:\n  %s", c.f.Master.Node, c.f.Master.Addr.Host, c.o.Timeout, strings.Join(argv, " "))
		return nil
	}
	place := strings.NewReplacer("{node}", c.f.Master.Node, "{address}", c.f.Master.Addr.Host)
	var full []string
	for _, word := range c.o.Via {
		full = append(full, place.Replace(word))
	}
	full = append(full, argv...)
	c.o.Tell("running %s", strings.Join(full, " "))
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	return c.o.Effects.Do(ctx, LabelCommand, func(ctx context.Context) error {
		var said bytes.Buffer
		cmd := exec.CommandContext(ctx, full[0], full[1:]...)
		cmd.Stdout, cmd.Stderr = &said, &said
		cmd.WaitDelay = time.Second
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s: %w: %s", full[0], err, strings.TrimSpace(said.String()))
		}
		return nil
	})
}

// awaitEffect waits until a write fails or the master changes, and returns when that happened. An
// isolation run through Via may also end unnoticed.
func (c *drillRun) awaitEffect(ctx context.Context, start time.Duration) (time.Duration, error) {
	limit := c.o.Timeout
	if c.o.Kind == drill.Isolate && len(c.o.Via) > 0 {
		limit = c.o.Cut
	}
	for deadline := time.Now().Add(limit); ; {
		if first, failed := c.r.FailedSince(start); failed {
			return first, nil
		}
		if now, is := c.group.Master(ctx); is && now != c.f.Master.Addr {
			return c.r.Now(), nil
		}
		if time.Now().After(deadline) {
			if c.o.Kind == drill.Isolate && len(c.o.Via) > 0 {
				return start, nil
			}
			return 0, fmt.Errorf("%w (%s): no write failed and the master did not change", ErrNoEffect, limit)
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return 0, err
		}
	}
}

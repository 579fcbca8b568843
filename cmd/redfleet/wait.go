package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// patience holds --wait and --timeout.
type patience struct {
	wait    bool
	timeout time.Duration
}

// flags adds --wait with help text until, and --timeout with default most.
func (p *patience) flags(cmd *cobra.Command, until string, most time.Duration) {
	cmd.Flags().BoolVar(&p.wait, "wait", false, until)
	cmd.Flags().DurationVar(&p.timeout, "timeout", most, "maximum time to wait with --wait")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if p.timeout <= 0 {
			return usagef("--timeout is %s; it must be a positive duration, such as 2m", p.timeout)
		}
		return nil
	}
}

// Help texts for --wait.
const (
	untilVerified = "wait until all checks pass, and show those still failing"
	untilDone     = "wait for completion and show progress"
)

// nobodyLeads explains a wait that cannot progress.
const nobodyLeads = "no coordinator is leader; start one so that pending work can continue"

var errHolds = errors.New("all checks pass")

// verified watches the fleet, starting from first, until all checks of the groups pass or ctx is
// done, and returns the last result. No groups means all groups. If proxies is set, the proxy and
// daemon binary checks must pass too.
func verified(ctx context.Context, conn *connection, first world, proxies bool, progress io.Writer, groups ...string) (v fleetstatus.Verdict, err error) {
	last := ""
	err = conn.watch(ctx, first, func(w world) error {
		for _, name := range groups { // a group can be removed during the wait
			if err := w.group(name); err != nil {
				return err
			}
		}
		judged := w
		if proxies {
			judged = w.withProxies()
		}
		if v = fleetstatus.New(w.world, fleetstatus.WithBackups(judged.groups), groups...); proxies {
			v = v.WithBinaries(w.world, groups...)
		}
		if v.OK && !aboutToServe(w.world, groups) {
			return errHolds
		}
		now := missing(v, w.groups, groups)
		if w.world.Leader != nil && *w.world.Leader == "" {
			now += nobodyLeads + "\n"
		}
		if now != last {
			last = now
			fmt.Fprint(progress, now)
		}
		return nil
	})
	if errors.Is(err, errHolds) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		err = nil
	}
	return v, err
}

// aboutToServe reports whether the leader has yet to mark a selected group as serving. The checks
// pass slightly earlier, while commands that need a serving group would still refuse it.
func aboutToServe(w fleet.World, only []string) bool {
	if w.Leader == nil || *w.Leader == "" {
		return false
	}
	for name, g := range w.Groups {
		if g.Phase != fleet.PhaseServing && (len(only) == 0 || slices.Contains(only, name)) {
			return true
		}
	}
	return false
}

// missing returns a line for each failed fleet-level check, followed by the reason for each
// unhealthy group.
func missing(v fleetstatus.Verdict, all []fleet.Assessment, only []string) string {
	var b strings.Builder
	for _, c := range v.Failed() {
		switch {
		case c.Group == "":
			fmt.Fprintf(&b, "%s: %s\n", c.Name, c.Seen)
		case c.Name == fleetstatus.CheckProxies, c.Name == fleetstatus.CheckVirtualAddress, c.Name == fleetstatus.CheckBackups: // not covered by the group's reason
			fmt.Fprintf(&b, "%s: %s: %s\n", c.Group, c.Name, c.Seen)
		}
	}
	for _, g := range all {
		failed := slices.ContainsFunc(g.Checks, func(c fleet.Check) bool { return !c.OK })
		if failed && (len(only) == 0 || slices.Contains(only, g.Name)) {
			fmt.Fprintf(&b, "%s: %s: %s\n", g.Name, g.State, g.Reason)
		}
	}
	return b.String()
}

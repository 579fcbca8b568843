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
	"github.com/redfleet/redfleet/internal/verdict"
)

// patience is of a verb that can wait until what it asked for is there.
type patience struct {
	wait    bool
	timeout time.Duration
}

// flags says what --wait waits for, and how long it does where nobody says.
func (p *patience) flags(cmd *cobra.Command, until string, most time.Duration) {
	cmd.Flags().BoolVar(&p.wait, "wait", false, until)
	cmd.Flags().DurationVar(&p.timeout, "timeout", most, "how long --wait waits")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if p.timeout <= 0 {
			return usagef("--timeout is %s; give it a time above 0, as in 2m", p.timeout)
		}
		return nil
	}
}

// untilVerified is what apply and verify wait for, and untilDone the verbs that ask the
// coordinator for something.
const (
	untilVerified = "wait until every check holds, and say what is missing"
	untilDone     = "wait until it is done, and say how far it is"
)

// nobodyLeads is why a wait can be in vain.
const nobodyLeads = "no coordinator leads, and what waits for one goes on when one does: start one"

var errHolds = errors.New("every check holds")

// verified follows the fleet from first on until every check of the groups holds, or ctx
// ends, by its time or by ^C, and gives the last verdict. Without names it is about all groups.
// With proxies, their checks and that of the daemons' binaries count too.
func verified(ctx context.Context, conn *connection, first world, proxies bool, progress io.Writer, groups ...string) (v verdict.Verdict, err error) {
	last := ""
	err = conn.watch(ctx, first, func(w world) error {
		for _, name := range groups { // it can be removed meanwhile
			if err := w.group(name); err != nil {
				return err
			}
		}
		judged := w
		if proxies {
			judged = w.withProxies()
		}
		if v = verdict.New(w.world, verdict.WithBackups(judged.groups), groups...); proxies {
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

// aboutToServe: a coordinator has yet to record that one of the groups, or of all, has formed. The checks hold a moment
// before that, and until then the verbs that need a group which serves refuse it.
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

// missing says of each group that is not as it should be why, a line for each, after the
// checks that belong to no group.
func missing(v verdict.Verdict, all []fleet.Assessment, only []string) string {
	var b strings.Builder
	for _, c := range v.Failed() {
		switch {
		case c.Group == "":
			fmt.Fprintf(&b, "%s: %s\n", c.Name, c.Seen)
		case c.Name == verdict.CheckProxies, c.Name == verdict.CheckVirtualAddress, c.Name == verdict.CheckBackups: // the group's own reason does not tell of them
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

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/change"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newRestart() *cobra.Command {
	a := &application{conn: &connection{}}
	var all bool
	cmd := &cobra.Command{
		Use:   "restart GROUP...",
		Short: "Start the servers of groups anew, one at a time, and lose no write",
		Long: `Has the coordinator carry out a rollout that changes no setting: one replica first, which has to stay well for
--soak, then the others. A master comes last, after a planned failover. Sentinels are not restarted.
A cluster goes node by node: the masters of a node move to their replicas, then its servers restart.

Before each server every check of its group has to hold, but for drift; no save may run, and disk and memory must have
room. Afterwards errors, latency and the disk's speed have to be as before. Where a server does not come back so, the
rollout halts; redfleet operations says why, and resumes it.

Exit codes: 0 asked for, with --wait done · 1 refused, or halted · 2 shown, and not agreed to · 5 somebody applied a
spec just now · 6 not done within --timeout, or Consul cannot be reached.`,
		Example: `  redfleet restart sessions --wait
  redfleet restart --all --soak 10m --max-unavailable 2 --yes
  redfleet restart --all --masters-together 30s --notice 10m`,
		ValidArgsFunction: completeGroups(a.conn),
		RunE: func(cmd *cobra.Command, groups []string) error {
			if all == (len(groups) > 0) {
				return usagef("name the groups, or give --all; usage: %s", cmd.UseLine())
			}
			defer a.close()
			return a.restart(cmd, groups)
		},
	}
	a.conn.flags(cmd)
	a.patience.flags(cmd, untilDone, time.Hour)
	rolloutFlags(cmd, &a.asked.Rollout)
	cmd.Flags().BoolVar(&all, "all", false, "every group of the fleet")
	cmd.Flags().BoolVar(&a.yes, "yes", false, "do not ask")
	return cmd
}

func (a *application) restart(cmd *cobra.Command, groups []string) error {
	if err := checkRollout(a.asked.Rollout); err != nil {
		return err
	}
	if len(groups) == 1 { // a group-scoped role can restart only one group per command
		a.conn.group = groups[0]
	}
	if err := a.open(cmd, ""); err != nil {
		return err
	}
	groups, err := restartable(a.name, a.now, groups, a.asked.Rollout)
	if err != nil {
		return err
	}
	a.asked.Rollout.Again = true
	r := requestsBy(who(cmd.Context()))(fleet.RequestRollout, groups)
	r.Rollout = a.asked.Rollout
	if !a.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "In fleet "+a.name+" "+kinds.All().Words(r)+", and each master is moved first. Do this?") {
		return &exitError{exitPending, errors.New("nothing was changed; --yes agrees without being asked")}
	}
	ctx, made := cmd.Context(), r
	if r, err = a.conn.submit(ctx, a.name, made, fleet.Ask{Request: &made}, func() error { return a.write(ctx, a.stored.Record, made) }); err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "operation %s is made; follow it with: redfleet operations --fleet %s --watch\n", r.ID, a.name)
	if a.patience.wait {
		_, err = awaitRequest(cmd.Context(), a.client, a.name, r, a.patience.timeout, cmd.ErrOrStderr())
	}
	return err
}

// restartable returns the named groups, or all if none is named. It fails if any cannot be
// restarted.
func restartable(name string, w fleet.World, groups []string, how fleet.Rollout) ([]string, error) {
	if w.Spec == nil || len(w.Spec.Spec.Groups) == 0 {
		return nil, fmt.Errorf("fleet %q has no group", name)
	}
	var known, refused []string
	for _, g := range w.Spec.Spec.WithDefaults().Groups {
		if known = append(known, g.Name); len(groups) > 0 && !slices.Contains(groups, g.Name) {
			continue
		}
		why := cmp.Or(change.CannotRestart(w, g), change.CannotSwitchTogether(g, how))
		if w.Groups[g.Name].Phase != fleet.PhaseServing {
			why = "it does not serve yet"
		}
		if why != "" {
			refused = append(refused, fmt.Sprintf("group %q: %s", g.Name, why))
		}
	}
	for _, group := range groups {
		if !slices.Contains(known, group) {
			return nil, usagef("fleet %q has no group %q%s", name, group, didYouMean(group, known))
		}
	}
	if len(refused) > 0 {
		return nil, fmt.Errorf("nothing was changed:\n  %s", strings.Join(refused, "\n  "))
	}
	return slices.DeleteFunc(known, func(group string) bool { return len(groups) > 0 && !slices.Contains(groups, group) }), nil
}

func rolloutFlagNames() []string {
	return []string{"soak", "deadline", "max-unavailable", "max-failures", "skip-gate", "masters-together", "notice"}
}

func rolloutFlags(cmd *cobra.Command, r *fleet.Rollout) {
	f := cmd.Flags()
	f.DurationVar((*time.Duration)(&r.Soak), "soak", 30*time.Second, "how long the first server of a rollout has to stay well before the others follow")
	f.DurationVar((*time.Duration)(&r.Deadline), "deadline", 10*time.Minute, "how long a rollout waits for one server, check or failover before its group has failed")
	f.IntVar(&r.MaxUnavailable, "max-unavailable", 5, "in how many groups at once a rollout has a server down")
	f.IntVar(&r.MaxFailures, "max-failures", 0, "how many groups may fail before a rollout halts; the first server never may")
	skipGateFlag(cmd, &r.SkipGates)
	f.DurationVar((*time.Duration)(&r.MastersTogether), "masters-together", 0, "restart the replicas of all groups first, then switch all masters within one announced `WINDOW`, as 30s")
	f.DurationVar((*time.Duration)(&r.Notice), "notice", time.Minute, "how long before it opens the window of --masters-together is announced")
}

// shortestWindow allows for a few coordinator passes and one retry.
const shortestWindow = 5 * time.Second

func checkRollout(r fleet.Rollout) error {
	switch {
	case r.Soak < 0:
		return usagef("--soak is %s; give it 0 or more, as in 30s", r.Soak)
	case r.Deadline <= 0:
		return usagef("--deadline is %s; give it a time above 0, as in 10m", r.Deadline)
	case r.MaxUnavailable < 1 || r.MaxUnavailable > fleet.MostUnavailable:
		return usagef("--max-unavailable is %d; give it 1 to %d", r.MaxUnavailable, fleet.MostUnavailable)
	case r.MaxFailures < 0:
		return usagef("--max-failures is %d; give it 0 or more", r.MaxFailures)
	case r.MastersTogether != 0 && r.MastersTogether.Std() < shortestWindow:
		return usagef("--masters-together is %s; give it how long the masters may take to switch, %s or more, as in 30s", r.MastersTogether, shortestWindow)
	case r.Notice < 0:
		return usagef("--notice is %s; give it 0 or more, as in 5m", r.Notice)
	}
	return nil
}

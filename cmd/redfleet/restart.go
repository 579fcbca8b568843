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
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newRestart() *cobra.Command {
	a := &application{conn: &connection{}}
	var all bool
	cmd := &cobra.Command{
		Use:   "restart GROUP...",
		Short: "Perform a rolling restart without losing acknowledged writes",
		Long: `The coordinator performs a rolling restart without changing any settings. One replica (the canary) restarts first and
must stay healthy for --soak. The other replicas follow, and the master restarts last, after a switchover. Sentinels are
not restarted. A cluster restarts node by node: a node's masters are switched over, then its servers restart.

Before each restart, all of the group's checks except drift must pass, no save may be in progress, and there must be
enough free disk space and memory. Afterwards, errors, latency and disk speed must return to their previous levels.
Otherwise the rollout halts; use redfleet operations to see the reason and to resume it.

Exit codes: 0 submitted, or completed with --wait · 1 refused or halted · 2 not confirmed · 5 the spec was changed
concurrently · 6 --timeout expired, or cannot reach Consul.`,
		Example: `  redfleet restart sessions --wait
  redfleet restart --all --soak 10m --max-unavailable 2 --yes
  redfleet restart --all --masters-together 30s --notice 10m`,
		ValidArgsFunction: completeGroups(a.conn),
		RunE: func(cmd *cobra.Command, groups []string) error {
			if all == (len(groups) > 0) {
				return usagef("specify either group names or --all; usage: %s", cmd.UseLine())
			}
			defer a.close()
			return a.restart(cmd, groups)
		},
	}
	a.conn.flags(cmd)
	a.patience.flags(cmd, untilDone, time.Hour)
	rolloutFlags(cmd, &a.asked.Rollout)
	cmd.Flags().BoolVar(&all, "all", false, "restart every group in the fleet")
	cmd.Flags().BoolVar(&a.yes, "yes", false, "skip the confirmation prompt")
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
	if !a.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Fleet "+a.name+": "+kinds.All().Words(r)+". Each master is switched over before it restarts. Continue?") {
		return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
	}
	ctx, made := cmd.Context(), r
	if r, err = a.conn.submit(ctx, a.name, made, fleet.Ask{Request: &made}, func() error { return a.write(ctx, a.stored.Record, made) }); err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "operation %s submitted; follow it with: redfleet operations --fleet %s --watch\n", r.ID, a.name)
	if a.patience.wait {
		_, err = awaitRequest(cmd.Context(), a.client, a.name, r, a.patience.timeout, cmd.ErrOrStderr())
	}
	return err
}

// restartable returns the named groups, or all if none is named. It fails if any cannot be
// restarted.
func restartable(name string, w fleet.World, groups []string, how fleet.Rollout) ([]string, error) {
	if w.Spec == nil || len(w.Spec.Spec.Groups) == 0 {
		return nil, fmt.Errorf("fleet %q has no groups", name)
	}
	var known, refused []string
	for _, g := range w.Spec.Spec.WithDefaults().Groups {
		if known = append(known, g.Name); len(groups) > 0 && !slices.Contains(groups, g.Name) {
			continue
		}
		why := cmp.Or(specdiff.CannotRestart(w, g), specdiff.CannotSwitchTogether(g, how))
		if w.Groups[g.Name].Phase != fleet.PhaseServing {
			why = "it is not serving yet"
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
	f.DurationVar((*time.Duration)(&r.Soak), "soak", 30*time.Second, "how long the first server (the canary) must stay healthy before a "+
		"rolling restart continues")
	f.DurationVar((*time.Duration)(&r.Deadline), "deadline", 10*time.Minute, "how long a rollout waits for one server, check or "+
		"switchover before the group counts as failed")
	f.IntVar(&r.MaxUnavailable, "max-unavailable", 5, "maximum number of groups with a server down at the same time during a rollout")
	f.IntVar(&r.MaxFailures, "max-failures", 0, "number of groups that may fail before a rollout halts; a failed canary always halts it")
	skipGateFlag(cmd, &r.SkipGates)
	f.DurationVar((*time.Duration)(&r.MastersTogether), "masters-together", 0, "restart the replicas of all groups first, then switch over "+
		"all masters within one announced `WINDOW`, such as 30s")
	f.DurationVar((*time.Duration)(&r.Notice), "notice", time.Minute, "how far in advance to announce the --masters-together window")
}

// shortestWindow allows for a few coordinator passes and one retry.
const shortestWindow = 5 * time.Second

func checkRollout(r fleet.Rollout) error {
	switch {
	case r.Soak < 0:
		return usagef("--soak is %s; it must be 0 or more, such as 30s", r.Soak)
	case r.Deadline <= 0:
		return usagef("--deadline is %s; it must be a positive duration, such as 10m", r.Deadline)
	case r.MaxUnavailable < 1 || r.MaxUnavailable > fleet.MostUnavailable:
		return usagef("--max-unavailable is %d; it must be between 1 and %d", r.MaxUnavailable, fleet.MostUnavailable)
	case r.MaxFailures < 0:
		return usagef("--max-failures is %d; it must be 0 or more", r.MaxFailures)
	case r.MastersTogether != 0 && r.MastersTogether.Std() < shortestWindow:
		return usagef("--masters-together is %s; the switchover window must be at least %s, such as 30s", r.MastersTogether, shortestWindow)
	case r.Notice < 0:
		return usagef("--notice is %s; it must be 0 or more, such as 5m", r.Notice)
	}
	return nil
}

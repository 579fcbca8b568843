package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

type repairFlags struct {
	conn            connection
	out             output
	promote, forget []string
	giveUp          []int
	keep            int
	timeout         time.Duration
	yes             bool
}

// repairReport is the JSON output of cluster repair.
type repairReport struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Mended and Left list the repaired and the remaining problems.
	Mended []repair.Finding `json:"mended"`
	Left   []repair.Finding `json:"left"`
}

func newClusterRepair() *cobra.Command {
	f := &repairFlags{}
	cmd := &cobra.Command{
		Use:   "repair GROUP",
		Short: "Repair a cluster, and list the options if data could be lost",
		Long: `The coordinator queries every instance of the cluster and makes the repairs that cannot lose data: open slots, unowned
slots, keys on the wrong master, and instances that disagree. It also does this automatically, within seconds.

If a repair could lose data, the command stops and lists each option with what it loses. Run it again with the flag of
the option that you choose. Bringing the failed node back is always preferable.

Exit codes: 0 nothing left to repair · 1 problems remain, or the repair failed · 2 a choice is required or was not
confirmed · 6 not completed within --timeout, no coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet cluster repair shop
  redfleet cluster repair shop --promote n4:6379 --promote n5:6379
  redfleet cluster repair shop --give-up 3 --yes`,
		Args:              args("GROUP"),
		ValidArgsFunction: completeGroups(&f.conn),
		RunE:              func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
	}
	f.conn.flags(cmd)
	f.out.flag(cmd)
	flags := cmd.Flags()
	flags.StringSliceVar(&f.promote, "promote", nil, "promote the replica at `NODE:PORT` without an election; repeatable")
	flags.IntSliceVar(&f.giveUp, "give-up", nil, "abandon a `SHARD` with no remaining copy, and assign its slots, empty, to the others; repeatable")
	flags.IntVar(&f.keep, "keep", 0, "`SHARD` whose values are kept if two masters have the same keys")
	flags.StringSliceVar(&f.forget, "forget", nil, "`ID` or ID prefix of an instance that is not a member of the group; repeatable")
	flags.DurationVar(&f.timeout, "timeout", 5*time.Minute, "how long to wait for the repair")
	flags.BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

func (f *repairFlags) run(cmd *cobra.Command, group string) error {
	if f.timeout < time.Second {
		return usagef("--timeout is %s; use 1s or more, such as 5m", f.timeout)
	}
	defer lostOutput()()
	w, err := f.conn.load(cmd.Context())
	if err == nil {
		err = w.group(group)
	}
	if err != nil {
		return err
	}
	if w.world.Groups[group].Cluster == nil {
		return usagef("group %s is not a cluster, or has not been created yet; see: redfleet status %[1]s", group)
	}
	choice, chosen, err := f.choice(cmd, w.world, group)
	if err != nil {
		return err
	}
	if len(chosen) > 0 && f.out.json() && !f.yes {
		return usagef("cannot prompt for confirmation with -o json; add --yes")
	}
	report := repairReport{Fleet: w.name, Group: group, Mended: []repair.Finding{}, Left: []repair.Finding{}}
	if err = f.mend(cmd, w, &report, fleet.RepairChoice{}); err == nil && len(chosen) > 0 && len(report.Left) > 0 {
		if err = f.agreed(cmd, report, chosen); err == nil {
			err = f.mend(cmd, w, &report, choice)
		}
	}
	if f.out.json() {
		return errors.Join(writeJSON(cmd.OutOrStdout(), report), report.ended(err))
	}
	report.print(cmd.OutOrStdout(), err == nil)
	return report.ended(err)
}

// mend requests one repair and adds its result to report.
func (f *repairFlags) mend(cmd *cobra.Command, w world, report *repairReport, choice fleet.RepairChoice) error {
	r, err := askCoordinator(cmd, &f.conn, w, repair.New(ulid.Make().String(), who(cmd.Context()), time.Now(), report.Group, choice), f.timeout)
	if r.Result == nil {
		return err
	}
	result := repair.ResultOf(r)
	report.Mended, report.Left = append(report.Mended, result.Mended...), append([]repair.Finding{}, result.Left...)
	if result.Error != "" {
		return fmt.Errorf("the repair did not complete and is safe to retry: %s", result.Error)
	}
	return nil
}

// choice parses the flags. chosen lists them in the form that repair findings use.
func (f *repairFlags) choice(cmd *cobra.Command, w fleet.World, group string) (c fleet.RepairChoice, chosen []string, err error) {
	l := w.Groups[group].Cluster
	for _, text := range f.promote {
		seats := slices.DeleteFunc(l.Seats(), func(s fleet.Seat) bool { return s.Name() != text && s.Node != text && s.ID != text })
		if len(seats) != 1 {
			return c, nil, usagef("--promote %s matches %d instances of %s; specify one as NODE:PORT, as shown by redfleet cluster repair %[3]s", text, len(seats), group)
		}
		c.Promote, chosen = append(c.Promote, seats[0].ID), append(chosen, "--promote "+seats[0].Name())
	}
	var strangers []string
	for _, i := range assess.Cluster(w, group).Servers {
		strangers = append(strangers, cluster.Says(i).Strangers...)
	}
	for _, text := range f.forget {
		ids := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(strangers))), func(id string) bool { return text == "" || !strings.HasPrefix(id, text) })
		if len(ids) != 1 {
			return c, nil, usagef("--forget %q matches the IDs of %d non-member instances; specify one, as shown by redfleet cluster repair %s", text, len(ids), group)
		}
		c.Forget, chosen = append(c.Forget, ids[0]), append(chosen, fmt.Sprintf("--forget %.8s", ids[0]))
	}
	shards := map[string][]int{"give-up": f.giveUp, "keep": {f.keep}}
	for _, flag := range []string{"give-up", "keep"} {
		for _, n := range shards[flag] {
			if !cmd.Flags().Changed(flag) {
				continue
			}
			if err := knownShard(l, group, flag, n); err != nil {
				return c, nil, err
			}
			chosen = append(chosen, fmt.Sprintf("--%s %d", flag, n))
		}
	}
	c.GiveUp, c.Keep = f.giveUp, f.keep
	return c, chosen, nil
}

// agreed checks that each choice is currently offered, prints what it loses and prompts for
// confirmation.
func (f *repairFlags) agreed(cmd *cobra.Command, report repairReport, chosen []string) error {
	var lines []string
	for _, flag := range chosen {
		offered := len(lines)
		for _, found := range report.Left {
			for _, way := range found.Ways {
				if way.Flag == flag {
					lines = append(lines, fmt.Sprintf("%s.\n  %s loses %s.", found.What, flag, way.Loses))
				}
			}
		}
		if len(lines) == offered {
			return fmt.Errorf("%s does not apply to any current problem; no option was applied", flag)
		}
	}
	fmt.Fprintln(cmd.ErrOrStderr(), strings.Join(lines, "\n"))
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Continue?") {
		return &exitError{exitPending, errors.New("no option was applied; use --yes to skip the confirmation prompt")}
	}
	return nil
}

func (r repairReport) print(w io.Writer, looked bool) {
	for _, f := range r.Mended {
		fmt.Fprintf(w, "repaired: %s: %s\n", f.What, f.Mend)
	}
	for _, f := range r.Left {
		fmt.Fprintln(w, "not repaired:", f.What)
		for _, way := range f.Ways {
			fmt.Fprintf(w, "  %s\n      loses %s\n", way.Flag, way.Loses)
		}
	}
	if looked && len(r.Left) == 0 {
		fmt.Fprintf(w, "each slot of %s has one owner, none is open, and all reachable instances agree\n", r.Group)
	}
}

// ended returns the error that determines the exit code.
func (r repairReport) ended(err error) error {
	switch {
	case err != nil || len(r.Left) == 0:
		return err
	case slices.ContainsFunc(r.Left, func(f repair.Finding) bool { return len(f.Ways) > 0 }):
		return &exitError{exitPending, fmt.Errorf("every option can lose data, so you must choose: run redfleet cluster repair %s with "+
			"the flags of the options above", r.Group)}
	}
	return fmt.Errorf("cluster %s is not fully repaired; see: redfleet status %[1]s", r.Group)
}

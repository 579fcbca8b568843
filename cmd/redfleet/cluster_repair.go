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
	"github.com/redfleet/redfleet/internal/topology/cluster"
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
	Fleet  string           `json:"fleet"`
	Group  string           `json:"group"`
	Mended []repair.Finding `json:"mended"`
	Left   []repair.Finding `json:"left"`
}

func newClusterRepair() *cobra.Command {
	f := &repairFlags{}
	cmd := &cobra.Command{
		Use:   "repair GROUP",
		Short: "Mend a cluster, and name the choice where data could be lost",
		Long: `Has the coordinator ask every instance of a cluster, and mend what can lose no data: open slots, slots that nobody
owns, keys on the wrong master, and instances that disagree. It does that by itself too, within seconds.

Where data could be lost it stops, and shows each way out with what that loses. Run it again with the flag of one.
A machine that comes back is always the better way.

Exit codes: 0 nothing is left to mend · 1 something is, or it went wrong · 2 it waits for a choice, or one was not
agreed to · 6 not done within --timeout, no coordinator leads, or Consul cannot be reached.`,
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
	flags.StringSliceVar(&f.promote, "promote", nil, "replica, as `NODE:PORT`, that takes over without votes; repeatable")
	flags.IntSliceVar(&f.giveUp, "give-up", nil, "`SHARD` of which no copy is left: its slots go to the others, empty; repeatable")
	flags.IntVar(&f.keep, "keep", 0, "`SHARD` whose values count where two masters have the same keys")
	flags.StringSliceVar(&f.forget, "forget", nil, "`ID` of an instance without a seat, or its beginning; repeatable")
	flags.DurationVar(&f.timeout, "timeout", 5*time.Minute, "how long it may take")
	flags.BoolVar(&f.yes, "yes", false, "do not ask")
	return cmd
}

func (f *repairFlags) run(cmd *cobra.Command, group string) error {
	if f.timeout < time.Second {
		return usagef("--timeout is %s; give it 1s or more, as in 5m", f.timeout)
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
		return usagef("group %s is no cluster, or is not made yet; see: redfleet status %[1]s", group)
	}
	choice, chosen, err := f.choice(cmd, w.world, group)
	if err != nil {
		return err
	}
	if len(chosen) > 0 && f.out.json() && !f.yes {
		return usagef("it asks before it loses anything, which -o json leaves no room for; give --yes too")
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
		return fmt.Errorf("the repair broke off, and can be run again: %s", result.Error)
	}
	return nil
}

// choice parses the flags. chosen lists them in the form that repair findings use.
func (f *repairFlags) choice(cmd *cobra.Command, w fleet.World, group string) (c fleet.RepairChoice, chosen []string, err error) {
	l := w.Groups[group].Cluster
	for _, text := range f.promote {
		seats := slices.DeleteFunc(l.Seats(), func(s fleet.Seat) bool { return s.Name() != text && s.Node != text && s.ID != text })
		if len(seats) != 1 {
			return c, nil, usagef("--promote %s names %d instances of %s; give one as NODE:PORT, as redfleet cluster repair %[3]s shows it", text, len(seats), group)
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
			return c, nil, usagef("--forget %q begins the ids of %d instances without a seat; give one, as redfleet cluster repair %s shows it", text, len(ids), group)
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
			return fmt.Errorf("%s is no way out of what is wrong now; no choice was carried out", flag)
		}
	}
	fmt.Fprintln(cmd.ErrOrStderr(), strings.Join(lines, "\n"))
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Do this?") {
		return &exitError{exitPending, errors.New("no choice was carried out; --yes does it without asking")}
	}
	return nil
}

func (r repairReport) print(w io.Writer, looked bool) {
	for _, f := range r.Mended {
		fmt.Fprintf(w, "mended: %s: %s\n", f.What, f.Mend)
	}
	for _, f := range r.Left {
		fmt.Fprintln(w, "not mended:", f.What)
		for _, way := range f.Ways {
			fmt.Fprintf(w, "  %s\n      loses %s\n", way.Flag, way.Loses)
		}
	}
	if looked && len(r.Left) == 0 {
		fmt.Fprintf(w, "each slot of %s has one owner, none is open, and all instances that answer agree\n", r.Group)
	}
}

// ended returns the error that determines the exit code.
func (r repairReport) ended(err error) error {
	switch {
	case err != nil || len(r.Left) == 0:
		return err
	case slices.ContainsFunc(r.Left, func(f repair.Finding) bool { return len(f.Ways) > 0 }):
		return &exitError{exitPending, fmt.Errorf("each way on can lose data, so the choice is yours: redfleet cluster repair %s with the flags of the ways above", r.Group)}
	}
	return fmt.Errorf("%s is not mended; see: redfleet status %[1]s", r.Group)
}

package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/view"
)

// groupRemoveFlags holds the flags of group remove and group purge.
type groupRemoveFlags struct {
	conn     connection
	out      output
	yes      bool
	patience patience
}

func newGroupRemove() *cobra.Command {
	var f groupRemoveFlags
	cmd := &cobra.Command{
		Use:   "remove GROUP",
		Short: "Stop a group and take it out of the fleet; its data is kept",
		Long: `Stops all that a group runs, its sentinels and replicas first and its master last, takes its entries out of
Consul's catalog and the group out of the spec. It shows first what is stopped, and asks.

Every data folder stays where it is, and is named. A group of the same name that is applied later is made over
that data. To have one begin without, first run redfleet group purge, or give it another name. A generated password
goes with the group: clients of one that is made again need the new one. A cluster keeps its slots and masters,
so it needs the same number of shards, and the nodes that have its data.

The coordinator does all that; this command may end before. A machine that is off hears of it when it is back.

Exit codes: 0 asked for, with --wait done · 1 refused · 2 shown, and not agreed to · 5 somebody changed the spec
just now · 6 Consul cannot be reached, or --timeout is over.`,
		Example: `  redfleet group remove sessions --wait
  redfleet group remove sessions --yes -o json`,
		Args: args("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.out.json() && !f.yes {
				return usagef("it asks before it changes anything, which -o json leaves no room for; give --yes too")
			}
			return f.run(cmd, args[0])
		},
		ValidArgsFunction: completeGroups(&f.conn),
	}
	f.conn.flags(cmd)
	f.out.flag(cmd)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
	f.patience.flags(cmd, untilDone, 15*time.Minute)
	return cmd
}

func (f *groupRemoveFlags) run(cmd *cobra.Command, group string) error {
	e, err := f.conn.edit(cmd, "")
	if err != nil {
		return err
	}
	defer e.client.Close()
	p := removal.RemoveGroup(e.now, group)
	if !f.out.json() {
		if err := view.Removal(cmd.OutOrStdout(), p, style(cmd.OutOrStdout())); err != nil {
			return err
		}
	}
	if len(p.Refused) > 0 {
		return fmt.Errorf("nothing was changed:\n  %s", strings.Join(p.Refused, "\n  "))
	}
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Stop this group and take it out of the fleet?") {
		return &exitError{exitPending, errors.New("nothing was changed")}
	}
	spec := fleet.SpecRecord{Format: fleet.Format, Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: e.name}}}
	if e.now.Spec != nil {
		spec = *e.now.Spec
	}
	r := operation.New(ulid.Make().String(), who(cmd.Context()), time.Now(), fleet.RequestRemove, []string{group})
	if err := e.write(cmd.Context(), removal.WithoutGroup(spec, group), r); err != nil {
		return err
	}
	if !f.out.json() {
		fmt.Fprintf(cmd.OutOrStdout(), "operation %s is made; follow it with: redfleet operations --fleet %s --watch\n"+
			"take the group out of your spec file too: the next apply of it would make the group again\n", r.ID, e.name)
	}
	if f.patience.wait {
		if r, err = awaitRequest(cmd.Context(), e.client, e.name, r, f.patience.timeout, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	return f.tell(cmd.OutOrStdout(), p, r)
}

func (f *groupRemoveFlags) tell(w io.Writer, p removal.Removal, r fleet.Request) error {
	if f.out.json() {
		p.ID, p.Phase, p.Outcome = r.ID, r.Phase, r.Outcome
		return writeJSON(w, p)
	}
	if r.Outcome == "" {
		return nil
	}
	_, err := fmt.Fprintln(w, r.Outcome)
	return err
}

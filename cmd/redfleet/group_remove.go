package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/fleet"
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
		Short: "Stop a group and remove it from the fleet, keeping its data files",
		Long: `Stops all instances of a group, sentinels and replicas first and the master last, and removes the group from the Consul
catalog and the spec. The command shows what it will stop and prompts for confirmation.

The data directories are kept and listed. A later group with the same name reuses that data. To start empty, run
redfleet group purge first, or choose another name. A generated password is deleted with the group, so clients of a
recreated group need the new one. A cluster keeps its slots and masters, so it must be recreated with the same number
of shards and the nodes that have its data.

The coordinator does the work, even if this command exits. An offline node applies the removal when it returns.

Exit codes: 0 submitted (with --wait, completed) · 1 refused · 2 not confirmed · 5 the spec was changed concurrently ·
6 Consul is unreachable, or --timeout expired.`,
		Example: `  redfleet group remove sessions --wait
  redfleet group remove sessions --yes -o json`,
		Args: args("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.out.json() && !f.yes {
				return usagef("cannot prompt for confirmation with -o json; add --yes")
			}
			return f.run(cmd, args[0])
		},
		ValidArgsFunction: completeGroups(&f.conn),
	}
	f.conn.flags(cmd)
	f.out.flag(cmd)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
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
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Stop this group and remove it from the fleet?") {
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
		fmt.Fprintf(cmd.OutOrStdout(), "operation %s submitted; follow it with: redfleet operations --fleet %s --watch\nremove the "+
			"group from your spec file too, or the next apply will recreate it\n", r.ID, e.name)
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

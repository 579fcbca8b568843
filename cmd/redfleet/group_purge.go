package main

import (
	"bufio"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// purged is what `group purge -o json` writes.
type purged struct {
	ID      string             `json:"id"`
	Group   string             `json:"group"`
	Nodes   []string           `json:"nodes"`
	Away    []string           `json:"away"`
	Phase   fleet.RequestPhase `json:"phase"`
	Outcome string             `json:"outcome"`
}

func newGroupPurge() *cobra.Command {
	var f groupRemoveFlags
	cmd := &cobra.Command{
		Use:   "purge GROUP",
		Short: "Delete the data that a group left when it was removed",
		Long: `Has the agents delete the folders of a group that redfleet group remove has taken out of the fleet. This cannot be
taken back. It names the nodes that hold data, and wants the group's name typed once more.

A machine that is off keeps its copy; run this again when it is back.

Exit codes: 0 asked for, with --wait done, or there is nothing to delete · 1 refused · 2 shown, and not agreed to ·
6 Consul cannot be reached, or --timeout is over.`,
		Example: `  redfleet group purge sessions --wait
  redfleet group purge sessions --yes -o json`,
		Args: args("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.out.json() && !f.yes {
				return usagef("it asks before it changes anything, which -o json leaves no room for; give --yes too")
			}
			p, err := f.purge(cmd, args[0])
			if err != nil {
				return err
			}
			if f.out.json() {
				return writeJSON(cmd.OutOrStdout(), p)
			}
			if p.Outcome == "" {
				p.Outcome = "operation " + p.ID + " is made; follow it with: redfleet operations --watch"
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), p.Outcome)
			return err
		},
	}
	f.conn.flags(cmd)
	f.out.flag(cmd)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
	f.patience.flags(cmd, untilDone, 5*time.Minute)
	return cmd
}

func (f *groupRemoveFlags) purge(cmd *cobra.Command, group string) (purged, error) {
	p := purged{Group: group}
	e, err := f.conn.edit(cmd, "")
	if err != nil {
		return p, err
	}
	defer e.client.Close()
	if e.now.Spec == nil {
		return p, fmt.Errorf("Consul has no spec of fleet %q, so nothing says which groups are in use; nothing was changed", e.name)
	}
	if e.now.Has(group) {
		return p, fmt.Errorf("the fleet has a group %q; nothing was changed; first: redfleet group remove %s --wait", group, group)
	}
	if p.Nodes, p.Away = removal.Purges(e.now, group); len(p.Nodes) == 0 {
		p.Phase, p.Outcome = fleet.RequestDone, fmt.Sprintf("no agent that reports has data of a group %q; nothing to delete", group)
		if len(p.Away) > 0 {
			p.Outcome += "; away, with data: " + strings.Join(p.Away, ", ")
		}
		return p, nil
	}
	if !f.yes {
		fmt.Fprintf(cmd.ErrOrStderr(), "The data of group %s on %s is deleted for good. Type the group's name to go on: ", group, strings.Join(p.Nodes, ", "))
		if !typed(bufio.NewReader(cmd.InOrStdin()), group) {
			return p, &exitError{exitPending, errors.New("the group was not named, and nothing was changed; without a terminal give --yes")}
		}
	}
	r := operation.New(ulid.Make().String(), who(cmd.Context()), time.Now(), fleet.RequestPurge, []string{group})
	made, err := records.Encode(r)
	if err == nil {
		_, err = e.client.Txn(cmd.Context(), consul.Create(fleet.KeysOf(e.name).Request(r.ID), made))
	}
	if err == nil && f.patience.wait {
		r, err = awaitRequest(cmd.Context(), e.client, e.name, r, f.patience.timeout, cmd.ErrOrStderr())
	}
	p.ID, p.Phase, p.Outcome = r.ID, r.Phase, r.Outcome
	return p, err
}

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
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// purged is what `group purge -o json` writes.
type purged struct {
	// ID is the operation ID, or empty if there is nothing to delete. Nodes lists the nodes on which data is deleted.
	// Away lists the offline nodes that still have data.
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
		Short: "Delete the data files of a removed group",
		Long: `Deletes the data directories of a group that was removed with redfleet group remove. This cannot be undone. The command
lists the nodes that have data, and prompts you to type the group's name.

An offline node keeps its copy; run the command again when its agent is back.

Exit codes: 0 submitted (with --wait, completed), or nothing to delete · 1 refused · 2 not confirmed ·
6 Consul is unreachable, or --timeout expired.`,
		Example: `  redfleet group purge sessions --wait
  redfleet group purge sessions --yes -o json`,
		Args: args("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.out.json() && !f.yes {
				return usagef("cannot prompt for confirmation with -o json; add --yes")
			}
			p, err := f.purge(cmd, args[0])
			if err != nil {
				return err
			}
			if f.out.json() {
				return writeJSON(cmd.OutOrStdout(), p)
			}
			if p.Outcome == "" {
				p.Outcome = "operation " + p.ID + " submitted; follow it with: redfleet operations --watch"
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), p.Outcome)
			return err
		},
	}
	f.conn.flags(cmd)
	f.out.flag(cmd)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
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
		return p, fmt.Errorf("Consul has no spec of fleet %q, so the groups in use are unknown; nothing was changed", e.name)
	}
	if e.now.Has(group) {
		return p, fmt.Errorf("group %q is still in the fleet; nothing was changed; first run: redfleet group remove %s --wait", group, group)
	}
	if p.Nodes, p.Away = removal.Purges(e.now, group); len(p.Nodes) == 0 {
		p.Phase, p.Outcome = fleet.RequestDone, fmt.Sprintf("no online node has data of group %q; nothing to delete", group)
		if len(p.Away) > 0 {
			p.Outcome += "; offline nodes with data: " + strings.Join(p.Away, ", ")
		}
		return p, nil
	}
	if !f.yes {
		fmt.Fprintf(cmd.ErrOrStderr(), "The data of group %s on %s will be permanently deleted. Type the group's name to continue: ", group, strings.Join(p.Nodes, ", "))
		if !typed(bufio.NewReader(cmd.InOrStdin()), group) {
			return p, &exitError{exitPending, errors.New("the group name was not confirmed; nothing was changed; in a script, use --yes")}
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

package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/uninstalled"
)

func newFleet() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "fleet",
		Short: "Have a fleet's spec kept by group, or free the name of a fleet that was uninstalled",
		Example: `  redfleet fleet migrate shop
  redfleet fleet remove shop`,
	})
	cmd.AddCommand(newFleetMigrate(), newFleetRemove())
	return cmd
}

func newFleetRemove() *cobra.Command {
	var conn connection
	var out output
	var yes bool
	cmd := &cobra.Command{
		Use:   "remove FLEET",
		Short: "Remove from Consul what an uninstalled fleet left there",
		Long: `For a fleet whose machines no longer run redfleet: removes its records from Consul, with its identity and the
sealed passwords of its groups, and its services from this machine's Consul agent. Then its name is free, and
redfleet init, join and apply can set up a new fleet under it. It shows first what it would remove, and asks.

It refuses while an agent or a coordinator of the fleet lives. No file on any machine is touched: data and keys
stay. A machine that kept /var/lib/redfleet and is to join the new fleet has to have that folder moved away.

It needs a token that may write all keys of the fleet, such as a management token.

Exit codes: 0 removed, or nothing was there · 1 refused · 2 shown, and not agreed to · 5 somebody wrote
meanwhile; run it again · 6 Consul cannot be reached.`,
		Example: `  redfleet fleet remove shop
  redfleet fleet remove shop --token-file management.token --yes`,
		Args: args("FLEET"),
		RunE: func(cmd *cobra.Command, args []string) error {
			conn.fleet = args[0]
			return removeFleet(cmd, &conn, out, yes)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	conn.flags(cmd)
	_ = cmd.Flags().MarkHidden("fleet") // passed as the argument
	out.flag(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

func removeFleet(cmd *cobra.Command, conn *connection, out output, yes bool) error {
	ctx, w := cmd.Context(), cmd.OutOrStdout()
	name, client, err := conn.open()
	if err != nil {
		return err
	}
	defer client.Close()
	left, err := uninstalled.Look(ctx, client, name)
	if err != nil {
		return err
	}
	if left.Nothing() {
		return tellLeft(w, out, left, fmt.Sprintf("Consul holds nothing of fleet %s: its name is free\n", name))
	}
	if !out.json() {
		if err := showLeft(w, left); err != nil {
			return err
		}
	}
	if err := left.Refusal(); err != nil {
		return errors.Join(tellLeft(w, out, left, ""), err)
	}
	if !yes && (out.json() || !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Remove this from Consul?")) {
		return errors.Join(tellLeft(w, out, left, ""), &exitError{exitPending, errors.New("nothing was removed; --yes removes without asking")})
	}
	if err := left.Remove(ctx, client); errors.Is(err, consul.ErrConflict) {
		return fmt.Errorf("%w; something of the fleet was written just now, and what had not been removed by then is still there: look whether an agent came back, and run this again", err)
	} else if err != nil {
		return err
	}
	return tellLeft(w, out, left, fmt.Sprintf("removed; a new fleet can be named %s: redfleet init --fleet %s …\n"+
		"On a machine that is to join it and was in the old one, move /var/lib/redfleet away first.\n", name, name))
}

// showLeft prints what would be removed and the consequences.
func showLeft(w io.Writer, l *uninstalled.Left) error {
	var nodes []string
	for _, n := range l.Nodes {
		nodes = append(nodes, n.Node+" at "+n.Address)
	}
	_, err := fmt.Fprintf(w, `of fleet %s Consul holds %s below redfleet/%s/, redfleet/%[3]s.groups/ and redfleet/%[3]s.revisions/:
  groups    %s
  nodes     %s
  services  %s
The sealed passwords of the groups are among them, and with the records nothing but the machines' own files has them.
`, l.Fleet, count(len(l.Keys), "record"), l.Fleet, orNone(l.Groups), orNone(nodes), orNone(l.Services))
	return err
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// tellLeft writes l with -o json, and text otherwise.
func tellLeft(w io.Writer, out output, l *uninstalled.Left, text string) error {
	if out.json() {
		return writeJSON(w, l)
	}
	_, err := io.WriteString(w, text)
	return err
}

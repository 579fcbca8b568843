package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/uninstall"
	"github.com/redfleet/redfleet/internal/dcs/consul"
)

func newFleet() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "fleet",
		Short: "Migrate a fleet's spec storage, or remove an uninstalled fleet from Consul",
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
		Short: "Delete the Consul records of an uninstalled fleet",
		Long: `Cleans up after a fleet whose nodes no longer run redfleet. Deletes its Consul records, including its identity and the
encrypted group passwords, and deregisters its services from the local Consul agent. You can then reuse the name with
redfleet init, join and apply. The command shows what it will delete and prompts for confirmation.

It is refused while any agent or coordinator of the fleet is running. Data and key files on the nodes are not touched.
Before an old node joins the new fleet, move its /var/lib/redfleet directory aside.

You need a token that can write all keys of the fleet, such as a management token.

Exit codes: 0 removed, or nothing to remove · 1 refused · 2 not confirmed · 5 a record was written concurrently;
run it again · 6 Consul is unreachable.`,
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
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

func removeFleet(cmd *cobra.Command, conn *connection, out output, yes bool) error {
	ctx, w := cmd.Context(), cmd.OutOrStdout()
	name, client, err := conn.open()
	if err != nil {
		return err
	}
	defer client.Close()
	left, err := uninstall.Look(ctx, client, name)
	if err != nil {
		return err
	}
	if left.Nothing() {
		return tellLeft(w, out, left, fmt.Sprintf("Consul has no records of fleet %s: its name is free\n", name))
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
		return errors.Join(tellLeft(w, out, left, ""), &exitError{exitPending, errors.New("nothing was removed; use --yes to skip the confirmation prompt")})
	}
	if err := left.Remove(ctx, client); errors.Is(err, consul.ErrConflict) {
		return fmt.Errorf("%w; a record of the fleet was written concurrently, so the removal is incomplete: check whether an agent "+
			"came back online, and run this again", err)
	} else if err != nil {
		return err
	}
	return tellLeft(w, out, left, fmt.Sprintf("removed; a new fleet can be named %s: redfleet init --fleet %s …\nBefore an old node "+
		"joins the new fleet, move its /var/lib/redfleet aside.\n", name, name))
}

// showLeft prints what would be removed and the consequences.
func showLeft(w io.Writer, l *uninstall.Left) error {
	var nodes []string
	for _, n := range l.Nodes {
		nodes = append(nodes, n.Node+" at "+n.Address)
	}
	_, err := fmt.Fprintf(w, `fleet %s has %s in Consul under redfleet/%s/, redfleet/%[3]s.groups/ and redfleet/%[3]s.revisions/:
  groups    %s
  nodes     %s
  services  %s
These include the encrypted group passwords. After the removal, the only copies are in the nodes' local files.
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
func tellLeft(w io.Writer, out output, l *uninstall.Left, text string) error {
	if out.json() {
		return writeJSON(w, l)
	}
	_, err := io.WriteString(w, text)
	return err
}

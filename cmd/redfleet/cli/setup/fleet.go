package setup

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/admin/uninstall"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/text"
)

func newFleet(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "fleet",
		Short: "Migrate a fleet's spec storage, or remove an uninstalled fleet from Consul",
		Example: `  redfleet fleet migrate shop
  redfleet fleet remove shop`,
	}, newFleetMigrate(app), newFleetRemove())
}

func newFleetMigrate(app *cmdutil.App) *cobra.Command {
	cmd := cmdutil.Define(app, spec.FleetMigrate, printMigration, cmdutil.Options{}, &cobra.Command{
		Use:   "migrate FLEET",
		Short: "Store the spec as one record per group, for large fleets",
		Long: `By default, the spec is one Consul record, which holds about 1,000 groups. This command stores one record per group
instead, which supports 10,000 groups. The content of the spec stays the same, and no node is affected. --back converts
the spec to a single record again.

The command shows the change and prompts for confirmation. The migration is atomic, even if it is interrupted.

Exit codes: 0 migrated, or nothing to do · 1 refused · 2 not confirmed · 5 the spec was changed concurrently ·
6 Consul is unreachable.`,
		Example: `  redfleet fleet migrate shop
  redfleet fleet migrate shop --back --yes     # store it as a single record again`,
		ValidArgsFunction: cobra.NoFileCompletions,
	})
	_ = cmd.Flags().MarkHidden("fleet") // passed as the argument
	return cmd
}

func printMigration(t *cmdutil.Terminal, m *spec.Migration) error {
	form, when := "as a single record", "already; nothing to change"
	if m.ByGroup {
		form = "per group"
	}
	if t.Failed {
		when = "as before"
	} else if m.Changed {
		when = "now"
	}
	return t.Printf("the spec of fleet %s is stored %s %s\n", m.Fleet, form, when)
}

func newFleetRemove() *cobra.Command {
	var conn cmdutil.Connection
	var out cmdutil.Format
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
		Args: cmdutil.ExactArgs("FLEET"),
		RunE: func(cmd *cobra.Command, args []string) error {
			conn.Fleet = args[0]
			return removeFleet(cmd, &conn, out, yes)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	conn.AddFlags(cmd)
	_ = cmd.Flags().MarkHidden("fleet") // passed as the argument
	out.AddFlag(cmd)
	cmdutil.YesFlag(cmd, &yes)
	return cmd
}

func removeFleet(cmd *cobra.Command, conn *cmdutil.Connection, out cmdutil.Format, yes bool) error {
	ctx, w := cmd.Context(), cmd.OutOrStdout()
	name, client, err := conn.Open()
	if err != nil {
		return err
	}
	left, err := uninstall.Inspect(ctx, client, name)
	if err != nil {
		return err
	}
	if left.Empty() {
		return out.Printf(cmd, left, "Consul has no records of fleet %s: its name is free\n", name)
	}
	if !out.JSON() {
		if err := previewLeft(w, left); err != nil {
			return err
		}
	}
	if err := left.Refusal(); err != nil {
		return errors.Join(out.Print(cmd, left, nil), err)
	}
	if !yes && (out.JSON() || !cmdutil.Confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Remove this from Consul?")) {
		return errors.Join(out.Print(cmd, left, nil), admin.WithCode(admin.ExitPending, errors.New("nothing was removed; use --yes to skip the confirmation prompt")))
	}
	if err := left.Remove(ctx, client); errors.Is(err, consul.ErrConflict) {
		return fmt.Errorf("%w; a record of the fleet was written concurrently, so the removal is incomplete: check whether an agent "+
			"came back online, and run this again", err)
	} else if err != nil {
		return err
	}
	return out.Printf(cmd, left, "removed; a new fleet can be named %s: redfleet init --fleet %s …\nBefore an old node "+
		"joins the new fleet, move its /var/lib/redfleet aside.\n", name, name)
}

// previewLeft prints what would be removed and the consequences.
func previewLeft(w io.Writer, l *uninstall.Left) error {
	var nodes []string
	for _, n := range l.Nodes {
		nodes = append(nodes, n.Node+" at "+n.Address)
	}
	_, err := fmt.Fprintf(w, `fleet %s has %s in Consul under redfleet/%s/, redfleet/%[3]s.groups/ and redfleet/%[3]s.revisions/:
  groups    %s
  nodes     %s
  services  %s
These include the encrypted group passwords. After the removal, the only copies are in the nodes' local files.
`, l.Fleet, text.Count(len(l.Keys), "record"), l.Fleet, orNone(l.Groups), orNone(nodes), orNone(l.Services))
	return err
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

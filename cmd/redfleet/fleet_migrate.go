package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// migration is the JSON of `fleet migrate`; docs/reference/json.md describes it.
type migration struct {
	Fleet  string `json:"fleet"`
	Groups int    `json:"groups"`
	// ByGroup is true if the spec is now stored by group. Changed is true if this run converted it.
	ByGroup bool `json:"by_group"`
	Changed bool `json:"changed"`
}

type migrateFlags struct {
	conn      connection
	out       output
	back, yes bool
}

func newFleetMigrate() *cobra.Command {
	f := &migrateFlags{}
	cmd := &cobra.Command{
		Use:   "migrate FLEET",
		Short: "Store the spec as one record per group, for large fleets",
		Long: `By default, the spec is one Consul record, which every version can read and which holds about 1,000 groups. This
command stores one record per group instead, which supports 10,000 groups. The content of the spec stays the same, and
no node is affected.

Upgrade all coordinators and command-line binaries first: version 0.1.0 rejects this format, and a 0.1.0 leader does
nothing. Agents of that version keep working. --back converts the spec to a single record again.

The command shows the change and prompts for confirmation. The migration is atomic, even if it is interrupted.

Exit codes: 0 migrated, or nothing to do · 1 refused · 2 not confirmed · 5 the spec was changed concurrently ·
6 Consul is unreachable.`,
		Example: `  redfleet fleet migrate shop
  redfleet fleet migrate shop --back --yes     # before a downgrade to version 0.1.0`,
		Args: args("FLEET"),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.conn.fleet = args[0]
			return f.run(cmd)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	f.conn.flags(cmd)
	_ = cmd.Flags().MarkHidden("fleet") // passed as the argument
	f.out.flag(cmd)
	cmd.Flags().BoolVar(&f.back, "back", false, "convert back to a single record, which version 0.1.0 can read")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

func (f *migrateFlags) run(cmd *cobra.Command) error {
	ctx := cmd.Context()
	e, err := f.conn.edit(cmd, "")
	if err != nil {
		return err
	}
	defer e.client.Close()
	m := migration{Fleet: e.name, Groups: len(e.stored.Record.Spec.Groups), ByGroup: e.stored.ByGroup}
	if m.ByGroup != f.back {
		return f.tell(cmd, m, "already; nothing to change")
	}
	if halt := fleetstatus.Foreign(e.now); e.now.Control == nil && halt != "" {
		return fmt.Errorf("nothing was changed: %s", halt)
	}
	if !f.back {
		if err := leaderKnows(ctx, e.client, e.name); err != nil {
			return err
		}
	}
	if !f.yes && (f.out.json() || !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), f.question(m))) {
		return errors.Join(f.tell(cmd, m, "as before"), &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")})
	}
	rec := e.stored.Record
	rec.Format, rec.Spec.Fleet.Name, e.stored.ByGroup = fleet.Format, e.name, !f.back // even if there is no spec yet
	err = e.write(ctx, rec)
	if errors.Is(err, consul.ErrTooLarge) {
		return fmt.Errorf("a spec with %s is too large for that format; nothing was changed", count(m.Groups, "group"))
	}
	if err != nil {
		return err
	}
	m.ByGroup, m.Changed = e.stored.ByGroup, true
	return f.tell(cmd, m, "now")
}

// leaderKnows returns an error unless the leader can read a per-group spec. Such a leader maintains
// the per-group records, which also shows that its ACL policy is current.
func leaderKnows(ctx context.Context, client *consul.Client, name string) error {
	keys := fleet.KeysOf(name)
	lease, _, err := client.Get(ctx, keys.Lease())
	if err != nil {
		return err
	}
	folders, _, err := client.Get(ctx, keys.Folders())
	switch {
	case err != nil:
		return err
	case lease.Session == "":
		return fmt.Errorf("no coordinator is leader in fleet %q, so support for per-group records cannot be checked; nothing was "+
			"changed; start a coordinator", name)
	case folders.Session != lease.Session:
		return fmt.Errorf("coordinator %s does not maintain the per-group records; nothing was changed. If it runs version 0.1.0, "+
			"upgrade all coordinators. If its ACL policy is from that version, `redfleet init --consul ADDRESS` prints how "+
			"to update the policies. If it has just become leader, try again", lease.Value)
	}
	return nil
}

func (f *migrateFlags) question(m migration) string {
	if f.back {
		return fmt.Sprintf("The spec of fleet %s (%s) will be stored as a single record again.\nContinue?", m.Fleet, count(m.Groups, "group"))
	}
	return fmt.Sprintf("The spec of fleet %s (%s) will be stored per group. Coordinators and command-line binaries of version "+
		"0.1.0,\nincluding any that are not running now, will be unable to read it; --back reverts this.\nContinue?", m.Fleet, count(m.Groups, "group"))
}

func (f *migrateFlags) tell(cmd *cobra.Command, m migration, when string) error {
	if f.out.json() {
		return writeJSON(cmd.OutOrStdout(), m)
	}
	form := "is stored as a single record"
	if m.ByGroup {
		form = "is stored per group"
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "the spec of fleet %s %s %s\n", m.Fleet, form, when)
	return err
}

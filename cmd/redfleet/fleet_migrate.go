package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/verdict"
)

// migration is the JSON of `fleet migrate`; docs/reference/json.md describes it.
type migration struct {
	Fleet  string `json:"fleet"`
	Groups int    `json:"groups"`
	// ByGroup is the spec's current format. Changed is set if this run converted it.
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
		Short: "Have the spec kept by group, which the first release cannot read",
		Long: `A fleet's spec is one record in Consul, which every release reads and which holds some 1,000 groups. This has each
group's part kept as a record of its own, for 10,000 groups. What the spec says stays the same, and nothing happens
on any machine.

Do it once all coordinators and command lines are upgraded: those of the first release refuse such a spec, and a
coordinator of it that leads does nothing. Its agents go on. --back makes one record of the spec again.

It shows first what it would do, and asks. If it is interrupted, nothing has changed or all has.

Exit codes: 0 done, or nothing to do · 1 refused · 2 shown, and not agreed to · 5 somebody applied a spec just now ·
6 Consul cannot be reached.`,
		Example: `  redfleet fleet migrate shop
  redfleet fleet migrate shop --back --yes     # before the first release is installed again`,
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
	cmd.Flags().BoolVar(&f.back, "back", false, "make one record of it again, which the first release reads")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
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
	if halt := verdict.Foreign(e.now); e.now.Control == nil && halt != "" {
		return fmt.Errorf("nothing was changed: %s", halt)
	}
	if !f.back {
		if err := leaderKnows(ctx, e.client, e.name); err != nil {
			return err
		}
	}
	if !f.yes && (f.out.json() || !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), f.question(m))) {
		return errors.Join(f.tell(cmd, m, "as before"), &exitError{exitPending, errors.New("nothing was changed; --yes does it without asking")})
	}
	rec := e.stored.Record
	rec.Format, rec.Spec.Fleet.Name, e.stored.ByGroup = fleet.Format, e.name, !f.back // even if there is no spec yet
	err = e.write(ctx, rec)
	if errors.Is(err, consul.ErrTooLarge) {
		return fmt.Errorf("a spec of %s is too large for that; nothing was changed", count(m.Groups, "group"))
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
		return fmt.Errorf("no coordinator of fleet %q leads, so it is not known whether they can read a spec by group; nothing was changed: start one", name)
	case folders.Session != lease.Session:
		return fmt.Errorf("the coordinator %s does not keep the groups' folders; nothing was changed. Either it is of the first release: upgrade all "+
			"coordinators. Or its policy is: `redfleet init --consul ADDRESS` prints how to renew the policies. Or it leads since a moment only", lease.Value)
	}
	return nil
}

func (f *migrateFlags) question(m migration) string {
	if f.back {
		return fmt.Sprintf("The spec of fleet %s, with %s, becomes one record again.\nDo this?", m.Fleet, count(m.Groups, "group"))
	}
	return fmt.Sprintf("The spec of fleet %s, with %s, is kept by group from now on. Coordinators and command lines of the first\n"+
		"release cannot read it then, also those that do not run now; --back undoes it.\nDo this?", m.Fleet, count(m.Groups, "group"))
}

func (f *migrateFlags) tell(cmd *cobra.Command, m migration, when string) error {
	if f.out.json() {
		return writeJSON(cmd.OutOrStdout(), m)
	}
	form := "is one record"
	if m.ByGroup {
		form = "is kept by group"
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "the spec of fleet %s %s %s\n", m.Fleet, form, when)
	return err
}

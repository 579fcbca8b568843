package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func newSpecShow() *cobra.Command {
	var conn connection
	var out output
	cmd := &cobra.Command{
		Use:   "show [REVISION]",
		Short: "Print the current spec or an earlier revision, in the format for redfleet apply",
		Long: `Prints the current spec, including all defaults. Applying the output changes nothing. Passwords from files stay
encrypted in Consul and the spec shows only the file names, so apply needs those files with the same passwords.
A group-scoped token shows only its own groups.`,
		Example: `  redfleet spec show > spec.toml
  redfleet spec show 12
  redfleet spec show -o json | jq -r '.groups[].nodes[]'`,
		Args: usage(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			spec, err := specAt(cmd, &conn, args)
			if err != nil {
				return err
			}
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), spec)
			}
			text, err := specfile.SpecText(spec)
			if err != nil {
				return err
			}
			_, err = cmd.OutOrStdout().Write(text)
			return err
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	return cmd
}

// specAt returns the revision named in args, or the current spec.
func specAt(cmd *cobra.Command, conn *connection, args []string) (fleet.Spec, error) {
	if len(args) == 0 {
		conn.anyGroup = cmd.Name() == "show"
		w, err := conn.load(cmd.Context())
		if err != nil {
			return fleet.Spec{}, err
		}
		return specOf(w.name, w.world)
	}
	list, err := readRevisions(cmd, conn)
	if err != nil {
		return fleet.Spec{}, err
	}
	r, err := revision(list, args[0])
	return r.Spec, err
}

func specOf(name string, w fleet.World) (fleet.Spec, error) {
	if w.Spec != nil {
		return w.Spec.Spec, nil
	}
	if halt := fleetstatus.Foreign(w); halt != "" {
		return fleet.Spec{}, errors.New(halt)
	}
	return fleet.Spec{}, fmt.Errorf("fleet %q has no spec in Consul; create one with: redfleet apply FILE", name)
}

func readRevisions(cmd *cobra.Command, conn *connection) ([]revisions.Revision, error) {
	e, err := conn.edit(cmd, "")
	if err != nil {
		return nil, err
	}
	defer e.client.Close()
	return e.revisions(cmd.Context())
}

func (e *editor) revisions(ctx context.Context) ([]revisions.Revision, error) {
	spec, err := specOf(e.name, e.now)
	if err != nil {
		return nil, err
	}
	list, err := revisions.List(ctx, e.client, spec)
	if err == nil && len(list) == 0 {
		err = fmt.Errorf("fleet %q has no groups and no earlier spec revisions", e.name)
	}
	return list, err
}

// revision returns the numbered revision, or the previous one if number is empty.
func revision(list []revisions.Revision, number string) (revisions.Revision, error) {
	i := len(list) - 2
	if number != "" {
		n, _ := strconv.Atoi(number)
		i = slices.IndexFunc(list, func(r revisions.Revision) bool { return r.Number == n })
	}
	switch {
	case i < 0 && number == "":
		return revisions.Revision{}, errors.New("the history has no revision before the current spec")
	case i < 0:
		return revisions.Revision{}, usagef("there is no revision %q; %d to %d are available, see: redfleet spec history", number, list[0].Number, list[len(list)-1].Number)
	case !list[i].Readable():
		return list[i], fmt.Errorf("revision %d %s", list[i].Number, list[i].Summary)
	}
	return list[i], nil
}

func newSpecHistory() *cobra.Command {
	var conn connection
	var out output
	cmd := &cobra.Command{
		Use:   "history",
		Short: "List the revisions of the spec: who changed what, and when",
		Long: fmt.Sprintf(`Every command that changes the spec creates a revision, and the last %d are kept. The last line is the current spec.
A revision without an author or time was written by a client that records no history, such as version 0.1.0.`, revisions.Kept),
		Example: `  redfleet spec history
  redfleet spec history -o json | jq '.revisions[-1].revision'`,
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := readRevisions(cmd, &conn)
			if err != nil {
				return err
			}
			w := cmd.OutOrStdout()
			if out.json() {
				return writeJSON(w, historyDocument{Fleet: list[len(list)-1].Spec.Fleet.Name, Revisions: list})
			}
			return view.Revisions(w, list, time.Local, style(w))
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	return cmd
}

// historyDocument is what `redfleet spec history -o json` writes.
type historyDocument struct {
	Fleet     string               `json:"fleet"`
	Revisions []revisions.Revision `json:"revisions"`
}

// difference is what `redfleet spec diff -o json` writes.
type difference struct {
	From  int             `json:"from"`
	To    int             `json:"to"`
	Lines []specdiff.Line `json:"lines"`
}

func newSpecDiff() *cobra.Command {
	var conn connection
	var out output
	cmd := &cobra.Command{
		Use:   "diff [FROM [TO]]",
		Short: "Show the differences between two spec revisions",
		Long: `Compares two revisions key by key, as written. TO defaults to the current revision, and FROM to the previous one.
To preview the changes in a file, use redfleet plan.`,
		Example: `  redfleet spec diff        # the last change
  redfleet spec diff 12     # all changes since revision 12
  redfleet spec diff 12 13`,
		Args: usage(cobra.MaximumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := readRevisions(cmd, &conn)
			if err != nil {
				return err
			}
			numbers := []string{"", strconv.Itoa(list[len(list)-1].Number)}
			copy(numbers, args)
			from, errFrom := revision(list, numbers[0])
			to, errTo := revision(list, numbers[1])
			if err := cmp.Or(errFrom, errTo); err != nil {
				return err
			}
			w, d := cmd.OutOrStdout(), difference{From: from.Number, To: to.Number, Lines: specdiff.DiffSpecs(from.Spec, to.Spec)}
			if out.json() {
				return writeJSON(w, d)
			}
			fmt.Fprintf(w, "from revision %d to %d\n", d.From, d.To)
			return view.Diff(w, d.Lines, style(w))
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	return cmd
}

func newSpecRevert() *cobra.Command {
	a := &application{conn: &connection{}, unseen: true}
	cmd := &cobra.Command{
		Use:   "revert [REVISION]",
		Short: "Roll back to an earlier spec revision",
		Long: `Prompts for confirmation, then applies a revision (by default the previous one) as redfleet apply would. The rollback
creates a new revision. It supersedes a running or halted rollout, and restarts only the servers that the rollout
has already reached.

The restrictions of apply also apply here: you cannot remove a serving group or all its sentinels. A group removed
since that revision is recreated over its existing data, with a new password unless the password comes from a file.

Exit codes: the same as for redfleet apply.`,
		Example: `  redfleet spec revert --wait
  redfleet spec revert 12 --yes`,
		Args: usage(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			defer a.close()
			if err := a.open(cmd, ""); err != nil {
				return err
			}
			list, err := a.revisions(cmd.Context())
			if err != nil {
				return err
			}
			r, err := revision(list, strings.Join(args, ""))
			if err != nil {
				return err
			}
			text, err := specfile.SpecText(r.Spec)
			if err != nil {
				return err
			}
			a.verb += " " + strconv.Itoa(r.Number)
			return a.run(cmd, fmt.Sprintf("revision %d", r.Number), text)
		},
	}
	a.planFlags(cmd)
	a.applyFlags(cmd)
	return cmd
}

// Package spec defines the commands that validate, apply and roll back specs, and that remove groups.
//
// It is not a supported Go API.
package spec

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{newSpec(app), newPlan(app), newApply(app), newGroup(app)}
}

func newSpec(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "spec",
		Short: "Validate a spec file, and view or roll back spec revisions",
		Example: `  redfleet spec check spec.toml
  redfleet spec show > spec.toml
  redfleet spec history`,
	}, newCheck(app), newShow(app), newHistory(app), newDiff(app), newRevert(app))
}

func newCheck(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).SpecCheck, printCheck, cmdutil.Options{Offline: true}, &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a spec file offline, without changing anything",
		Long: `Validates a spec on this host, without Consul: keys, types, names, ports, sentinels and quorum, and password files.
If these are valid and the engine is installed, the engine itself validates every directive and value. Ideally, use the
engine version that the nodes run. The output shows which engine was used and what could not be checked.

Exit codes: 0 the spec is valid (there may be warnings) · 1 the spec is invalid.`,
		Example: `  redfleet spec check spec.toml
  redfleet spec check spec.toml --redis-server /opt/redis/bin/redis-server`,
		ValidArgsFunction: cmdutil.CompleteSpecFile,
	})
}

func printCheck(t *cmdutil.Terminal, r *admin.SpecCheck) error {
	var engines string
	if !r.Valid {
		return nil
	} else if len(r.Engines) > 0 {
		engines = "; directives validated by " + strings.Join(r.Engines, " and ")
	}
	return t.Printf("%s is valid: fleet %s, %s%s\n", r.File, r.Fleet, health.Count(r.Groups, "group"), engines)
}

func newShow(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).SpecShow, printSpec, cmdutil.Options{}, &cobra.Command{
		Use:   "show [REVISION]",
		Short: "Print the current spec or an earlier revision, in the format for redfleet apply",
		Long: `Prints the current spec, including all defaults. Applying the output changes nothing. Passwords from files stay
encrypted in Consul and the spec shows only the file names, so apply needs those files with the same passwords.
A group-scoped token shows only its own groups.`,
		Example: `  redfleet spec show > spec.toml
  redfleet spec show 12
  redfleet spec show -o json | jq -r '.groups[].nodes[]'`,
	})
}

func printSpec(t *cmdutil.Terminal, spec *fleet.Spec) error {
	text, err := specfile.SpecText(*spec)
	if err != nil {
		return err
	}
	return t.Printf("%s", text)
}

func newHistory(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).SpecHistory, printHistory, cmdutil.Options{}, &cobra.Command{
		Use:   "history",
		Short: "List the revisions of the spec: who changed what, and when",
		Long: fmt.Sprintf(`Every command that changes the spec creates a revision, and the last %d are kept. The last line is the current spec.
A revision without an author or time was written by a client that records no history, such as version 0.1.0.`, revisions.Kept),
		Example: `  redfleet spec history
  redfleet spec history -o json | jq '.revisions[-1].revision'`,
	})
}

func printHistory(t *cmdutil.Terminal, h *admin.SpecHistory) error {
	return view.Revisions(t.Out, h.Revisions, time.Local, t.Style())
}

func newDiff(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).SpecDiff, printDiff, cmdutil.Options{}, &cobra.Command{
		Use:   "diff [FROM [TO]]",
		Short: "Show the differences between two spec revisions",
		Long: `Compares two revisions key by key, as written. TO defaults to the current revision, and FROM to the previous one.
To preview the changes in a file, use redfleet plan.`,
		Example: `  redfleet spec diff        # the last change
  redfleet spec diff 12     # all changes since revision 12
  redfleet spec diff 12 13`,
	})
}

func printDiff(t *cmdutil.Terminal, d *admin.SpecDiff) error {
	return errors.Join(t.Printf("from revision %d to %d\n", d.From, d.To), view.Diff(t.Out, d.Lines, t.Style()))
}

func newRevert(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).SpecRevert, printApplied, cmdutil.Options{Key: true, TextInAPI: true}, &cobra.Command{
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
	})
}

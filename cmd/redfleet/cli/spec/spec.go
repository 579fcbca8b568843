// Package spec defines the commands that validate, apply and roll back specs, and that remove groups.
package spec

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/security"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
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
	return cmdutil.Define(app, spec.Check, printCheck, cmdutil.Options{Offline: true}, &cobra.Command{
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

func printCheck(t *cmdutil.Terminal, r *spec.SpecCheck) error {
	var engines string
	if !r.Valid {
		return nil
	} else if len(r.Engines) > 0 {
		engines = "; directives validated by " + strings.Join(r.Engines, " and ")
	}
	return t.Printf("%s is valid: fleet %s, %s%s\n", r.File, r.Fleet, text.Count(r.Groups, "group"), engines)
}

func newShow(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, spec.Show, printSpec, cmdutil.Options{}, &cobra.Command{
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
	return cmdutil.Define(app, spec.History, printHistory, cmdutil.Options{}, &cobra.Command{
		Use:   "history",
		Short: "List the revisions of the spec: who changed what, and when",
		Long: fmt.Sprintf(`Every command that changes the spec creates a revision, and the last %d are kept. The last line is the current spec.
A revision without an author or time was written without a history entry, for example by redfleet recover.
Values that may contain a secret, such as the arguments of modules, are hidden.`, revisions.MaxRevisions),
		Example: `  redfleet spec history
  redfleet spec history -o json | jq '.revisions[-1].revision'`,
	})
}

func printHistory(t *cmdutil.Terminal, h *spec.SpecHistory) error {
	return view.Revisions(t.Out, h.Revisions, time.Local, t.Style())
}

func newDiff(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, spec.Diff, printDiff, cmdutil.Options{}, &cobra.Command{
		Use:   "diff [FROM [TO]]",
		Short: "Show the differences between two spec revisions",
		Long: `Compares two revisions key by key, as written. TO defaults to the current revision, and FROM to the previous one.
To preview the changes in a file, use redfleet plan.`,
		Example: `  redfleet spec diff        # the last change
  redfleet spec diff 12     # all changes since revision 12
  redfleet spec diff 12 13`,
	})
}

func printDiff(t *cmdutil.Terminal, d *spec.SpecDiff) error {
	return errors.Join(t.Printf("from revision %d to %d\n", d.From, d.To), view.Diff(t.Out, d.Lines, t.Style()))
}

func newRevert(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, spec.Revert, printApplied, cmdutil.Options{Key: true, TextInAPI: true}, &cobra.Command{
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

func newPlan(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, spec.Plan, cmdutil.Table(view.Changes), cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "plan FILE",
		Short: "Preview the changes that applying a spec would make (dry run)",
		Long: `Compares a spec with the running fleet, and prints each difference with its effect on clients:

  live        no serving process is stopped
  restart     rolling restart, one server at a time
  failover    switchover of the master to another node
  moves data  keys may be evicted, a new replica syncs, slots migrate, or a group is created over existing data
  refused     the change is not possible, and no part of the spec is applied

--out saves the plan and the state it is based on, in the format of -o json. "redfleet apply PLAN" applies exactly that
plan, or refuses and reports what has changed since. Plans contain no passwords; apply reads the password files.

Exit codes: 0 the spec can be applied, or there are no changes · 1 refused · 6 cannot reach Consul. With
--detailed-exitcode, 2 means that the plan contains changes.`,
		Example: `  redfleet plan spec.toml
  redfleet plan spec.toml --out friday.plan && redfleet apply friday.plan
  redfleet plan spec.toml --detailed-exitcode -o json`,
		ValidArgsFunction: cmdutil.CompleteSpecFile,
	})
}

func newApply(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, spec.Apply, printApplied, cmdutil.Options{Key: true, TextInAPI: true}, &cobra.Command{
		Use:   "apply FILE|PLAN",
		Short: "Apply a spec or a saved plan to a fleet",
		Long: `Validates a spec like "redfleet spec check", shows the plan and writes the spec to Consul. The coordinator then carries
out the changes. Passwords from files are encrypted with the fleet key before they leave this host.

Directives and durability are changed online on all servers of a serving group, if the engine supports it; an offline
server is updated when it returns. Otherwise, a rolling restart updates one server at a time, and the master last,
after a switchover. Restarts need confirmation, as do changes that can evict keys, such as a smaller maxmemory.

Replicas, sentinels and their settings also change online, and a group with topology replication can gain sentinels.
New replicas sync before old ones are removed, a departing master is switched over first, and no files are deleted.
Changing a cluster's shards, replicas, instances or nodes scales it like "redfleet cluster scale". Scaling and changes
to the members or the service need confirmation.

Changing tls moves a serving group from plaintext to TLS, or back, in stages, after confirmation. Before the port
becomes TLS-only, the operation lists the plaintext clients and waits for them to disconnect.

ACL users are applied to every server and sentinel, or to none if any node's engine rejects a rule. The change waits
for offline nodes unless you name them with --without. Removing a user needs confirmation.

A plan saved by "redfleet plan --out" is applied as shown, without these prompts. It is refused if the fleet has
changed since it was saved.

A group that has never served is recreated from the new spec, or removed if the spec omits it. If it has data, you must
type its name or pass it with --remake; the data is kept and reused if a group with that name is created again. To
remove a group that has served, use redfleet group remove.

A group admin applies a spec with only that group, as printed by redfleet spec show for that token, and can change
only the durability and the directives that have no effect outside the group.

If the election of the first master cannot decide, select the node with --initial-master.

Exit codes: 0 applied or nothing to change (with --wait, also verified) · 1 refused · 2 not confirmed · 3 applied, but
not verified within --timeout, a rollout halted, or the wait failed · 5 the spec was changed concurrently or since the
plan was saved · 6 Consul is unreachable.`,
		Example: `  redfleet apply spec.toml
  redfleet apply spec.toml --wait                       # until every group is verified
  redfleet apply spec.toml --initial-master sessions=n2
  redfleet apply spec.toml --yes                        # a smaller maxmemory, from a script
  redfleet apply spec.toml --soak 10m                   # observe the canary of a rolling restart for 10 minutes
  redfleet apply friday.plan
  redfleet apply spec.toml --remake sessions            # recreate a group that has data but never served`,
		ValidArgsFunction: cobra.FixedCompletions([]cobra.Completion{"toml", "plan", "json"}, cobra.ShellCompDirectiveFilterFileExt),
	})
}

func printApplied(t *cmdutil.Terminal, r *spec.ApplyResult) error {
	switch {
	case r.Verified:
		return t.Printf("fleet %s is verified: %s\n", r.Fleet, strings.Join(r.Groups, ", "))
	case r.Changed && !t.Failed:
		return t.Printf("applied; follow it with: redfleet status --fleet %s --watch\n", r.Fleet)
	}
	return nil
}

func newGroup(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "group",
		Short: "Print a group's ACL policy, reopen or remove a group, or purge its data",
		Example: `  redfleet group policy sessions
  redfleet group remove sessions`,
	}, security.GroupPolicy(), newGroupReopen(app), newGroupRemove(app), newGroupPurge(app))
}

func newGroupReopen(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *data.ReopenResult) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, data.GroupReopen, render, cmdutil.Options{}, &cobra.Command{
		Use:   "reopen GROUP",
		Short: "Make a group accept writes again after its cutover to another group",
		Long: `Undoes redfleet import --cut-over between two groups of this fleet. The group has the data that it had at the cutover:
writes made to the target since then are not copied back. The command prompts for confirmation.

If the cutover moved the proxies, they first take the group's addresses back, and the group stays closed until all of
them have. The target keeps its data and its own addresses.

Exit codes: 0 reopened · 1 the group is not closed · 2 not confirmed · 6 Consul or the leader is unreachable, or a proxy
or server has not confirmed yet; the coordinator continues.`,
		Example:           `  redfleet group reopen sessions`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newGroupRemove(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *removal.Removal) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, spec.GroupRemove, render, cmdutil.Options{}, &cobra.Command{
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
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newGroupPurge(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *spec.PurgeResult) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, spec.GroupPurge, render, cmdutil.Options{}, &cobra.Command{
		Use:   "purge GROUP",
		Short: "Delete the data files of a removed group",
		Long: `Deletes the data directories of a group that was removed with redfleet group remove. This cannot be undone. The command
lists the nodes that have data, and prompts you to type the group's name.

An offline node keeps its copy; run the command again when its agent is back.

Exit codes: 0 submitted (with --wait, completed), or nothing to delete · 1 refused · 2 not confirmed ·
6 Consul is unreachable, or --timeout expired.`,
		Example: `  redfleet group purge sessions --wait
  redfleet group purge sessions --yes -o json`,
	})
}

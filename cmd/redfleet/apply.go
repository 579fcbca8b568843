package main

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newApply() *cobra.Command {
	a := &application{conn: &connection{}}
	cmd := &cobra.Command{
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
		Args: args("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			defer a.close()
			text, err := readFile(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("cannot read the file: %w", err)
			}
			if specdiff.IsSaved(text) {
				return a.runSaved(cmd, args[0], text)
			}
			return a.run(cmd, args[0], text)
		},
		ValidArgsFunction: cobra.FixedCompletions([]cobra.Completion{"toml", "plan", "json"}, cobra.ShellCompDirectiveFilterFileExt),
	}
	a.planFlags(cmd)
	a.applyFlags(cmd)
	return cmd
}

// application holds the state of apply, or of a command that plans the same way.
type application struct {
	conn *connection
	// asked holds the flags that are stored in a saved plan.
	asked  specdiff.Asked
	remake []string
	yes    bool
	// unseen is set if the spec is not from the operator's own file.
	unseen   bool
	patience patience
	where    speccheck.Options
	in       *bufio.Reader
	// out receives results and ask receives prompts.
	out, ask io.Writer

	// editor is set once the fleet is read; failed is the read error.
	*editor
	failed error
}

// applyFlags adds the flags that matter only when writing.
func (a *application) applyFlags(cmd *cobra.Command) {
	a.patience.flags(cmd, untilVerified, 5*time.Minute)
	cmd.Flags().BoolVar(&a.yes, "yes", false, "skip the confirmation prompt for changes that can evict keys, restart servers or change members")
	cmd.Flags().StringArrayVar(&a.remake, "remake", nil, "recreate or remove a `GROUP` that has never served, even though it has data")
}

func (a *application) close() {
	if a.editor != nil {
		a.client.Close()
	}
}

// run applies the text of a spec.
func (a *application) run(cmd *cobra.Command, source string, text []byte) error {
	p, err := a.plan(cmd, source, text)
	if err != nil {
		return err
	}
	return a.carryOut(cmd, p)
}

// runSaved recomputes a saved plan and applies it if the result is unchanged.
func (a *application) runSaved(cmd *cobra.Command, source string, text []byte) error {
	saved, err := specdiff.ReadSaved(source, text)
	if err != nil {
		return err
	}
	for _, name := range append(rolloutFlagNames(), "initial-master", "settings", "end-clear-clients", "without") {
		if cmd.Flags().Changed(name) {
			return usagef("--%s is part of the plan %s; pass it to redfleet plan instead", name, source)
		}
	}
	a.asked, a.yes = saved.Asked, true
	p, err := a.plan(cmd, "the spec in "+source, []byte(saved.Asked.Spec))
	if err != nil {
		return err
	}
	if moved := saved.Moved(a.now, p.saved.Lines); len(moved) > 0 {
		return &exitError{exitLocked, fmt.Errorf("fleet %s has changed since %s was saved; nothing was changed; run redfleet plan again:\n  %s", a.name, source, strings.Join(moved, "\n  "))}
	}
	return a.carryOut(cmd, p)
}

// carryOut prints a plan, prompts for confirmation and writes the spec with check-and-set.
func (a *application) carryOut(cmd *cobra.Command, p planned) error {
	ctx := cmd.Context()
	a.in, a.out, a.ask = bufio.NewReader(cmd.InOrStdin()), cmd.OutOrStdout(), cmd.ErrOrStderr()
	if len(p.Refused) > 0 {
		return fmt.Errorf("nothing was changed:\n  %s", strings.Join(p.Refused, "\n  "))
	}
	if !p.saved.Changes {
		if _, err := fmt.Fprintf(a.out, "fleet %s already has this spec; nothing to change\n", a.name); err != nil {
			return err
		}
		return a.await(ctx, p.record.Spec, underWay(a.now)...)
	}
	if err := view.Plan(a.out, a.name, p.Plan, p.initial, style(a.out)); err != nil {
		return err
	}
	if err := view.Placement(a.out, p.saved.Placement, style(a.out)); err != nil {
		return err
	}
	if a.now.Spec == nil {
		fmt.Fprint(a.ask, a.conn.second(a.name))
	}
	if err := a.named(p.Plan); err != nil {
		return err
	}
	if err := a.agreed(p.Plan); err != nil {
		return err
	}
	notePlan(ctx, p.saved)
	asked := admin.Requests(p.Plan, a.asked, requestsBy(who(ctx)))
	if err := a.writeOrAsk(ctx, p.record, asked); err != nil {
		return err
	}
	if !a.patience.wait {
		_, err := fmt.Fprintf(a.out, "applied; follow it with: redfleet status --fleet %s --watch\n", a.name)
		return err
	}
	return a.await(ctx, p.record.Spec, asked...)
}

// underWay returns the unfinished operations that reapplying the same spec waits for.
func underWay(w fleet.World) []fleet.Request {
	return slices.DeleteFunc(operation.Open(w), func(r fleet.Request) bool {
		return r.Kind != fleet.RequestRollout && r.Kind != fleet.RequestReshape && r.Kind != fleet.RequestScale && r.Kind != fleet.RequestTLS
	})
}

// requestsBy creates operations in the name of an operator.
func requestsBy(by string) admin.NewRequest {
	return func(kind fleet.RequestKind, groups []string) fleet.Request {
		return operation.New(ulid.Make().String(), by, time.Now(), kind, groups)
	}
}

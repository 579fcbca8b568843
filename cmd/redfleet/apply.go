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
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/change"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/speccheck"
	"github.com/redfleet/redfleet/internal/view"
)

func newApply() *cobra.Command {
	a := &application{conn: &connection{}}
	cmd := &cobra.Command{
		Use:   "apply FILE|PLAN",
		Short: "Give a fleet its spec",
		Long: `Checks a spec as "redfleet spec check" does, shows what it would make, and writes it to Consul; the
coordinator does the rest. A password that comes from a file is sealed with the fleet's key before it leaves
this machine.

Directives and the durability of a group that serves are changed on all its servers while they run, where the engine
can do that; a server that is away gets them when it is back. Else a rollout restarts one server at a time, the master
last and after a planned failover. It asks first for that, and where keys can go, as with a smaller maxmemory.

Its replicas, its sentinels and their settings change while it serves too, and a group of topology replication can get
sentinels. Who comes is in step before anybody goes, a master that leaves is moved first, and every file is kept. It asks
first where members or the service change. A cluster with other shards, replicas, instances or nodes is scaled as by
"redfleet cluster scale", and it asks first too.

With another tls a group that serves goes from clear to TLS, or back, one stage at a time; it asks first. Before its
port speaks TLS alone it waits until no client is connected in clear, and names those that are.

Its users come to each server and sentinel, or to none where the engine of a node refuses a rule. A node that is away is
waited for, unless --without names it. It asks first where a user goes.

A plan that "redfleet plan --out" has saved is applied as it was shown, without these questions. It is refused where
the fleet has moved on since.

A group that never served is made anew as the spec says now, or taken down where the spec leaves it out. Data that
it holds all the same is kept, and counts when a group of that name is made again; then its name has to be typed, or
given with --remake. A group that served is removed by name: redfleet group remove.

The admin of one group applies a spec that has this group alone, as redfleet spec show prints it for that token. Only
its durability and those directives can change that reach nothing beyond it.

Where an election stopped because it could not decide, --initial-master names the node to begin with.

Exit codes: 0 written, or nothing to change, with --wait verified too · 1 refused · 2 it asked, and nobody agreed ·
3 written, and not verified within --timeout, a rollout halted, or the waiting failed · 5 somebody else applied a spec
just now, or since the plan · 6 Consul cannot be reached.`,
		Example: `  redfleet apply spec.toml
  redfleet apply spec.toml --wait                       # until every group is verified
  redfleet apply spec.toml --initial-master sessions=n2
  redfleet apply spec.toml --yes                        # a smaller maxmemory, from a script
  redfleet apply spec.toml --soak 10m                   # the first server of a rollout stays alone for so long
  redfleet apply friday.plan
  redfleet apply spec.toml --remake sessions            # it never served, and holds data all the same`,
		Args: args("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			defer a.close()
			text, err := readFile(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("read the file: %w", err)
			}
			if change.IsSaved(text) {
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
	asked  change.Asked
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
	cmd.Flags().BoolVar(&a.yes, "yes", false, "do not ask where a change can cost keys, restarts servers, or changes members")
	cmd.Flags().StringArrayVar(&a.remake, "remake", nil, "`GROUP` that never served and is made anew, or taken down, although it holds data")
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
	saved, err := change.ReadSaved(source, text)
	if err != nil {
		return err
	}
	for _, name := range append(rolloutFlagNames(), "initial-master", "settings", "end-clear-clients", "without") {
		if cmd.Flags().Changed(name) {
			return usagef("--%s is part of the plan %s; give it to redfleet plan", name, source)
		}
	}
	a.asked, a.yes = saved.Asked, true
	p, err := a.plan(cmd, "the spec in "+source, []byte(saved.Asked.Spec))
	if err != nil {
		return err
	}
	if moved := saved.Moved(a.now, p.saved.Lines); len(moved) > 0 {
		return &exitError{exitLocked, fmt.Errorf("fleet %s has moved on since %s was made; nothing was changed, plan again:\n  %s", a.name, source, strings.Join(moved, "\n  "))}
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
		if _, err := fmt.Fprintf(a.out, "fleet %s has this spec already; nothing to change\n", a.name); err != nil {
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

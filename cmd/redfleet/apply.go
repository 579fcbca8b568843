package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation"
	planned "github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/change"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/speccheck"
	"github.com/redfleet/redfleet/internal/textfile"
	"github.com/redfleet/redfleet/internal/verdict"
	"github.com/redfleet/redfleet/internal/view"
)

func newApply() *cobra.Command {
	var conn connection
	var where speccheck.Options
	var a application
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Give a fleet its spec",
		Long: `Checks a spec as "redfleet spec check" does, shows what it would make, and writes it to Consul; the
coordinator does the rest. A password that comes from a file is sealed with the fleet's key before it leaves
this machine.

Directives of a group that serves are changed on all its servers while they run, where the engine can do that; a
server that is away gets them when it is back. Where keys can go, as with a smaller maxmemory, it asks first. What
needs a restart is refused.

A group that never served is made anew as the spec says now, or taken down where the spec leaves it out. Data that
it holds all the same is kept, and counts when a group of that name is made again; then its name has to be typed, or
given with --remake. A group that served is removed by name: redfleet group remove.

Where an election stopped because it could not decide, --initial-master names the node to begin with.

Exit codes: 0 written, or nothing to change, with --wait verified too · 1 refused · 2 it asked, and nobody agreed ·
3 written, and not verified within --timeout, or the waiting failed · 5 somebody else applied a spec just now ·
6 Consul cannot be reached.`,
		Example: `  redfleet apply spec.toml
  redfleet apply spec.toml --wait                       # until every group is verified
  redfleet apply spec.toml --initial-master sessions=n2
  redfleet apply spec.toml --yes                        # a smaller maxmemory, from a script
  redfleet apply spec.toml --remake sessions            # it never served, and holds data all the same`,
		Args: args("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := speccheck.File(cmd.Context(), args[0], where)
			if err != nil {
				return err
			}
			a.conn = &conn
			defer a.close()
			if r.Spec.Fleet.Name != "" && (!r.OK() || len(r.Asked) > 0) {
				a.beside(cmd.Context(), &r)
			}
			printProblems(cmd.ErrOrStderr(), args[0], r)
			if !r.OK() {
				return fmt.Errorf("%s cannot be used: %s; nothing was changed", args[0], count(len(r.Errors), "error"))
			}
			if conn.fleet != "" && conn.fleet != r.Spec.Fleet.Name {
				return usagef("--fleet is %q, but %s is the spec of fleet %q", conn.fleet, args[0], r.Spec.Fleet.Name)
			}
			a.where = where
			a.in, a.out, a.ask = bufio.NewReader(cmd.InOrStdin()), cmd.OutOrStdout(), cmd.ErrOrStderr()
			return a.run(cmd.Context(), r.Spec)
		},
		ValidArgsFunction: completeSpecFile,
	}
	conn.flags(cmd)
	conn.keyFlag(cmd)
	a.patience.flags(cmd, untilVerified, 5*time.Minute)
	engineFlags(cmd, &where)
	cmd.Flags().StringArrayVar(&a.initial, "initial-master", nil, "`[GROUP=]NODE` that a new group begins with, where data does not decide")
	cmd.Flags().StringArrayVar(&a.settings, "settings", nil, "`GROUP` whose servers get its settings once more: what was changed by hand is taken back")
	cmd.Flags().BoolVar(&a.yes, "yes", false, "do not ask where a changed setting can cost keys")
	cmd.Flags().StringArrayVar(&a.remake, "remake", nil, "`GROUP` that never served and is made anew, or taken down, although it holds data")
	return cmd
}

// application is one run of apply.
type application struct {
	conn    *connection
	initial []string
	remake  []string
	// settings are groups whose settings are brought to their servers in any case.
	settings []string
	yes      bool
	patience patience
	where    speccheck.Options
	in       *bufio.Reader
	// out takes what was done, ask the questions.
	out, ask io.Writer

	// client, now and stored are there once read was called.
	client *consul.Client
	now    fleet.World
	stored records.StoredSpec
	// failed is why the fleet could not be read.
	failed error
}

// read reads the fleet once, for all that is judged by it and for the write that goes with
// it: a token can come from a pipe, which gives it once.
func (a *application) read(ctx context.Context, name string) error {
	if a.client != nil {
		return nil
	}
	client, err := a.conn.client()
	if err != nil {
		return err
	}
	if a.now, a.stored, err = a.conn.readPatiently(ctx, client, name); err != nil {
		client.Close()
		return err
	}
	a.client = client
	return nil
}

func (a *application) close() {
	if a.client != nil {
		a.client.Close()
	}
}

// beside holds what was found against the fleet as it is, where Consul can tell it: what a
// group runs with already is no error, and its machines may have another engine.
func (a *application) beside(ctx context.Context, r *speccheck.Result) {
	if a.failed = a.read(ctx, r.Spec.Fleet.Name); a.failed == nil {
		r.Beside(a.now)
	}
}

// run reads what is there, plans, and writes the record by CAS with what was read.
func (a *application) run(ctx context.Context, next fleet.Spec) error {
	name, w := next.Fleet.Name, a.out
	if a.failed == nil {
		a.failed = a.read(ctx, name)
	}
	if a.failed != nil {
		return a.failed
	}
	now := a.now
	if err := a.known(next, now); err != nil {
		return err
	}
	if halt := verdict.Foreign(now); now.Control == nil && halt != "" {
		return fmt.Errorf("nothing was changed: %s", halt)
	}
	if err := a.passwordsInUse(ctx, next, now); err != nil {
		return err
	}
	next = change.InUse(next, now)
	initial, err := change.InitialMasters(a.initial, next, now)
	if err != nil {
		return &exitError{exitUsage, err}
	}
	plan := change.Compare(next, now, planned.Made(now), a.settings...)
	engines := a.where.Engines()
	plan.JudgeSettings(ctx, now, engines.Judge, engines.Usual)
	key := func() (secret.Key, error) { return a.conn.sealingKey(name, now) }
	if err := plan.ComparePasswords(now, key); err != nil {
		return err
	}
	if len(plan.Refused) > 0 {
		return fmt.Errorf("nothing was changed:\n  %s", strings.Join(plan.Refused, "\n  "))
	}
	rec, changed, err := change.Record(now.Spec, next, plan, initial, key)
	if err != nil {
		return err
	}
	if !changed {
		if _, err := fmt.Fprintf(w, "fleet %s has this spec already; nothing to change\n", name); err != nil {
			return err
		}
		return a.await(ctx, next)
	}
	if err := view.Plan(w, name, plan, initial, style(w)); err != nil {
		return err
	}
	if now.Spec == nil {
		fmt.Fprint(a.ask, a.conn.second(name))
	}
	if err := a.named(plan); err != nil {
		return err
	}
	if err := a.agreed(plan); err != nil {
		return err
	}
	asked := requestsOf(plan)
	if err := a.write(ctx, name, rec, asked); err != nil {
		return err
	}
	if !a.patience.wait {
		_, err = fmt.Fprintf(w, "applied; follow it with: redfleet status --fleet %s --watch\n", name)
		return err
	}
	return a.await(ctx, next, asked...)
}

// passwordsInUse adds to what the spec in Consul knows the sealed passwords of groups that made
// their own, where they are now to come from a file: it has to hold the same one.
func (a *application) passwordsInUse(ctx context.Context, next fleet.Spec, now fleet.World) error {
	for _, g := range next.Groups {
		if g.Password.File == "" || now.Spec == nil || now.Spec.Passwords[g.Name] != "" || now.Groups[g.Name].Phase != fleet.PhaseServing {
			continue
		}
		at := fleet.KeysOf(next.Fleet.Name).Secret(g.Name)
		entry, found, err := a.client.Get(ctx, at)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		rec, err := records.Decode[fleet.Secret](at, entry.Value)
		if err != nil {
			return err
		}
		if now.Spec.Passwords == nil {
			now.Spec.Passwords = map[string]string{}
		}
		now.Spec.Passwords[g.Name] = rec.Sealed
	}
	return nil
}

// await waits, where that was asked for, until the requests are done and all groups of the
// spec are verified. Whatever goes wrong by now, the spec is applied: a code that says
// "refused" or "Consul is out" would have a script believe that it is not.
func (a *application) await(ctx context.Context, spec fleet.Spec, asked ...fleet.Request) error {
	if !a.patience.wait {
		return nil
	}
	var groups []string
	for _, g := range spec.Groups {
		groups = append(groups, g.Name)
	}
	a.conn.fleet = spec.Fleet.Name
	if err := a.verified(ctx, asked, groups); err != nil {
		return &exitError{exitCheckFailed, fmt.Errorf("the spec is applied, and not verified: %w", err)}
	}
	_, err := fmt.Fprintf(a.out, "fleet %s is verified: %s\n", spec.Fleet.Name, strings.Join(groups, ", "))
	return err
}

// verified has one --timeout for the requests and the groups together.
func (a *application) verified(ctx context.Context, asked []fleet.Request, groups []string) error {
	bounded, cancel := context.WithTimeout(ctx, a.patience.timeout)
	defer cancel()
	for _, r := range asked {
		if _, err := awaitRequest(bounded, a.client, a.conn.fleet, r, a.patience.timeout, a.ask); err != nil {
			return err
		}
	}
	now, err := a.conn.load(ctx) // once in any case: with no time left it still says what is missing
	if err != nil {
		return err
	}
	v, err := verified(bounded, a.conn, now, a.ask, groups...)
	switch {
	case err != nil || v.OK:
		return err
	case ctx.Err() != nil:
		return errors.New("it is not waited for any longer, and goes on; redfleet verify says which checks fail")
	}
	return fmt.Errorf("checks fail after %s; redfleet verify says which", a.patience.timeout)
}

// known refuses the name of a group that a flag gives and nobody has: what it asks for would
// be left out without a word.
func (a *application) known(next fleet.Spec, now fleet.World) error {
	var names []string
	for _, g := range next.Groups {
		names = append(names, g.Name)
	}
	for _, name := range a.settings {
		if !slices.Contains(names, name) {
			return usagef("--settings %s: the spec has no group %q%s", name, name, didYouMean(name, names))
		}
		if rec, recorded := now.Groups[name]; recorded && rec.Phase != fleet.PhaseServing {
			return fmt.Errorf("--settings %s: the group does not serve yet, and its servers get what the spec says; nothing was changed", name)
		}
	}
	if now.Spec != nil {
		for _, g := range now.Spec.Spec.Groups {
			names = append(names, g.Name)
		}
	}
	for _, name := range a.remake {
		if !slices.Contains(names, name) {
			return usagef("--remake %s: there is no group %q%s", name, name, didYouMean(name, names))
		}
	}
	return nil
}

// named wants the name of each group that never served and holds data all the same.
func (a *application) named(p change.Plan) error {
	for _, group := range slices.Sorted(maps.Keys(p.Data)) {
		if slices.Contains(a.remake, group) {
			continue
		}
		fmt.Fprintf(a.ask, "Group %s never served, and %s holds data of it. Its servers are stopped; the data is kept, and counts when a group of\n"+
			"that name is made again. Type the group's name to go on: ", group, strings.Join(p.Data[group], ", "))
		var line string
		err := textfile.Waiting(func() error {
			line, _ = a.in.ReadString('\n')
			return nil
		})
		if err != nil || strings.TrimSpace(line) != group {
			return &exitError{exitPending, fmt.Errorf("group %s was not named, and nothing was changed; without a terminal give --remake %s", group, group)}
		}
	}
	return nil
}

// agreed asks where the change of a setting can cost keys.
func (a *application) agreed(p change.Plan) error {
	risky := false
	for _, s := range p.Set {
		if s.Evicts != "" {
			risky = true
			fmt.Fprintf(a.ask, "Group %s: %s.\n", s.Group.Name, s.Evicts)
		}
	}
	if !risky || a.yes || confirmed(a.in, a.ask, "Change it?") {
		return nil
	}
	return &exitError{exitPending, errors.New("nothing was changed; --yes agrees without being asked")}
}

// requestsOf are the requests that go with a plan: what the coordinator has to take down
// before it makes the groups that are in the spec.
func requestsOf(p change.Plan) []fleet.Request {
	anew, set := slices.Clone(p.Drop), []string(nil)
	for _, g := range p.Remake {
		anew = append(anew, g.Name)
	}
	for _, s := range p.Set {
		set = append(set, s.Group.Name)
	}
	var out []fleet.Request
	for groups := range slices.Chunk(anew, perRequest) {
		out = append(out, operation.New(ulid.Make().String(), who(), time.Now(), fleet.RequestRemake, groups))
	}
	for groups := range slices.Chunk(set, perRequest) {
		out = append(out, operation.New(ulid.Make().String(), who(), time.Now(), fleet.RequestSettings, groups))
	}
	return out
}

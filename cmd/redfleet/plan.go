package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

func newPlan() *cobra.Command {
	a := &application{conn: &connection{}}
	var out output
	var file string
	var detailed bool
	cmd := &cobra.Command{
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
		Args: args("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			defer a.close()
			if err := notTheSpec(file, args[0]); err != nil {
				return err
			}
			text, err := readFile(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("cannot read the file: %w", err)
			}
			if specdiff.IsSaved(text) {
				return fmt.Errorf("%s is JSON and looks like a saved plan; pass a TOML spec, or run the plan with redfleet apply", args[0])
			}
			p, err := a.plan(cmd, args[0], text)
			if err != nil {
				return err
			}
			if err := showPlan(cmd, p, out, file); err != nil || !detailed || !p.saved.Changes {
				return err
			}
			return &exitError{code: exitPending}
		},
		ValidArgsFunction: completeSpecFile,
	}
	a.planFlags(cmd)
	out.flag(cmd)
	cmd.Flags().StringVar(&file, "out", "", "save the plan to `FILE`, for redfleet apply")
	cmd.Flags().BoolVar(&detailed, "detailed-exitcode", false, "exit with code 2 if the plan contains changes")
	return cmd
}

// notTheSpec prevents --out from overwriting the spec file.
func notTheSpec(out, spec string) error {
	a, errOut := os.Stat(textfile.Path(out))
	b, errSpec := os.Stat(textfile.Path(spec))
	if errors.Join(errOut, errSpec) == nil && os.SameFile(a, b) {
		return usagef("--out %s is the spec itself; choose another file", out)
	}
	return nil
}

func showPlan(cmd *cobra.Command, p planned, out output, file string) (err error) {
	if w := cmd.OutOrStdout(); out.json() {
		err = writeJSON(w, p.saved)
	} else {
		err = view.Changes(w, p.saved, style(w))
	}
	switch {
	case err != nil:
		return err
	case len(p.Refused) > 0:
		return fmt.Errorf("the spec cannot be applied: %s", count(len(p.Refused), "refusal"))
	case file == "":
		return nil
	}
	var b bytes.Buffer
	if err := writeJSON(&b, p.saved); err != nil {
		return err
	}
	if b.Len() > textfile.MaxSize {
		return fmt.Errorf("the plan was not saved: it has %d bytes, and redfleet apply reads at most %d; apply the spec itself", b.Len(), textfile.MaxSize)
	}
	if err := os.WriteFile(textfile.Path(file), b.Bytes(), 0o600); err != nil {
		return fmt.Errorf("saving the plan: %w", err)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "plan saved; apply it with: redfleet apply %s\n", file)
	return nil
}

// planFlags adds the connection, engine and planning flags.
func (a *application) planFlags(cmd *cobra.Command) {
	a.conn.flags(cmd)
	a.conn.keyFlag(cmd)
	engineFlags(cmd, &a.where)
	rolloutFlags(cmd, &a.asked.Rollout)
	cmd.Flags().StringArrayVar(&a.asked.InitialMaster, "initial-master", nil, "`[GROUP=]NODE` to use as the first master of a new group, "+
		"unless existing data determines it")
	cmd.Flags().BoolVar(&a.asked.EndClearClients, "end-clear-clients", false, `switch to tls = "on" even if plaintext clients are connected, which locks them out`)
	cmd.Flags().StringArrayVar(&a.asked.Settings, "settings", nil, "reapply the settings of `GROUP` to its servers, reverting manual changes")
	cmd.Flags().StringSliceVar(&a.asked.Without, "without", nil, "offline `NODE` to skip when changing users; it is updated when it "+
		"reconnects to Consul")
}

// planned is the result of planning a spec.
type planned struct {
	specdiff.Plan
	initial map[string]string
	// record is what apply would write. It is zero if anything is refused.
	record fleet.SpecRecord
	saved  specdiff.Saved
}

// open reads the fleet once, for both validation and the write, because a token from a pipe can be
// read only once.
func (a *application) open(cmd *cobra.Command, name string) error {
	if a.editor == nil && a.failed == nil {
		a.editor, a.failed = a.conn.edit(cmd, name)
	}
	return a.failed
}

// checked parses and validates a spec. Problems are rechecked against the live fleet if Consul is
// reachable: settings already in use are not errors, and the nodes may have a different engine.
func (a *application) checked(cmd *cobra.Command, source string, text []byte) (fleet.Spec, error) {
	if err := a.ownBeforeEngine(cmd, source, text); err != nil {
		return fleet.Spec{}, err
	}
	r, err := speccheck.Text(cmd.Context(), source, text, a.where)
	if err != nil {
		return r.Spec, err
	}
	name := r.Spec.Fleet.Name
	if len(r.Spec.Groups) == 1 {
		a.conn.group = r.Spec.Groups[0].Name
	}
	if name != "" && (!r.OK() || len(r.Asked) > 0) && a.open(cmd, name) == nil {
		r.Beside(a.now)
	}
	if a.conn.filed { // a group admin's spec cannot change the password, so the file is optional
		r.Errors = slices.DeleteFunc(r.Errors, func(p fleet.Problem) bool { return strings.HasSuffix(p.Path, "password.file") })
	}
	if r.Stopped && r.OK() { // checking stopped at errors that were then dismissed
		a.where.Exhaustive = true
		return a.checked(cmd, source, text)
	}
	printProblems(cmd.ErrOrStderr(), source, r)
	if !r.OK() {
		return r.Spec, fmt.Errorf("%s cannot be used: %s; nothing was changed", source, count(len(r.Errors), "error"))
	}
	if s := calledBy(cmd.Context()); s != nil && s.Fleet != name {
		return r.Spec, usagef("this coordinator belongs to fleet %q, but %s is the spec of fleet %q", s.Fleet, source, name)
	}
	if a.conn.fleet != "" && a.conn.fleet != name {
		return r.Spec, usagef("--fleet is %q, but %s is the spec of fleet %q", a.conn.fleet, source, name)
	}
	return r.Spec, a.open(cmd, name)
}

// plan compares the spec in text with the fleet.
func (a *application) plan(cmd *cobra.Command, source string, text []byte) (p planned, err error) {
	if err := checkRollout(a.asked.Rollout); err != nil {
		return p, err
	}
	a.where.Files = filesOf(cmd.Context())
	next, err := a.checked(cmd, source, text)
	if err != nil {
		return p, err
	}
	ctx, now := cmd.Context(), a.now
	next, choices, err := placed(next, now)
	if err != nil {
		return p, err
	}
	if err := a.known(next, now); err != nil {
		return p, err
	}
	if halt := fleetstatus.Foreign(now); now.Control == nil && halt != "" {
		return p, fmt.Errorf("nothing was changed: %s", halt)
	}
	if a.conn.filed {
		if err := ownSettings(specdiff.InUse(next, now, specfile.NamingSentinels(text)).Groups[0], now); err != nil {
			return p, err
		}
	} else if err := a.passwordsInUse(ctx, next, now); err != nil {
		return p, err
	}
	next = specdiff.InUse(next, now, specfile.NamingSentinels(text))
	if p.initial, err = specdiff.InitialMasters(a.asked.InitialMaster, next, now); err != nil {
		return p, &exitError{exitUsage, err}
	}
	for _, text := range now.ProxyWarnings(next) {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", text)
	}
	if err := ctx.Err(); err != nil {
		return p, err
	}
	engines := a.where.Engines()
	key := func() (secret.Key, error) { return a.conn.sealingKey(a.name, now) }
	if p.Plan, err = (admin.Planner{Judge: engines.Judge, Usual: engines.Usual, Key: key, Files: a.where.Files}).Plan(ctx, next, now, a.asked); err != nil {
		return p, err
	}
	changes := false
	if len(p.Refused) == 0 {
		if p.record, changes, err = specdiff.Record(now.Spec, next, p.Plan, p.initial, key); err != nil {
			return p, err
		}
		if err := a.sealUsers(cmd, &p, key); err != nil {
			return p, err
		}
	}
	text, err = specfile.SpecText(next)
	a.asked.Spec = string(text)
	p.saved = specdiff.Save(a.name, p.Plan, now, p.initial, a.asked, changes)
	p.saved.Placement = choices
	if len(p.saved.Lines) > 0 && !a.unseen {
		p.saved.Undoes = a.warnOfOutdatedFile(cmd, next)
	}
	return p, err
}

// warnOfOutdatedFile prints and returns the earlier changes that a spec would undo.
func (a *application) warnOfOutdatedFile(cmd *cobra.Command, next fleet.Spec) []string {
	var history []revisions.Revision
	if !a.conn.filed && a.now.Spec != nil {
		history, _ = a.revisions(cmd.Context()) // a token with an older policy cannot read it; the groups' records still name removed nodes
	}
	undone := revisions.Undone(history, a.now, next)
	for _, text := range undone {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", text)
	}
	if len(undone) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "If that is not intended, the file is out of date. redfleet spec history lists the revisions, and redfleet spec show REVISION prints one.")
	}
	return undone
}

// sealUsers encrypts the users' passwords. It is skipped for a group admin, who has no key and
// cannot change users.
func (a *application) sealUsers(cmd *cobra.Command, p *planned, key specdiff.Key) error {
	if a.conn.filed {
		p.Users = nil
		return nil
	}
	return p.SealUsers(&p.record, a.now, key, func(group string) (fleet.Secret, error) { return servingSecret(cmd, a.editor, group) })
}

// passwordsInUse adds generated or rotated passwords, encrypted, to now.Spec for the groups that
// name a password file in next. The file must hold the same password.
func (a *application) passwordsInUse(ctx context.Context, next fleet.Spec, now fleet.World) error {
	for _, g := range next.Groups {
		if g.Password.File == "" || now.Spec == nil || now.Spec.Passwords[g.Name] != "" && now.Groups[g.Name].CredentialsVersion < 2 || now.Groups[g.Name].Phase != fleet.PhaseServing {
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

// known rejects flags that name an unknown group or node, which would otherwise be ignored
// silently.
func (a *application) known(next fleet.Spec, now fleet.World) error {
	var names []string
	for _, g := range next.Groups {
		names = append(names, g.Name)
	}
	for _, name := range a.asked.Settings {
		if !slices.Contains(names, name) {
			return usagef("--settings %s: the spec has no group %q%s", name, name, didYouMean(name, names))
		}
		if rec, recorded := now.Groups[name]; recorded && rec.Phase != fleet.PhaseServing {
			return fmt.Errorf("--settings %s: the group is not serving yet, and its servers will get their settings from the spec; nothing was changed", name)
		}
	}
	for _, node := range a.asked.Without {
		if !slices.Contains(now.KnownNodes(), node) {
			return usagef("--without: the fleet has no node %q%s", node, didYouMean(node, now.KnownNodes()))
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

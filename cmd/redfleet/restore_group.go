package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ensure creates the group if the spec lacks it, as apply would, and waits until it is verified.
func (f *restoreFlags) ensure(cmd *cobra.Command, group string, like fleet.GroupSpec) error {
	a := &application{conn: &f.conn, unseen: true, yes: f.yes, where: f.where, patience: patience{wait: true, timeout: 5 * time.Minute},
		out: cmd.ErrOrStderr(), ask: cmd.ErrOrStderr()}
	rolloutFlags(&cobra.Command{}, &a.asked.Rollout) // for their defaults
	defer a.close()
	if err := a.open(cmd, ""); err != nil {
		return err
	}
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: a.name}}
	if a.now.Spec != nil {
		spec = a.now.Spec.Spec
	}
	if g, there := spec.Group(group); there {
		if len(f.nodes) > 0 && a.now.Groups[group].Phase != fleet.PhaseServing { // created by an earlier run
			return a.await(cmd.Context(), fleet.Spec{Fleet: spec.Fleet, Groups: []fleet.GroupSpec{g}})
		}
		return nil
	}
	switch {
	case len(f.nodes) == 0:
		var known []string
		for _, g := range spec.Groups {
			known = append(known, g.Name)
		}
		return usagef("fleet %q has no group %q%s; to create it, add --nodes, such as --nodes n1,n2,n3", a.name, group, didYouMean(group, known))
	case f.dryRun:
		return usagef("--dry-run requires an existing group, and %q does not exist yet; to test only the backup, use redfleet backup verify", group)
	case f.out.json() && !f.yes:
		return usagef("cannot prompt before creating a group with -o json; add --yes")
	case f.stdinIsData && !f.yes:
		return usagef("cannot prompt before creating group %s, because the data comes from standard input; add --yes", group)
	}
	made := restore.GroupLike(like, group, f.nodes, spec)
	out := cmd.OutOrStdout()
	defer cmd.SetOut(out)
	cmd.SetOut(cmd.ErrOrStderr())
	p, err := a.planAddedGroup(cmd, spec, made)
	if err != nil {
		return err
	}
	a.patience.wait = false // do not wait for other groups: a broken one may be the reason for the restore
	if err := a.carryOut(cmd, p); err != nil {
		return err
	}
	fmt.Fprintf(a.ask, "add group %s to your spec file; redfleet spec show prints it\n", group)
	if users := fleet.UserNames(made.Users); len(users) > 0 {
		fmt.Fprintf(a.ask, "its users (%s) get new credentials; see: redfleet credentials show %s --user NAME\n",
			strings.Join(users, ", "), group)
	}
	a.patience.wait = true
	return a.await(cmd.Context(), fleet.Spec{Fleet: spec.Fleet, Groups: []fleet.GroupSpec{made}})
}

// planAddedGroup plans one more group as if it were the only one. The other groups are neither checked nor changed, so
// their password files need not be on this machine, and a change that is pending for one of them is not started.
func (a *application) planAddedGroup(cmd *cobra.Command, spec fleet.Spec, g fleet.GroupSpec) (planned, error) {
	whole := fleet.Spec{Fleet: spec.Fleet, Groups: append(slices.Clone(spec.Groups), g)}
	_, problems := whole.Validate()
	for _, problem := range problems {
		if strings.HasPrefix(problem.Path, fmt.Sprintf("group[%d]", len(spec.Groups))) {
			return planned{}, fmt.Errorf("nothing was changed: group %s cannot be created like the original: %s; choose other nodes, or "+
				"apply the group yourself and restore without --nodes", g.Name, problem.Message)
		}
	}
	text, err := specfile.SpecText(fleet.Spec{Fleet: spec.Fleet, Groups: []fleet.GroupSpec{g}})
	if err != nil {
		return planned{}, err
	}
	stored := a.now.Spec
	if stored == nil {
		return a.plan(cmd, "the spec of "+g.Name, text)
	}
	alone := *stored
	alone.Spec.Groups, a.now.Spec = nil, &alone
	p, err := a.plan(cmd, "the spec of "+g.Name, text)
	a.now.Spec = stored
	p.record.Spec.Groups, p.record.Passwords = slices.Concat(spec.Groups, p.record.Spec.Groups), stored.Passwords
	return p, err
}

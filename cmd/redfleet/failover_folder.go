package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// byCoordinator runs failover for a caller without the group's password. The coordinator checks the
// group's health, and there is no local fallback.
func (f *drillFlags) byCoordinator(cmd *cobra.Command, o rehearsal.Options, w world) error {
	w = w.only(o.Group)
	a := w.groups[0]
	if a.Master == nil {
		return fmt.Errorf("%w: group %q has no known master: %s", rehearsal.ErrRefused, o.Group, a.Reason)
	}
	nodes := []string{a.Master.Node}
	for _, r := range a.Replicas {
		nodes = append(nodes, r.Node)
	}
	if err := f.knowsFrom(o.Group, nodes); err != nil {
		return err
	}
	if err := f.canLeadTo(w, o.Group); err != nil {
		return err
	}
	if o.From = a.Master.Node; f.from != "" && f.from != o.From || f.to == o.From {
		return f.idle(cmd, o, w)
	}
	question := fmt.Sprintf("The master of %s is on %s (%s). Writes will be paused until the server on %s is master.\nContinue?",
		o.Group, o.From, a.Master.Addr, cmp.Or(f.to, "another node"))
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), question) {
		return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
	}
	r, err := askCoordinator(cmd, &f.conn, w, failoverOf(o), o.Timeout+movesIn)
	if r.Phase != fleet.RequestDone {
		return err
	}
	d, err := outcomeOf(r)
	switch {
	case d.Group != "":
		return errors.Join(f.show(cmd, d), switchedAs(d, err))
	case err != nil:
		return err
	}
	return fmt.Errorf("operation %s was not carried out: %s", r.ID, r.Outcome)
}

// idle reports that the master need not move, or fails if the group is unhealthy.
func (f *drillFlags) idle(cmd *cobra.Command, o rehearsal.Options, w world) error {
	for _, c := range fleetstatus.New(w.world, w.groups).Failed() {
		if !slices.Contains(f.force, c.Name) {
			return fmt.Errorf("%w: group %q is not healthy:\n  %s: %s; expected: %s", rehearsal.ErrRefused, o.Group, c.Name, c.Seen, c.Want)
		}
	}
	return f.show(cmd, drill.Switched{Whole: true, Warnings: []string{},
		Move: drill.Move{Fleet: o.Fleet, Group: o.Group, At: time.Now(), MasterBefore: o.From, MasterAfter: o.From, Forced: []string{}}})
}

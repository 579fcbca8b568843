package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/verdict"
)

// byFolder is failover with a token that opens the group's folder alone. The coordinator judges whether
// the group is fit for it, and there is nobody else to do it.
func (f *drillFlags) byFolder(cmd *cobra.Command, o rehearsal.Options, w world) error {
	a := w.groups[0]
	if a.Master == nil {
		return fmt.Errorf("%w: no server of group %q is known to be the master: %s", rehearsal.ErrRefused, o.Group, a.Reason)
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
	question := fmt.Sprintf("The master of %s is on %s (%s). Its writes are held until the server on %s is master.\nDo this?",
		o.Group, o.From, a.Master.Addr, cmp.Or(f.to, "another node"))
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), question) {
		return &exitError{exitPending, errors.New("nothing was done; --yes does it without asking")}
	}
	r, err := f.ask(cmd, o, w.term)
	if err != nil {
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

// idle says that the master is elsewhere already, where the group is well.
func (f *drillFlags) idle(cmd *cobra.Command, o rehearsal.Options, w world) error {
	for _, c := range verdict.New(w.world, w.groups).Failed() {
		if !slices.Contains(f.force, c.Name) {
			return fmt.Errorf("%w, group %q is not fit for it:\n  %s: %s; wanted: %s", rehearsal.ErrRefused, o.Group, c.Name, c.Seen, c.Want)
		}
	}
	return f.show(cmd, drill.Switched{Whole: true, Warnings: []string{},
		Move: drill.Move{Fleet: o.Fleet, Group: o.Group, At: time.Now(), MasterBefore: o.From, MasterAfter: o.From, Forced: []string{}}})
}

// ask writes the ask into the folder, and follows its request there until that is done.
func (f *drillFlags) ask(cmd *cobra.Command, o rehearsal.Options, term string) (r fleet.Request, err error) {
	id := ulid.Make().String()
	key := fleet.KeysOf(o.Fleet).Ask(o.Group, id)
	value, err := records.Encode(fleet.Ask{Format: fleet.Format, Term: term, By: o.Who, From: o.From, To: o.To, Force: o.Force, Within: fleet.Duration(o.Timeout)})
	if err != nil {
		return r, err
	}
	written, err := o.Client.Txn(cmd.Context(), consul.Create(key, value))
	if err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), beginsIn+o.Timeout+movesIn)
	defer cancel()
	asked, said := time.Now(), ""
	err = f.conn.watchFolder(ctx, func(w world) error {
		for _, filed := range w.world.Requests {
			if filed.Ask == id {
				r = filed
			}
		}
		switch words := kinds.All().InWords(r); {
		case r.Phase == fleet.RequestDone:
			return errEnough
		case r.ID == "" && w.term != term:
			return errOtherTerm
		case r.ID == "" && time.Since(asked) > beginsIn:
			return errEnough
		case r.ID != "" && words != said:
			said = words
			fmt.Fprintln(cmd.ErrOrStderr(), words)
		}
		return nil
	})
	if r.Phase == fleet.RequestDone {
		return r, nil
	}
	if errors.Is(err, errOtherTerm) {
		return r, fmt.Errorf("%w: %w; run it again", rehearsal.ErrRefused, err)
	}
	back, stop := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer stop()
	if _, gone := o.Client.Txn(back, consul.CheckIndex(key, written[0].Index), consul.Delete(key)); gone == nil {
		return r, fmt.Errorf("%w: no coordinator took it up, and it was taken back; another failover of the group may be under way: redfleet status %s", rehearsal.ErrRefused, o.Group)
	}
	if errors.Is(err, errEnough) || ctx.Err() != nil {
		err = nil
	}
	return r, &exitError{exitUnreachable, errors.Join(err, fmt.Errorf("it is not waited for any longer, and may go on: redfleet status %s", o.Group))}
}

var (
	errEnough    = errors.New("there is no more to wait for")
	errOtherTerm = errors.New("another coordinator leads by now, which drops what was asked of the one before")
)

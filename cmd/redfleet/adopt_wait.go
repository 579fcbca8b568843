package main

import (
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// adoptLook is the poll interval of --wait. A wait reason is printed only if two consecutive polls
// see it, since most waits are shorter.
const adoptLook = time.Second

// await polls the operations until each is done or waits for the operator. That includes the
// follow-up operation that the coordinator starts for shared sentinels.
func (a *adoptFlags) await(ctx context.Context, e *editor, asked []fleet.Request) error {
	until := time.Now().Add(a.patience.timeout)
	seen, said := map[string]string{}, map[string]string{}
	for {
		if err := a.conn.patiently(ctx, e.read); err != nil {
			return err
		}
		through := true
		for _, first := range asked {
			r, rests := latest(e.now, first)
			if r.Refused {
				return fmt.Errorf("operation %s was not carried out: %s", r.ID, r.Outcome)
			}
			words := kinds.All().InWords(r)
			if e.now.Leader != nil && *e.now.Leader == "" {
				words += "; " + nobodyLeads
			}
			if words != said[first.ID] && (rests || words == seen[first.ID]) {
				said[first.ID] = words
				fmt.Fprintln(a.stderr, words)
			}
			seen[first.ID], through = words, through && rests
		}
		switch {
		case through:
			return nil
		case time.Now().After(until):
			return &exitError{exitUnreachable, fmt.Errorf("the adoption has not completed after %s and continues in the background; "+
				"see: redfleet operations", a.patience.timeout)}
		}
		select {
		case <-ctx.Done():
			return &exitError{exitUnreachable, fmt.Errorf("stopped waiting; the adoption continues in the background; see: redfleet operations (%w)", ctx.Err())}
		case <-time.After(adoptLook):
		}
	}
}

// latest returns the current state of asked or its follow-up. rests is true if the coordinator has
// nothing left to do.
func latest(w fleet.World, asked fleet.Request) (r fleet.Request, rests bool) {
	r, kept := w.Requests[asked.ID]
	if !kept { // older completed operations are pruned
		r = asked
		r.Phase, r.Waits = fleet.RequestDone, ""
	}
	if r.Phase != fleet.RequestDone || r.Refused {
		return r, false
	}
	if next, open := adoption.Unsharing(w, r.Groups[0]); open {
		return next, next.Phase == adoption.Sharing && next.Agreed == "" && next.Waits != ""
	}
	return r, len(w.Groups[r.Groups[0]].Adopted.Sharing().Watching()) == 0
}

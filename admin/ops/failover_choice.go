package ops

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/assess"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
)

// release has the coordinator end an operator's choice of the master.
func (f *failoverRun) release(ctx context.Context) (*FailoverResult, error) {
	a := assess.Group(f.state.Records, f.Group)
	if a.Preference == nil {
		return nil, admin.Usagef("--release: group %s has no preferred_master in its spec, so there is nothing to release", f.Group)
	}
	op := f.request("")
	op.Release = true
	if !f.Wait {
		return f.submitOnly(ctx, op)
	}
	op, err := f.s.RunOperation(ctx, f.state, op, switchoverTimeout)
	if err != nil {
		return nil, err
	}
	result := decide.Result{Move: decide.Move{Fleet: f.s.Fleet, Group: f.Group, At: time.Now(), Forced: []string{}},
		Whole: assess.Verified(a), Warnings: []string{}, Notes: []string{op.Outcome}}
	if a.Master != nil {
		result.MasterBefore, result.MasterAfter = a.Master.Node, a.Master.Node
	}
	if !result.Whole {
		result.Why = a.Reason
	}
	f.noteReturn(ctx, &result)
	return &FailoverResult{Group: &result}, nil
}

// applyPreference completes a successful switchover in a group with preferred_master. If the master was already on the
// --to node, no operation has told the coordinator of that choice yet.
func (f *failoverRun) applyPreference(ctx context.Context, result *decide.Result) error {
	p := assess.Group(f.state.Records, f.Group).Preference
	if p == nil {
		return nil
	}
	if f.To != "" && result.MasterBefore == f.To && p.ChosenBy == "" && !slices.Contains(p.Nodes, f.To) {
		if _, err := f.s.RunOperation(ctx, f.state, f.request(f.To), switchoverTimeout); err != nil {
			return err
		}
	}
	f.noteReturn(ctx, result)
	return nil
}

// noteReturn adds to a result whether and when the master returns to its preferred place.
func (f *failoverRun) noteReturn(ctx context.Context, result *decide.Result) {
	state, err := f.s.LoadGroup(ctx, f.Group)
	if err != nil { // the command has succeeded, and status shows the same
		return
	}
	if p := assess.Group(state.Records, f.Group).Preference; p != nil && p.Away {
		result.Notes = append(result.Notes, p.Summary)
	}
}

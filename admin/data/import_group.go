package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/importer"
	"github.com/redfleet/redfleet/internal/fleet"
)

// groupOfMaster returns the group that a master belongs to, or "". The replication ID finds it under any address. It
// must be a master's, because a standby site shares the ID of another fleet's group.
func groupOfMaster(state fleet.State, m importer.Master) string {
	for _, r := range state.Reports {
		for _, in := range r.Report.Instances {
			if in.Redis == nil || in.GroupID != state.Groups[in.Group].ID {
				continue
			}
			if in.Addr == m.Addr || in.Redis.Role == fleet.RoleMaster && m.ReplID != "" && in.Redis.ReplID == m.ReplID {
				return in.Group
			}
		}
	}
	return ""
}

// closureOf returns the closure of an import's source, or nil if that is not another group of the fleet. It first
// settles a cutover that was interrupted.
func closureOf(
	ctx context.Context, s *admin.Session, r ImportRequest, target admin.LiveGroup, o importer.Options,
) (*closure, error) {
	if target.Record.Cutover.Phase.Closes() {
		return nil, fmt.Errorf("group %s is closed by its cutover to %s; first run: redfleet group reopen %[1]s",
			r.Group, target.Record.Cutover.To)
	}
	master, err := importer.FirstMaster(ctx, o.From, o.CutOver)
	if err != nil {
		return nil, err
	}
	name := groupOfMaster(target.Records, master)
	if name == "" || name == r.Group {
		if r.MoveProxies {
			return nil, fmt.Errorf("--move-proxies needs a source that is another group of fleet %q, and %s is not; "+
				"see: redfleet adopt --help", s.Fleet, o.From)
		}
		return nil, nil
	}
	if err := settleCutover(ctx, s, target.Records, name, target.Record.ID); err != nil {
		return nil, err
	}
	source, err := s.OpenGroup(ctx, name)
	s.Group = r.Group
	if err != nil && !r.MoveProxies {
		s.Progressf("warning: the cutover will not be stored in the state of group %s: %v", name, err)
		return nil, nil
	}
	return &closure{s: s, source: source, cutover: fleet.Cutover{
		From: name, FromID: source.Record.ID, To: r.Group, ToID: target.Record.ID, MoveProxies: r.MoveProxies,
	}}, err
}

// settleCutover undoes a cutover to the target that was prepared but not committed. The leader executes a commit that
// is still pending first, because it is older.
func settleCutover(ctx context.Context, s *admin.Session, state fleet.State, group, targetID string) error {
	c := state.Groups[group].Cutover
	for _, op := range state.Operations {
		if admin.IsOpen(op) && op.Cutover.From == group && op.Cutover.Phase == fleet.CutoverClosing {
			c = op.Cutover
		}
	}
	if c.Phase != fleet.CutoverClosing || c.ToID != targetID {
		return nil
	}
	s.Progressf("resolving the interrupted cutover from %s to %s", c.From, c.To)
	return undoCutover(ctx, s, c)
}

// finishInterrupted completes the import of a source that is already closed. It refuses if nothing is left to do,
// unless the request is the one that moved the proxies.
func (c *closure) finishInterrupted(
	ctx context.Context, target admin.LiveGroup, from importer.From,
) (importer.Result, error) {
	was := c.source.Record.Cutover
	result := importer.Result{From: from.String(), Fenced: []string{}, Warnings: []string{}}
	closed := fmt.Errorf("group %s was already cut over to %s, so its keys may be outdated; to import them anyway, "+
		"first run: redfleet group reopen %[1]s", was.From, was.To)
	if was.Phase != fleet.CutoverClosed || was.ToID != target.Record.ID || c.cutover.MoveProxies && !was.MoveProxies {
		return result, nothingChanged(closed)
	}
	marked, keys, err := importer.Unmark(ctx, from, target.Servers)
	if err != nil {
		return result, err
	}
	if !marked && !c.cutover.MoveProxies {
		return result, nothingChanged(closed)
	}
	c.s.Progressf("the cutover from %s to %s is already committed, so no keys are copied", was.From, was.To)
	c.cutover, result.Keys = was, keys
	c.finish(ctx, &result)
	if end, err := c.s.BeginCopy(ctx, fleet.OperationImport, was.To); err == nil {
		end(nil, true) // supersedes the record of the interrupted import
	}
	return result, nil
}

// GroupReopenRequest is the request of [GroupReopen].
type GroupReopenRequest struct {
	Group string `arg:"group"`
	admin.Confirmation
}

// ReopenResult is what `group reopen -o json` writes.
type ReopenResult struct {
	Group string `json:"group"`
	// Target is the group to which it had been cut over.
	Target  string `json:"target"`
	Outcome string `json:"outcome"`
}

// GroupReopen makes a group accept writes again after its cutover to another group.
func GroupReopen(ctx context.Context, c *admin.Client, r GroupReopenRequest, ui admin.UI) (_ *ReopenResult, err error) {
	s := c.Begin("group reopen", ui)
	defer s.End(&err)
	now, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	cutover := cmp.Or(now.Records.Groups[r.Group].Cutover, reportedCutover(now.Records, r.Group))
	if !cutover.Phase.Closes() {
		return nil, fmt.Errorf("group %s is not closed by a cutover; nothing was changed", r.Group)
	}
	if err := admin.RequireLeader(now); err != nil {
		return nil, err
	}
	text := fmt.Sprintf("Group %s will accept writes again, with the data that it had at the cutover. "+
		"The writes made to %s since then are not copied back, so its clients lose them.", r.Group, cutover.To)
	if cutover.MoveProxies {
		text += fmt.Sprintf(" The proxies first take its addresses back from %s, which disconnects their clients.",
			cutover.To)
	}
	s.UI.Progress(text)
	if s.Confirm(ctx, r.Yes, "Reopen the group?") != nil {
		return nil, admin.WithCode(admin.ExitPending, errors.New("nothing was changed"))
	}
	s.AuditGroup(r.Group) // the operation lists no groups
	op, err := submitCutover(ctx, s, cutover, fleet.CutoverReopening, 0)
	if err == nil {
		op, err = s.Follow(ctx, op, 4*cutoverStepTimeout, func(op fleet.Operation) bool { return op.Waits != "" }, admin.IsDone)
	}
	if err != nil {
		return nil, err
	}
	if err := awaitReopened(ctx, s, r.Group); err != nil {
		err = fmt.Errorf("group %s is reopened, but may still refuse writes: %w", r.Group, err)
		return nil, admin.WithCode(admin.ExitUnreachable, err)
	}
	return &ReopenResult{Group: r.Group, Target: cutover.To, Outcome: op.Outcome}, nil
}

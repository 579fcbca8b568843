package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

// RestartRequest is the request of [Restart].
type RestartRequest struct {
	Groups []string `arg:"group,optional"`
	All    bool     `flag:"all" help:"restart every group in the fleet"`
	admin.RolloutOptions
	admin.Confirmation
	admin.Waiting `timeout.default:"1h"`
}

// Restart performs a rolling restart.
func Restart(ctx context.Context, c *admin.Client, r RestartRequest, ui admin.UI) (_ *operation.Entry, err error) {
	s := c.Begin("restart", ui)
	defer s.End(&err)
	if r.All == (len(r.Groups) > 0) {
		return nil, admin.Usagef("specify either group names or --all; usage: redfleet restart GROUP... [flags]")
	}
	how := r.Rollout(s)
	if err := cmp.Or(r.Validate(), admin.CheckRollout(how)); err != nil {
		return nil, err
	}
	if len(r.Groups) == 1 { // a group-scoped role can restart only one group per command
		s.Group = r.Groups[0]
	}
	e, err := s.Edit(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := restartableGroups(s.Fleet, e.Records, r.Groups, how)
	if err != nil {
		return nil, err
	}
	inspect.WarnOfEngineBugs(s, e.Records, groups...)
	warnOfDrains(s, e.Records, groups, how)
	op := s.NewOperation(fleet.OperationRollout, groups)
	op.Rollout, op.Rollout.Again = how, true
	question := fmt.Sprintf("Fleet %s: %s. Each master is switched over before it restarts. Continue?", s.Fleet, kinds.All().Describe(op))
	if err := s.Confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	op.At = time.Now()
	submitted, err := s.SubmitWith(ctx, op, fleet.Submission{Request: &op}, func() error { return e.Write(ctx, e.Stored.Record, op) })
	if err != nil {
		return nil, err
	}
	return entryOf(s.Track(ctx, submitted, r.Waiting))
}

// warnOfDrains names the drained nodes that a restart of the groups has to wait for.
func warnOfDrains(s *admin.Session, state fleet.State, groups []string, how fleet.Rollout) {
	for _, node := range state.KnownNodes() {
		if state.Drained(node) && runsAnyOf(state, node, groups) {
			s.Progressf("warning: %s is drained, so the restart of its groups waits until you undrain it, and halts after %s", node, how.Deadline)
		}
	}
}

// noteRollouts names the rollouts that a node's drain holds up, or that its undrain lets continue.
func noteRollouts(s *admin.Session, state fleet.State, kind fleet.OperationKind, node string) {
	effect := "continues after the undrain"
	if kind == fleet.OperationDrain {
		effect = "will wait until you undrain " + node + ", and the drain waits for a server that is restarting"
	}
	for _, op := range operation.Open(state) {
		if op.Kind == fleet.OperationRollout && op.Paused == "" && !op.Halted && runsAnyOf(state, node, op.Groups) {
			s.Progressf("warning: the %s %s (operation %s)", kinds.All().Describe(op), effect, op.ID)
		}
	}
}

func runsAnyOf(state fleet.State, node string, groups []string) bool {
	return slices.ContainsFunc(drain.GroupsOn(state, node), func(group string) bool { return slices.Contains(groups, group) })
}

// restartableGroups returns the named groups, or all if none is named. It fails if any cannot be
// restarted.
func restartableGroups(name string, state fleet.State, groups []string, how fleet.Rollout) ([]string, error) {
	if state.Spec == nil || len(state.Spec.Spec.Groups) == 0 {
		return nil, fmt.Errorf("fleet %q has no groups", name)
	}
	var known, refused []string
	for _, g := range state.Spec.Spec.WithDefaults().Groups {
		if known = append(known, g.Name); len(groups) > 0 && !slices.Contains(groups, g.Name) {
			continue
		}
		why := cmp.Or(specdiff.CannotRestart(state, g), specdiff.CannotSwitchTogether(g, how))
		if state.Groups[g.Name].Phase != fleet.PhaseServing {
			why = "it is not serving yet"
		}
		if why != "" {
			refused = append(refused, fmt.Sprintf("group %q: %s", g.Name, why))
		}
	}
	for _, group := range groups {
		if !slices.Contains(known, group) {
			return nil, admin.Usagef("fleet %q has no group %q%s", name, group, admin.DidYouMean(group, known))
		}
	}
	if len(refused) > 0 {
		return nil, admin.Refusal(refused)
	}
	return slices.DeleteFunc(known, func(group string) bool { return len(groups) > 0 && !slices.Contains(groups, group) }), nil
}

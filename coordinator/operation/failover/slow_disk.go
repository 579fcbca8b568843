package failover

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// slowDiskRetry is the delay after an automatic switchover that was refused before it paused any writes.
const slowDiskRetry = 5 * time.Minute

// switchoverForSlowDisk starts a switchover away from a synchronous master whose disk is much slower than a replica's.
func switchoverForSlowDisk(state fleet.State, o operation.Options) (operation.Step, bool) {
	for _, group := range groupsWithSlowDisk(state) {
		g, _ := state.Spec.Spec.Group(group)
		a := assess.ForSwitchover(state, group)
		if a.InSync == nil || a.InSync.SlowDisk == nil || g.OnSlowDisk == fleet.OnSlowDiskStay {
			continue
		}
		slow := a.InSync.SlowDisk
		targets := slices.DeleteFunc(slices.Clone(slow.Faster), func(node string) bool {
			return switchover.WhyNotTarget(state, a, node) != ""
		})
		if len(targets) == 0 || a.Master.Node != slow.Node ||
			inUse(state, group, slow.Node) || triedRecently(state, group) {
			continue
		}
		op := New(o.ID(), "the coordinator, because of a slow disk", state.Now, group)
		op.Code, op.Node, op.Within = fleet.CodeSlowDisk, slow.Node, ShortRecoveryTimeout
		op.Force = slices.Concat(ChecksIgnoredWhenStopping(), assess.ChecksOfSlowServer())
		if len(targets) < len(a.InSync.Members)-1 { // another replica may be slow too
			isPreferred := func(node string) bool { return slices.Contains(state.PreferredNodes(g), node) }
			op.To = targets[max(0, slices.IndexFunc(targets, isPreferred))]
		}
		what := "moving the master off " + slow.Node + " because its disk is slow"
		event := operation.Event(state, group, op, what, slow.String())
		event.Severity = fleet.SeverityWarning // nobody has planned this switchover
		return operation.Step{Operations: []fleet.Operation{op}, Events: []fleet.Event{event}}, true
	}
	return operation.Step{}, false
}

// groupsWithSlowDisk returns the sorted groups for which an agent reports a slow disk. It spares assessing all the
// others.
func groupsWithSlowDisk(state fleet.State) (groups []string) {
	for _, rec := range state.Reports {
		for _, i := range rec.Report.Instances {
			if i.Redis != nil && i.Redis.InSync != nil && i.Redis.InSync.SlowDisk != nil {
				groups = append(groups, i.Group)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// triedRecently reports whether the group's last automatic switchover prevents another. Its record outlives the
// leader.
func triedRecently(state fleet.State, group string) bool {
	last, delay := state.LastSlowDiskSwitchover(group), fleet.SlowDiskInterval
	if last.Refused && !last.Aborted && ResultOf(last).Switched.Group == "" {
		delay = slowDiskRetry
	}
	return last.ID != "" && state.Now.Sub(last.Since) < delay
}

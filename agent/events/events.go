// Package events records the events about a node's instances: the steps that the agent has executed, why an instance is
// down, and when a problem of a running server begins and ends.
package events

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/text"
)

// Recorder records the events. Only the agent's main loop may use it.
type Recorder struct {
	Node, DataDir string
	// UnitsFence is set if systemd restarts the servers, after the boot fence.
	UnitsFence bool
	Now        func() time.Time
	Report     func(fleet.Event)

	instances instance.Map[reported]
}

// reported is what has been reported about an instance.
type reported struct {
	// problems holds the server's unresolved problems, by name.
	problems map[string]serverProblem
	// blockedReason is the last reported reason why the instance stays down.
	blockedReason string
	// stoppedForRestart is when the agent stopped the instance for a planned restart, until it runs again.
	stoppedForRestart time.Time
	// invocation identifies the last process that was seen running.
	invocation string
	// firstStart is set until the first start of the instance has succeeded or failed.
	firstStart bool
	// crashLooping is set while the instance is reported as crash-looping.
	crashLooping bool
}

// ReportStep records the event of a successful step, if it has one.
func (r *Recorder) ReportStep(g fleet.InstanceGoal, s converge.Step) {
	if s.Fenced && !r.UnitsFence && !r.instances.Of(g.ID).crashLooping { // ReportBlocked reports starts by systemd
		r.Report(fleet.Event{Group: g.Group, What: restartedText(g, s), Why: s.Reason})
	}
	switch s.Kind {
	case converge.ForSite:
		r.recordSiteEvent(g, s)
	case converge.MaskOrigin:
		r.Report(fleet.Event{Group: g.Group,
			What: fmt.Sprintf("%s on %s moved from %s to redfleet's own unit", g.ID, r.Node, g.Adopted.Unit),
			Why:  "it was restarted after the adoption; " + g.Adopted.Unit + " is disabled"})
	default:
		r.recordMemberEvent(g, s)
	}
}

// recordSiteEvent records an event for a site step that matters to operators.
func (r *Recorder) recordSiteEvent(g fleet.InstanceGoal, s converge.Step) {
	what := map[site.Action]string{
		site.Yield:  "no longer accepts writes",
		site.Freeze: "no longer accepts writes",
		site.Keep:   "saved its data as kept-N.rdb in " + apply.Dir(r.DataDir, g.ID),
		site.Stop:   "stopped replicating from the other site to protect its data",
		site.Depose: "stopped the master of the other site",
	}[s.Site.Do]
	e := fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s %s", g.ID, r.Node, what), Why: s.Reason}
	if s.Site.Do == site.Keep { // the other site may lack some of that data
		e.Severity = fleet.SeverityWarning
	}
	if what != "" {
		r.Report(e)
	}
}

// recordMemberEvent records an event for a membership, renumbering or restart step.
func (r *Recorder) recordMemberEvent(g fleet.InstanceGoal, s converge.Step) {
	what := map[converge.Kind]string{
		converge.Renumber:     "was configured with the new addresses and starts with them",
		converge.Repoint:      "uses the new addresses",
		converge.Retire:       "was stopped and stays down; its files are kept",
		converge.Release:      releasedText(g, s),
		converge.Forget:       "was reset to rediscover its peers",
		converge.Promote:      "is down, and " + s.Master.String() + " was asked to take over",
		converge.Elect:        "was made eligible for promotion",
		converge.Replicate:    "was assigned to a master",
		converge.ResetReplica: "was reset to an empty master",
		converge.EndStranded:  "was stopped for a restart",
		converge.Restart:      "was stopped for a restart",
	}[s.Kind]
	if s.Kind == converge.Restart && !s.Again {
		r.instances.Of(g.ID).stoppedForRestart = r.Now()
	}
	if what != "" && !s.Again {
		r.Report(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s %s", g.ID, r.Node, what), Why: s.Reason})
	}
}

// releasedText returns the event text for a released instance directory.
func releasedText(g fleet.InstanceGoal, s converge.Step) string {
	if g.Cluster != nil && g.Cluster.Left {
		return "no longer belongs to a group; its directory was set aside with all its files"
	}
	if s.HasData {
		return "no longer belongs to a group; its data is kept in its directory"
	}
	return "no longer belongs to a group; it had no data, and its directory was released"
}

// restartedText returns the event text for a restarted instance.
func restartedText(g fleet.InstanceGoal, s converge.Step) string {
	switch {
	case g.Kind == fleet.KindSentinel:
		return string(g.ID) + " restarted"
	case s.Site.Memory.Detached:
		return string(g.ID) + " restarted and is not replicating yet"
	case g.Synchronous > 0 && s.Kind == converge.StartRedis:
		return string(g.ID) + " restarted as a detached replica"
	case s.Follow != (fleet.Addr{}):
		return string(g.ID) + " restarted as a replica of " + s.Follow.String()
	default:
		return string(g.ID) + " restarted as the master"
	}
}

// plannedDowntime is how long after a planned stop an instance counts as restarting rather than down.
const plannedDowntime = time.Minute

// ReportBlocked records that a previously started instance is down, and then each reason why it stays down.
func (r *Recorder) ReportBlocked(goal *fleet.Goal, seen map[fleet.InstanceID]observe.Seen, out converge.Outcome) {
	for _, g := range goal.Instances {
		in, s, why := r.instances.Of(g.ID), seen[g.ID], out.Reasons[g.ID]
		if s.Facts.Unit.State == "" {
			continue // the supervisor query failed
		}
		if unit := s.Facts.Unit; unit.State == fleet.UnitActive && unit.Invocation != in.invocation {
			in.invocation, in.stoppedForRestart = unit.Invocation, time.Time{} // the planned stop was of another process
		}
		if r.reportCrashLoop(g, s, out) {
			continue
		}
		starting := s.Facts.Unit.State == fleet.UnitActivating && s.Facts.Unit.Exit == ""
		in.firstStart = !s.Facts.Memory.Started || in.firstStart && starting
		if s.Facts.Unit.State == fleet.UnitActive || in.firstStart {
			why = ""
		}
		if why == in.blockedReason {
			continue
		}
		if r.UnitsFence && s.Facts.Unit.State == fleet.UnitActive {
			r.Report(fleet.Event{Group: g.Group, What: string(g.ID) + " is running again",
				Why: "systemd started it, and the boot fence allowed the start"})
		}
		switch {
		case why == "":
			in.stoppedForRestart = time.Time{}
		case in.blockedReason != "": // already reported as down
		case !in.stoppedForRestart.IsZero() && r.Now().Sub(in.stoppedForRestart) < plannedDowntime:
			r.Report(fleet.Event{Group: g.Group, What: string(g.ID) + " is restarting as planned"})
		default:
			r.Report(fleet.Event{Group: g.Group, What: string(g.ID) + " is down" + exitSuffix(s), Why: explainExit(s.Facts.Unit.Exit)})
		}
		// The event of a start by the agent has the reason.
		restarts := !r.UnitsFence &&
			slices.ContainsFunc(out.Steps, func(s converge.Step) bool { return s.Instance == g.ID && s.Fenced })
		in.blockedReason = why
		if why != "" && !restarts {
			r.Report(fleet.Event{Group: g.Group, What: string(g.ID) + " is waiting to start", Why: why})
		}
	}
}

// explainExit returns what a fleet.UnitStatus.Exit reveals about why a process ended.
func explainExit(exit string) string {
	switch exit {
	case "":
		return "its exit status is unknown, as after a reboot"
	case "exit status 0":
		return "it was shut down with SHUTDOWN, SIGTERM or a stop of its unit"
	case "signal: killed":
		return "it received SIGKILL, for example from an operator or the kernel's OOM killer"
	}
	return "it failed; see its log"
}

// reportCrashLoop reports whether an instance is in a crash loop. It records events only when the loop
// begins and ends, so that the restarts do not displace other groups' events.
func (r *Recorder) reportCrashLoop(g fleet.InstanceGoal, s observe.Seen, out converge.Outcome) bool {
	in := r.instances.Of(g.ID)
	switch {
	case in.crashLooping && s.Facts.Memory.Tries == converge.Tries{}:
		in.crashLooping, in.blockedReason = false, ""
		r.Report(fleet.Event{Group: g.Group, What: string(g.ID) + " is running again",
			Why: "it no longer exits at startup"})
	case !in.crashLooping && out.Rules[g.ID] == converge.RuleEndsAtStart:
		in.crashLooping = true
		r.Report(fleet.Event{Group: g.Group, Why: out.Reasons[g.ID],
			What: fmt.Sprintf("%s on %s keeps exiting at startup%s", g.ID, r.Node, exitSuffix(s))})
	}
	return in.crashLooping
}

// KeyLoss returns an event if a master restarted with fewer keys than a replica had, which the
// replica loses when it syncs. The data files cannot reveal such a loss, for example after a power
// failure. A 1% margin allows for expired keys.
func KeyLoss(g fleet.InstanceGoal, node string, s observe.Seen) (e fleet.Event, short bool) {
	was, has := s.Facts.Memory.Beside, s.Info.Keys
	if s.Info.Role != fleet.RoleMaster || was.Keys-has <= was.Keys/100 {
		return e, false
	}
	return fleet.Event{Group: g.Group, Severity: fleet.SeverityCritical,
		What: fmt.Sprintf("%s on %s restarted as the master with %s, but its replica %s had %d",
			g.ID, node, text.Count(int(has), "key"), was.Addr, was.Keys),
		Why: "the other keys were not on its disk; those that had not expired are lost when the replicas sync"}, true
}

func exitSuffix(s observe.Seen) string {
	if s.Facts.Unit.Exit == "" {
		return ""
	}
	return " (" + s.Facts.Unit.Exit + ")"
}

package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// recordMemberEvent records an event for a successful membership, renumbering or restart step.
func (a *agent) recordMemberEvent(g fleet.InstanceGoal, s converge.Step, err error) {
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
	if s.Kind == converge.Restart && err == nil && !s.Again {
		a.instances.of(g.ID).stoppedForRestart = a.now()
	}
	if what != "" && err == nil && !s.Again {
		a.pub.RecordEvent(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s %s", g.ID, a.cfg.Node, what), Why: s.Reason})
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

// reportBlocked records that a previously started instance is down, and then each reason why it stays down.
func (a *agent) reportBlocked(seen map[fleet.InstanceID]observe.Seen, out converge.Outcome) {
	for _, g := range a.goal.Instances {
		in, s, why := a.instances.of(g.ID), seen[g.ID], out.Reasons[g.ID]
		if s.Facts.Unit.State == "" {
			continue // the supervisor query failed
		}
		if unit := s.Facts.Unit; unit.State == fleet.UnitActive && unit.Invocation != in.invocation {
			in.invocation, in.stoppedForRestart = unit.Invocation, time.Time{} // the planned stop was of another process
		}
		if a.reportCrashLoop(g, s, out) {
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
		if a.applier.UnitsFence && s.Facts.Unit.State == fleet.UnitActive {
			a.pub.RecordEvent(fleet.Event{Group: g.Group, What: string(g.ID) + " is running again",
				Why: "systemd started it, and the boot fence allowed the start"})
		}
		switch {
		case why == "":
			in.stoppedForRestart = time.Time{}
		case in.blockedReason != "": // already reported as down
		case !in.stoppedForRestart.IsZero() && a.now().Sub(in.stoppedForRestart) < plannedDowntime:
			a.pub.RecordEvent(fleet.Event{Group: g.Group, What: string(g.ID) + " is restarting as planned"})
		default:
			a.pub.RecordEvent(fleet.Event{Group: g.Group, What: string(g.ID) + " is down" + exitSuffix(s), Why: explainExit(s.Facts.Unit.Exit)})
		}
		// The event of a start by the agent has the reason.
		restarts := !a.applier.UnitsFence &&
			slices.ContainsFunc(out.Steps, func(s converge.Step) bool { return s.Instance == g.ID && s.Fenced })
		in.blockedReason = why
		if why != "" && !restarts {
			a.pub.RecordEvent(fleet.Event{Group: g.Group, What: string(g.ID) + " is waiting to start", Why: why})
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
func (a *agent) reportCrashLoop(g fleet.InstanceGoal, s observe.Seen, out converge.Outcome) bool {
	in := a.instances.of(g.ID)
	switch {
	case in.crashLooping && s.Facts.Memory.Tries == converge.Tries{}:
		in.crashLooping, in.blockedReason = false, ""
		a.pub.RecordEvent(fleet.Event{Group: g.Group, What: string(g.ID) + " is running again",
			Why: "it no longer exits at startup"})
	case !in.crashLooping && out.Rules[g.ID] == converge.RuleEndsAtStart:
		in.crashLooping = true
		a.pub.RecordEvent(fleet.Event{Group: g.Group, Why: out.Reasons[g.ID],
			What: fmt.Sprintf("%s on %s keeps exiting at startup%s", g.ID, a.cfg.Node, exitSuffix(s))})
	}
	return in.crashLooping
}

// keyLossEvent returns an event if a master restarted with fewer keys than a replica had, which the
// replica loses when it syncs. The data files cannot reveal such a loss, for example after a power
// failure. A 1% margin allows for expired keys.
func keyLossEvent(g fleet.InstanceGoal, node string, s observe.Seen) (e fleet.Event, short bool) {
	was, has := s.Facts.Memory.Beside, s.Info.Keys
	if s.Info.Role != fleet.RoleMaster || was.Keys-has <= was.Keys/100 {
		return e, false
	}
	return fleet.Event{Group: g.Group,
		What: fmt.Sprintf("%s on %s restarted as the master with %d keys, but its replica %s had %d", g.ID, node, has,
			was.Addr, was.Keys),
		Why: "the other keys were not on its disk; those that had not expired are lost when the replicas sync"}, true
}

func exitSuffix(s observe.Seen) string {
	if s.Facts.Unit.Exit == "" {
		return ""
	}
	return " (" + s.Facts.Unit.Exit + ")"
}

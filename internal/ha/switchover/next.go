package switchover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// Action is the next thing that the caller must do.
type Action string

// The actions.
const (
	// Wait polls again.
	Wait Action = "wait"
	// RequestFailover requests a failover from the sentinel.
	RequestFailover Action = "ask"
	// Demote makes the old master a replica of Step.Master.
	Demote Action = "demote"
	// Done means that the old master is a replica of Step.Master. It is unpaused and rejects the
	// pending writes.
	Done Action = "done"
	// OldMasterGone means that Step.Master is master and the old master accepts no writes, because it exited
	// or stopped responding after its demotion. Nothing remains to be done.
	OldMasterGone Action = "gone"
	// DemotionFailed means that Step.Master is master but the old master could not be demoted. Writes that
	// it acknowledges until Sentinel demotes it are lost.
	DemotionFailed Action = "lapse"
	// Abort aborts with nothing changed. Writes resume.
	Abort Action = "back"
	// LeaveToSentinel defers to Sentinel, because the outcome of the request is unknown or unwanted.
	LeaveToSentinel Action = "leave"
)

// Step is an action with its reason.
type Step struct {
	Do Action
	// Master is the new master, for Demote, Done, OldMasterGone and DemotionFailed.
	Master fleet.Member
	// Hold leaves the old master paused until the pause expires. It may still be a master while
	// another server is promoted, so any writes it acknowledged would be lost.
	Hold bool
	Why  string
}

func step(do Action, format string, args ...any) Step {
	return Step{Do: do, Why: fmt.Sprintf(format, args...)}
}

// Next returns the next step for facts returned by Seen.Add. It never promotes a server. It demotes
// the old master only in favor of a server that most sentinels name in a higher epoch, that reports
// itself as master, and that has all acknowledged writes (promise sentinel-owns-master).
func Next(p Params, f Facts) Step {
	if f.Asked {
		return afterRequest(p, f)
	}
	if f.server(p.Master.Addr).Ending { // two requests would create two masters (hazard S18)
		s := step(Abort, "the server on %s is shutting down, and its agent is handling the failover", p.Master.Node)
		s.Hold = true // its agent has paused writes too
		return s
	}
	if why := whyAbort(p, f); why != "" {
		return Step{Do: Abort, Why: why}
	}
	missing := whyBehind(p, f)
	switch {
	case missing == "":
		return step(RequestFailover, "all promotable replicas have reached the master's offset %d", p.Offset)
	case f.Since >= CatchUp(p.DownAfter):
		return step(Abort, "after %s, %s: an acknowledged write could be lost", f.Since.Round(time.Millisecond), missing)
	}
	return Step{Do: Wait, Why: missing}
}

// justDisconnected reports whether a sentinel has lost its link to a replica and does not count it as down yet. If that
// replica restarts, the sentinel can promote it by the priority and offset that it had before.
func justDisconnected(s Sentinel, addr fleet.Addr) bool {
	return slices.ContainsFunc(s.Entries, func(r fleet.SeenInstance) bool {
		return r.Addr == addr && strings.Contains(r.Flags, "disconnected") && !strings.Contains(r.Flags, "s_down")
	})
}

func promotable(s Sentinel, addr fleet.Addr) bool {
	return slices.ContainsFunc(s.Entries, func(r fleet.SeenInstance) bool { return r.Addr == addr && r.Promotable })
}

// afterRequest returns the next step after the failover request.
func afterRequest(p Params, f Facts) Step {
	masters := promotedOf(p, f)
	switch len(masters) {
	case 0:
		return beforePromotion(p, f)
	case 1:
		return afterPromotion(p, f, masters[0])
	}
	for _, m := range masters {
		if namedByMajority(p, f, m.Addr) {
			return afterPromotion(p, f, m)
		}
	}
	return awaitSentinels(f, "the servers on %s and %s both report the master role", masters[0].Node, masters[1].Node)
}

// awaitSentinels waits for the sentinels after a promotion, and defers to them after demoteTimeout.
func awaitSentinels(f Facts, format string, args ...any) Step {
	if f.SinceAsked < demoteTimeout {
		return step(Wait, format, args...)
	}
	return leavePaused(format, args...)
}

// leavePaused returns a LeaveToSentinel step that keeps writes paused.
func leavePaused(format string, args ...any) Step {
	s := step(LeaveToSentinel, format, args...)
	s.Hold = true
	return s
}

// afterPromotion returns the next step after m was promoted.
func afterPromotion(p Params, f Facts, m Server) Step {
	if !hasAllWrites(p, f, m) {
		return leavePaused("the server on %s was promoted without all writes acknowledged by the master on %s (offset %d of %.8s, expected %d of %.8s)",
			m.Node, p.Master.Node, m.SecondOffset-1, m.ReplID2, p.Offset, p.ReplID)
	}
	if !namedByMajority(p, f, m.Addr) {
		return awaitSentinels(f, "the server on %s was promoted, and %d of %d sentinels report it as master", m.Node, countNaming(p, f, m.Addr), len(f.Sentinels))
	}
	s := demoteStep(p, f, m)
	s.Master = m.Member()
	return s
}

// demoteStep returns the next step in demoting the old master in favor of m. An unresponsive old master
// may only be stalled, so demotion is retried until it is confirmed or the port is closed.
func demoteStep(p Params, f Facts, m Server) Step {
	switch old := f.server(p.Master.Addr); {
	case old.Follows(m.Addr):
		return step(Done, "the server on %s is the master", m.Node)
	case old.Gone:
		return step(OldMasterGone, "the server on %s is the master; the old master on %s has exited (%s), so none of its paused writes were acknowledged", m.Node, p.Master.Node, old.Error)
	case f.SinceAsked < demoteTimeout:
		return step(Demote, "the server on %s is the master", m.Node)
	case f.Demoted:
		return step(OldMasterGone, "the server on %s was made a replica of %s and has not responded since (%s)", p.Master.Node, m.Node, old.Error)
	default:
		return step(DemotionFailed, "the server on %s is the master, but the old master on %s could not be demoted within %s: any writes it "+
			"accepts until Sentinel demotes it are lost",
			m.Node, p.Master.Node, demoteTimeout)
	}
}

// hasAllWrites reports whether m was promoted with all of the old master's acknowledged writes.
func hasAllWrites(p Params, f Facts, m Server) bool {
	return (m.ReplID2 == p.ReplID || slices.Contains(f.Successors, m.ReplID2)) && m.SecondOffset > p.Offset
}

// namedByMajority reports whether most sentinels name master in an epoch above p.Epoch.
func namedByMajority(p Params, f Facts, master fleet.Addr) bool {
	return countNaming(p, f, master) >= fleet.Majority(len(f.Sentinels))
}

// countNaming counts the sentinels that name master in an epoch above p.Epoch.
func countNaming(p Params, f Facts, master fleet.Addr) (n int) {
	for _, s := range f.Sentinels {
		if s.Error == "" && s.Names == master && s.Epoch > p.Epoch {
			n++
		}
	}
	return n
}

// beforePromotion returns the next step while no other server reports being master. Writes stay paused
// while the failover runs or a promoted server is unresponsive.
func beforePromotion(p Params, f Facts) Step {
	ask := f.sentinel(p.Ask.Addr)
	withinDeadline := f.SinceAsked < HoldAfterAsk
	switch {
	case f.Promoted:
		return awaitSentinels(f, "a server was promoted but is not responding as master")
	case f.Refused != "":
		return step(Abort, "the sentinel on %s did not start a failover: %s", p.Ask.Node, f.Refused)
	case ask.Error == "" && fence.FailsOver(ask):
		if withinDeadline {
			return step(Wait, "the sentinel on %s is running the failover", p.Ask.Node)
		}
	case ask.Error == "":
		if f.SinceAsked < requestVisibleAfter {
			return step(Wait, "requested a failover from the sentinel on %s", p.Ask.Node)
		}
		if f.SinceAsked < abortWindow {
			return step(Abort, "the sentinel on %s aborted the failover", p.Ask.Node)
		}
	case withinDeadline && f.Silent < Pause(p.DownAfter):
		return step(Wait, "the sentinel on %s is not responding after the failover request (%s)", p.Ask.Node, ask.Error)
	}
	return step(LeaveToSentinel, "no replica was promoted within %s; the sentinel on %s may still promote one, and writes acknowledged by the "+
		"master on %s until then can be lost",
		f.SinceAsked.Round(time.Millisecond), p.Ask.Node, p.Master.Node)
}

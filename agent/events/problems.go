package events

import (
	"cmp"
	"fmt"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// serverProblem describes a problem of a running server: what is wrong (following the server's name), why
// it matters, and the text for its resolution, which is empty if another event covers that.
type serverProblem struct{ what, why, resolved string }

// problemsOf returns a server's problems by name. Absent problems have a zero entry, so that their
// resolution is detected.
func problemsOf(s observe.Seen) map[string]serverProblem {
	out := map[string]serverProblem{"rewrite": {}, "replicas": {}, "memory": {}, "disk": {}, "stop": {}, "load": {}}
	if s.RewriteError != "" {
		out["rewrite"] = serverProblem{"cannot rewrite its redis.conf (" + s.RewriteError + ")",
			"Sentinel ignores this error, so a role change would be lost at the next start",
			"can rewrite its redis.conf again"}
	}
	if i := s.Info; i != nil && i.RefusesWrites() {
		out["replicas"] = serverProblem{"refuses writes (NOREPLICAS)",
			fmt.Sprintf("%d of its replicas responded in time, but it needs %d to accept writes", i.GoodReplicas, i.MinReplicas),
			"accepts writes again"}
	}
	if s.Skips.Lacking {
		out["skipped"] = serverProblem{"has skipped a write from its master",
			cmp.Or(s.Skips.Cause, "a command failed") + " (see its log), " +
				"so it is the last choice in a failover until it has synced in full",
			"no longer lacks writes of its master"}
	} else if s.Info != nil {
		out["skipped"] = serverProblem{}
	}
	if s.LoadFailure != "" {
		out["load"] = serverProblem{"skipped a write when it loaded its AOF", s.LoadFailure + " (see its log); a full " +
			"sync repairs a replica, but on a master that write is undone", ""}
	}
	if s.Full != nil {
		out["memory"] = serverProblem{"refuses writes (OOM)", "its memory is full and no keys can be evicted",
			"has memory for writes again"}
	}
	if i := s.Info; i != nil && (i.AOF && !i.AOFOK || !i.SaveOK) {
		why := "until it can, it refuses writes as the master (MISCONF) and refuses to shut down"
		if !(i.AOF && !i.AOFOK) && !i.SaveStops {
			why = "its last snapshot failed; its settings (save, stop-writes-on-bgsave-error) still allow writes"
		}
		out["disk"] = serverProblem{"cannot write its data to disk", why, "can write its data again"}
	}
	if s.Lingers && !awaitsSwitchover(s) {
		out["stop"] = serverProblem{"was asked to stop but has not exited",
			"Redis refuses to exit if it cannot write its data; the process was not killed", ""}
	}
	return out
}

// awaitsSwitchover reports whether a stopping master is able to exit, and so is only waiting in `redfleet
// yield`.
func awaitsSwitchover(s observe.Seen) bool {
	i := s.Info
	return i != nil && i.Role == fleet.RoleMaster && i.SaveOK && (!i.AOF || i.AOFOK)
}

// ReportProblems records an event when a running server's problem begins or ends. No other state
// change reveals these problems.
func (r *Recorder) ReportProblems(goal *fleet.Goal, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range goal.Instances {
		s := seen[g.ID]
		if g.Kind != fleet.KindRedis || s.Info == nil && !s.Lingers {
			continue
		}
		in := r.instances.Of(g.ID)
		if in.problems == nil {
			in.problems = map[string]serverProblem{}
		}
		for name, now := range problemsOf(s) {
			before := in.problems[name]
			// A synchronous master has no replica right after each promotion. A lasting wait is in its in-sync report.
			if before == now || name == "replicas" && g.Config.Synchronous() && now.what != "" {
				continue
			}
			in.problems[name] = now
			e := fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s %s", g.ID, r.Node, now.what), Why: now.why}
			if now == (serverProblem{}) {
				e.What = fmt.Sprintf("%s on %s %s", g.ID, r.Node, before.resolved)
				e.Why = "the agent's latest check passed"
			}
			if now.what != "" || before.resolved != "" {
				r.Report(e)
			}
		}
	}
}

package events

import (
	"cmp"
	"fmt"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// serverProblem describes a problem of a running server: what is wrong (following the server's name), why
// it matters, and the text for its resolution, which is empty if another event covers that.
type serverProblem struct {
	what, why, resolved string
	// refuses is set if the server is a master that refuses writes because of it.
	refuses bool
}

// problemsOf returns a server's problems by name. Absent problems have a zero entry, so that their
// resolution is detected.
func problemsOf(s observe.Seen) map[string]serverProblem {
	out := map[string]serverProblem{"rewrite": {}, "replicas": {}, "memory": {}, "disk": {}, "stop": {}, "load": {}}
	if s.RewriteError != "" {
		out["rewrite"] = serverProblem{what: "cannot rewrite its redis.conf (" + s.RewriteError + ")",
			why:      "Sentinel ignores this error, so a role change would be lost at the next start",
			resolved: "can rewrite its redis.conf again"}
	}
	if i := s.Info; i != nil && i.RefusesWrites() {
		out["replicas"] = serverProblem{what: "refuses writes (NOREPLICAS)", refuses: true,
			why:      fmt.Sprintf("%d of its replicas responded in time, but it needs %d to accept writes", i.GoodReplicas, i.MinReplicas),
			resolved: "accepts writes again"}
	}
	if s.Skips.Lacking {
		out["skipped"] = serverProblem{what: "has skipped a write from its master",
			why: cmp.Or(s.Skips.Cause, "a command failed") + " (see its log), " +
				"so it is the last choice in a failover until it has synced in full",
			resolved: "no longer lacks writes of its master"}
	} else if s.Info != nil {
		out["skipped"] = serverProblem{}
	}
	if s.LoadFailure != "" {
		out["load"] = serverProblem{what: "skipped a write when it loaded its AOF",
			why: s.LoadFailure + " (see its log); a full sync repairs a replica, but on a master that write is undone"}
	}
	if s.Full != nil {
		out["memory"] = serverProblem{what: "refuses writes (OOM)", refuses: true,
			why: "its memory is full and no keys can be evicted", resolved: "has memory for writes again"}
	}
	if i := s.Info; i != nil && (i.AOF && !i.AOFOK || !i.SaveOK) {
		why := "until it can, it refuses writes as the master (MISCONF) and refuses to shut down"
		stops := i.AOF && !i.AOFOK || i.SaveStops
		if !stops {
			why = "its last snapshot failed; its settings (save, stop-writes-on-bgsave-error) still allow writes"
		}
		out["disk"] = serverProblem{what: "cannot write its data to disk", refuses: stops && i.Role == fleet.RoleMaster,
			why: why, resolved: "can write its data again"}
	}
	if s.Lingers && !awaitsSwitchover(s) {
		out["stop"] = serverProblem{what: "was asked to stop but has not exited",
			why: "Redis refuses to exit if it cannot write its data; the process was not killed"}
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
			switch {
			case now.refuses && !before.refuses:
				e.Code = fleet.CodeWritesRefused
			case before.refuses && !now.refuses:
				e.Code = fleet.CodeWritesAccepted
			}
			if name == "memory" {
				e.At = s.FullAt
			}
			if now.what != "" || before.resolved != "" {
				r.Report(e)
			}
		}
	}
}

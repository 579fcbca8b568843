package converge

import "github.com/redfleet/redfleet/internal/fleet"

// planRetire plans stopping and disabling an instance whose node left the group, even if it is down. A
// rebooted node may have started it before the agent read the goal.
func planRetire(g *fleet.InstanceGoal, in Instance, row fleet.Transition) []Step {
	if Retired(g, in) {
		return nil
	}
	return []Step{{Kind: Retire, Instance: g.ID, Reason: row.Reason}}
}

// Retired reports whether an instance has left its group and cannot restart. For a removed group,
// its directory must also have been released.
func Retired(g *fleet.InstanceGoal, in Instance) bool {
	if g.Assigned != fleet.Held || in.Problem != "" {
		return false
	}
	return stopped(in) && (!g.Removed || in.Memory == Memory{} && in.Identity != g.GroupID)
}

// stopped reports whether an instance is down and will stay down.
func stopped(in Instance) bool {
	down := in.Unit.State == fleet.UnitInactive || in.Unit.State == fleet.UnitFailed
	return down && (in.Memory.Retired || !in.Memory.Started)
}

// planRelease plans stopping a removed group's instance and then freeing its directory. Data stays in
// place for a later group of the same name.
func planRelease(g *fleet.InstanceGoal, in Instance) ([]Step, why) {
	left, reason := g.Cluster != nil && g.Cluster.Left, "the group was removed"
	if left {
		reason = "it has left its cluster"
	}
	switch {
	case in.Problem != "":
		return nil, why{reason: in.Problem}
	case in.Identity != "" && in.Identity != g.GroupID:
		return nil, why{reason: "its directory now belongs to another group"}
	case Retired(g, in):
		return nil, why{}
	case !stopped(in):
		return []Step{{Kind: Retire, Instance: g.ID, Reason: reason}}, why{}
	}
	// After leaving a cluster, the entire directory is renamed so that no later instance finds it.
	return []Step{{Kind: Release, Instance: g.ID, Reason: reason, HasData: !left && in.Disk.Dataset.Present && !in.Memory.EndedEmpty}}, why{}
}

// planSentinelChanges plans a running sentinel's steps after a membership or settings change. Servers need
// none, since they learn their peers from the master.
func planSentinelChanges(g *fleet.InstanceGoal, in Instance) []Step {
	var steps []Step
	if g.Monitor != nil && g.Monitor.Change > in.Memory.Change {
		// SetMonitor comes last, because it tells the coordinator that this stage of closing is complete.
		if g.Monitor.Closing || !g.Monitor.Open && in.Sentinel.LacksPassword {
			if in.Passwords.FailsOver {
				return nil // new credentials would drop its connections
			}
			steps = append(steps, Step{Kind: SetPasswords, Instance: g.ID, Invocation: invocation(in),
				Reason: "the sentinels are being given a password"})
		}
		steps = append(steps, Step{Kind: SetMonitor, Instance: g.ID, Reason: "an operator changed the sentinels' settings"})
	} else if g.Change > in.Memory.Change {
		steps = append(steps, Step{Kind: SetQuorum, Instance: g.ID, Reason: "the members of the group changed"})
	}
	if g.Forget != "" && g.Forget != in.Memory.Forgot {
		steps = append(steps, Step{Kind: Forget, Instance: g.ID, Peers: reachedPeers(g, in), Master: in.Sentinel.Master,
			Reason: "it still lists instances that left the group"})
	}
	return steps
}

// reachedPeers returns the members that the sentinel reaches. They are reintroduced right after a
// reset, rather than at their next hello.
func reachedPeers(g *fleet.InstanceGoal, in Instance) []fleet.Member {
	var out []fleet.Member
	for _, m := range g.Sentinels {
		if m.Addr != g.Addr && in.Sentinel.Reached[m.ID] {
			out = append(out, m)
		}
	}
	return out
}

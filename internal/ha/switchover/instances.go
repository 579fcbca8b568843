package switchover

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Instance is the goal and current report of a server or sentinel.
type Instance struct {
	Node string
	Goal fleet.InstanceGoal
	// Redis or Sentinel is set if the instance is running and its agent is online.
	Redis    *fleet.RedisReport
	Sentinel *fleet.SentinelReport
	// Fixed is why the agent cannot change replica-priority, or empty.
	Fixed string
}

// Instances returns a group's instances of one kind that should be running, sorted by node.
func Instances(state fleet.State, group string, kind fleet.Kind) (out []Instance) {
	for node, goal := range state.Goals {
		for _, g := range goal.Instances {
			if g.Group == group && g.Kind == kind && g.Assigned == fleet.Running {
				out = append(out, instanceOf(state, node, g))
			}
		}
	}
	slices.SortFunc(out, func(a, b Instance) int { return strings.Compare(a.Node, b.Node) })
	return out
}

func instanceOf(state fleet.State, node string, g fleet.InstanceGoal) Instance {
	in, rec := Instance{Node: node, Goal: g}, state.Reports[node]
	rep := rec.Report.Instance(g.ID)
	switch {
	case rep == nil:
		return in
	case rep.Under != "":
		in.Fixed = "the server on " + node + " was adopted and still runs under " + rep.Under + "; " + fleet.MoveAdvice(g.Group)
	}
	if rec.Alive && state.WhyUnresponsive(node) == "" && rep.State == fleet.Running {
		in.Redis, in.Sentinel = rep.Redis, rep.Sentinel
	}
	return in
}

// InStep reports whether the instance is a replica in sync with a.Master, which must not be nil. It
// uses the assessment because peers detect a dead node before its agent times out.
func (in Instance) InStep(a fleet.Assessment) bool {
	linked := slices.ContainsFunc(a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Node == in.Node && r.Link == "up" })
	return linked && in.Redis != nil && in.Redis.Master == a.Master.Addr && !in.Redis.LacksKeys
}

// Promotable reports whether the instance is in sync and has a nonzero replica-priority.
func (in Instance) Promotable(a fleet.Assessment) bool {
	return in.InStep(a) && in.Redis.ReplicaPriority != 0
}

package switchover

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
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
	for _, m := range health.Members(state, group) {
		if m.Goal.Kind != kind {
			continue
		}
		in := Instance{Node: m.Node, Goal: m.Goal}
		if m.Last.Under != "" {
			in.Fixed = "the server on " + m.Node + " was adopted and still runs under " + m.Last.Under + "; " + fleet.MoveAdvice(group)
		}
		if report := m.Running(); report != nil {
			in.Redis, in.Sentinel = report.Redis, report.Sentinel
		}
		out = append(out, in)
	}
	return out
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

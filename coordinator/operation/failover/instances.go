package failover

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Instance is a server or a sentinel that is to run, with what its agent says of it now.
type Instance struct {
	Node string
	Goal fleet.InstanceGoal
	// Redis or Sentinel is there where it runs and its agent is heard.
	Redis    *fleet.RedisReport
	Sentinel *fleet.SentinelReport
	// Fixed says why nobody can change a server's replica-priority; empty where its agent can.
	Fixed string
}

// Instances are those of one kind of a group, by node.
func Instances(w fleet.World, group string, kind fleet.Kind) (out []Instance) {
	for node, goal := range w.Goals {
		for _, g := range goal.Instances {
			if g.Group == group && g.Kind == kind && g.Assigned == fleet.Running {
				out = append(out, instanceOf(w, node, g))
			}
		}
	}
	slices.SortFunc(out, func(a, b Instance) int { return strings.Compare(a.Node, b.Node) })
	return out
}

func instanceOf(w fleet.World, node string, g fleet.InstanceGoal) Instance {
	in, rec := Instance{Node: node, Goal: g}, w.Reports[node]
	rep := rec.Report.Instance(g.ID)
	switch {
	case rep == nil:
		return in
	case !rec.Report.TellsSettings():
		in.Fixed = "the agent on " + node + " is of the first release, which changes no replica-priority; upgrade it"
	case rep.Under != "":
		in.Fixed = "the server on " + node + " was adopted and still runs under " + rep.Under + ", where redfleet changes nothing; restart that by hand once"
	}
	if rec.Alive && w.Silence(node) == "" && rep.State == fleet.Running {
		in.Redis, in.Sentinel = rep.Redis, rep.Sentinel
	}
	return in
}

// InStep: it is a replica with a link to the master, which the group has, and has what that has. Its peers
// count too: they tell of a machine that is gone before its agent is missed.
func (in Instance) InStep(a fleet.Assessment) bool {
	linked := slices.ContainsFunc(a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Node == in.Node && r.Link == "up" })
	return linked && in.Redis != nil && in.Redis.Master == a.Master.Addr && !in.Redis.LacksKeys
}

// Promotable: it is in step, and its priority lets a sentinel choose it.
func (in Instance) Promotable(a fleet.Assessment) bool {
	return in.InStep(a) && in.Redis.ReplicaPriority != 0
}

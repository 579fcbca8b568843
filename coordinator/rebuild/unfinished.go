package rebuild

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// unfinished describes the operations that the goals show to be incomplete in a group, each with how to complete it.
func unfinished(group string, goals []fleet.Goal) (found []string) {
	newest, _ := newestOf(goals, group)
	servers := runningServers(group, goals)
	removing := false
	for _, goal := range goals {
		for _, i := range goal.Instances {
			removing = removing || i.GroupID == newest.GroupID && i.Removed && (i.Cluster == nil || !i.Cluster.Left)
		}
	}
	if removing {
		return []string{"its removal is unfinished: repeat redfleet group remove " + group}
	}
	if len(servers) == 0 {
		return nil
	}
	switch oldest, latest := settingsRange(servers); {
	case oldest.Settings < latest.Restart || latest.Measure:
		found = append(found, "a rollout is unfinished: apply its spec again, or repeat redfleet restart")
	case oldest.Settings < latest.Settings:
		found = append(found, "a settings change is unfinished: the coordinator will complete it")
	}
	if newest.Joining != nil {
		found = append(found, "new members were joining: check them with redfleet verify")
	}
	if newest.TLS.Either() || newest.TLS.Stage == fleet.TLSPrepared {
		found = append(found, "a TLS change stopped at stage "+string(newest.TLS.Stage)+": apply its spec again")
	}
	switch l := newest.Cluster; {
	case l == nil:
	case slices.ContainsFunc(l.Members(), func(s fleet.ShardMember) bool { return s.Leaves }):
		found = append(found, "instances were being removed: repeat redfleet cluster scale "+group)
	case l.Change > 0:
		found = append(found, "slots may have been moving: redfleet cluster rebalance "+group+" evens them out")
	}
	return found
}

func runningServers(group string, goals []fleet.Goal) (servers []fleet.InstanceGoal) {
	for _, goal := range goals {
		for _, i := range goal.Instances {
			if i.Group == group && i.Kind == fleet.KindRedis && i.Assigned == fleet.Running {
				servers = append(servers, i)
			}
		}
	}
	return servers
}

// partialSettings returns the record of a change of settings that has reached only some servers and needs no
// restart, or nil. Without that record the other servers would never apply what the recovered spec says.
func partialSettings(servers []fleet.InstanceGoal) *fleet.Settings {
	if len(servers) == 0 {
		return nil
	}
	oldest, latest := settingsRange(servers)
	if oldest.Settings == latest.Settings || oldest.Settings < latest.Restart {
		return nil
	}
	return &fleet.Settings{Change: latest.Settings, Config: latest.Config}
}

// PauseRemovals pauses the removals and purges that are queued in a restored snapshot. An operator may have aborted them
// since, and the agents would know nothing of that.
func PauseRemovals(state fleet.State) (s Step) {
	for _, op := range operation.Open(state) {
		if op.Kind != fleet.OperationRemove && op.Kind != fleet.OperationPurge || operation.Begun(op) || op.Paused != "" {
			continue
		}
		op.Paused = restoredBy
		s.Operations = append(s.Operations, op)
		s.Events = append(s.Events, operation.Event(state, strings.Join(op.Groups, ","), op, "operation "+op.ID+" ("+string(op.Kind)+") is paused",
			"Consul was restored from an older snapshot, and it may have been aborted since; run redfleet operations resume or abort"))
	}
	return s
}

// endReversedDrains ends a drain that is running in the snapshot if the node was undrained later, and the other way round.
func (m merger) endReversedDrains() (s Step) {
	const why = "Consul was restored from an older snapshot, and a later operation on the node had reversed this one"
	for _, op := range operation.Open(m.state) {
		drains := op.Kind == fleet.OperationDrain
		offer, offered := m.offers[op.Node]
		if !drains && op.Kind != fleet.OperationUndrain || !offered || offer.Goal.Omits(m.state.Goals[op.Node]) {
			continue
		}
		if m.state.Drained(op.Node) == drains && (offer.Goal.Drained != nil) != drains {
			ended, _ := operation.Finish(m.state, op, true, why)
			s.Operations = append(s.Operations, ended.Operations...)
			s.Events = append(s.Events, operation.Event(m.state, "", op, "operation "+op.ID+" ended for node "+op.Node, why))
		}
	}
	return s
}

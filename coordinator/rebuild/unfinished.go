package rebuild

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// unfinished describes the operations that the goals show to be incomplete in a group, each with how to complete it.
func unfinished(group string, goals []fleet.Goal) (found []string) {
	newest, _ := newestOf(goals, group)
	var servers []fleet.InstanceGoal
	removing := false
	for _, goal := range goals {
		for _, i := range goal.Instances {
			removing = removing || i.GroupID == newest.GroupID && i.Removed && (i.Cluster == nil || !i.Cluster.Left)
			if i.Group == group && i.Kind == fleet.KindRedis && i.Assigned == fleet.Running {
				servers = append(servers, i)
			}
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
		found = append(found, "a change of settings is unfinished: apply its spec again")
	}
	if newest.Joining != nil {
		found = append(found, "new members were joining: check them with redfleet verify")
	}
	if newest.TLS.Either() || newest.TLS.Stage == fleet.TLSPrepared {
		found = append(found, "a change of TLS stopped at stage "+string(newest.TLS.Stage)+": apply its spec again")
	}
	switch l := newest.Cluster; {
	case l == nil:
	case slices.ContainsFunc(l.Seats(), func(s fleet.Seat) bool { return s.Leaves }):
		found = append(found, "instances were being removed: repeat redfleet cluster scale "+group)
	case l.Change > 0:
		found = append(found, "slots may have been moving: redfleet cluster rebalance "+group+" evens them out")
	}
	return found
}

package assess

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/text"
)

// ZoneWarnings returns those of a group's warnings that concern the loss of a zone.
func ZoneWarnings(state fleet.State, name string) []string {
	g, _ := specOf(state, name)
	return newView(state, g).zoneWarnings()
}

// zoneWarnings warns if a cluster could survive the loss of any zone, but now would not. That fails no check, because
// the cluster is healthy, and a rollout or drain passes through this state.
func (v *view) zoneWarnings() []string {
	places := cluster.ZonesAtRisk(v.now)
	if len(places) == 0 {
		return nil
	}
	var choices []cluster.Choice
	for _, s := range v.now.Shards {
		if len(cluster.ReportOf(s.Master).Slots) == 0 {
			continue
		}
		choice := cluster.Choice{Shard: s.Number, Master: s.Master.Node}
		for _, i := range s.Servers {
			if cluster.InSync(s, i) && !v.fleetState.Drained(i.Node) {
				choice.Others = append(choice.Others, i.Node)
			}
		}
		choices = append(choices, choice)
	}
	remedy := "It can again once its replicas are in sync and its nodes are undrained"
	if shard, to, due := cluster.NextSpread(choices, cluster.ZonesOf(v.now)); due {
		remedy = fmt.Sprintf("If the coordinator does not spread the masters, run redfleet failover %s --shard %d --to %s",
			v.g.Name, shard, to)
	}
	return []string{fmt.Sprintf("%s would not survive the loss of %s now, although its layout can survive "+
		"the loss of any zone. %s", v.g.Name, text.Either(places), remedy)}
}

package shardfailover

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// Separation returns the next switchover for a cluster whose slots are moving, if one node has half of the masters or
// more. joining are the shards that are about to get their first slots: their masters count, but cannot be moved yet.
// The switchover is due if the slots should wait for it, and possible if it can start now. The request has no id.
func (c Cluster) Separation(joining []health.Shard) (op fleet.Operation, due, possible bool) {
	chosen, waits := c.operatorChoices()
	choices := c.choices(chosen)
	for _, s := range joining {
		choices = append(choices, cluster.Choice{Shard: s.Number, Master: s.Master.Node})
	}
	op, due = c.nextSpreading(choices)
	if !due || !crowded(choices) {
		return op, false, false
	}
	s := c.shard(op.Cluster.Shards[0])
	m, lasts := c.Plan(op, s.Number)
	if waits || lasts > 0 { // a cluster that is at risk already gains nothing if its slots wait
		return op, len(joining) > 0, false
	}
	return op, m.Error == "" || len(cluster.ReportOf(s.Master).Open) > 0, m.Error == ""
}

// crowded reports whether the loss of one node would leave no majority of the masters.
func crowded(choices []cluster.Choice) bool {
	masters := map[string]int{}
	return slices.ContainsFunc(choices, func(c cluster.Choice) bool {
		masters[c.Master]++
		return 2*masters[c.Master] >= len(choices)
	})
}

package assesstest

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ColdStart returns a cluster of six nodes with a promote_after of one minute. All nodes have lost power, and the master of
// shard 1, on n1, has not returned. Its replica, on n4, has waited for the given time.
func ColdStart(waited time.Duration) (state fleet.State, master, replica fleet.ShardMember) {
	state = HealthyCluster(6, 3, 1)
	state.Spec.Spec.Groups[0].PromoteAfter = fleet.Duration(time.Minute)
	master, replica = ShardMember(state, 1, 0), ShardMember(state, 1, 1)
	KillNode(state, master.Node)
	Edit(state, master.Node, func(r *fleet.ReportRecord) { r.Report.At = Now().Add(-waited - 10*time.Second) })
	r := At(state, replica)
	r.Dataset, r.Redis.Cluster.Unelectable = &fleet.Dataset{Present: true}, true
	r.Wait = &fleet.Wait{For: master.Node, Unconfirmed: true, Intact: true, Waited: fleet.Duration(waited),
		Copies: []fleet.CopyPosition{{Node: master.Node, Absent: true}, {Node: replica.Node, Term: "1.2", Offset: 400}}}
	return state, master, replica
}

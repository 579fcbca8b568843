package promotion

import (
	"fmt"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ClusterKind returns the site operation for clusters. Each phase ends when it has ended in every shard.
func ClusterKind() operation.Kind {
	k := Kind()
	k.Name, k.Own = fleet.OperationClusterSite, nil
	return k
}

// shards returns a run for each shard. A group that is not a cluster is one shard.
func (u run) shards() (all []run) {
	if u.rec.Cluster == nil {
		return []run{u}
	}
	for i := range u.rec.Cluster.Shards {
		u.shard, u.index = &u.rec.Cluster.Shards[i], i
		all = append(all, u)
	}
	return all
}

// covers reports whether an instance belongs to the run's shard.
func (u run) covers(g fleet.InstanceGoal) bool {
	return u.shard == nil || g.Cluster != nil && u.shard.Has(g.Cluster.ID)
}

// wait records why the operation waits for the run's shard.
func (u run) wait(why string) (operation.Step, bool) {
	if u.shard != nil {
		why = fmt.Sprintf("shard %d: %s", u.shard.Number, why)
	}
	return operation.Wait(u.r, why)
}

// least returns the data that the shard's new master must have. It is zero if unknown.
func (u run) least() fleet.SiteData {
	if u.shard != nil && u.index < len(u.r.Site.Shards) {
		return u.r.Site.Shards[u.index]
	}
	return u.r.Site.Least
}

// withLeast returns u with new values of least, one for each shard.
func (u run) withLeast(data []fleet.SiteData) run {
	if u.rec.Cluster == nil {
		u.r.Site.Least = data[0]
	} else {
		u.r.Site.Shards = data
	}
	return u
}

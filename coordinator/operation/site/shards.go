package site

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
func (ru run) shards() (all []run) {
	if ru.rec.Cluster == nil {
		return []run{ru}
	}
	for i := range ru.rec.Cluster.Shards {
		ru.shard, ru.index = &ru.rec.Cluster.Shards[i], i
		all = append(all, ru)
	}
	return all
}

// covers reports whether an instance belongs to the run's shard.
func (ru run) covers(g fleet.InstanceGoal) bool {
	return ru.shard == nil || g.Cluster != nil && ru.shard.Has(g.Cluster.ID)
}

// wait records why the operation waits for the run's shard.
func (ru run) wait(why string) (operation.Step, bool) {
	if ru.shard != nil {
		why = fmt.Sprintf("shard %d: %s", ru.shard.Number, why)
	}
	return operation.Wait(ru.op, why)
}

// least returns the data that the shard's new master must have. It is zero if unknown.
func (ru run) least() fleet.SiteData {
	if ru.shard != nil && ru.index < len(ru.op.Site.Shards) {
		return ru.op.Site.Shards[ru.index]
	}
	return ru.op.Site.Least
}

// withLeast returns ru with new values of least, one for each shard.
func (ru run) withLeast(data []fleet.SiteData) run {
	if ru.rec.Cluster == nil {
		ru.op.Site.Least = data[0]
	} else {
		ru.op.Site.Shards = data
	}
	return ru
}

package observe

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/rdb"
	"github.com/redfleet/redfleet/internal/redis"
)

// caughtUpWithin is how many bytes a replica may be behind its master to count as
// one that could take over. What a busy master writes between the two looks is a
// small part of it.
const caughtUpWithin = 1 << 20

// caughtUp asks the master of a replica whose link is up: it must answer as a
// master, of the replica's own lineage, and be no further than caughtUpWithin
// (hazard S19). A replica of a replica does not count.
func (w *watched) caughtUp(ctx context.Context, replica redis.Info) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c := w.via.Server(replica.Master, w.password.Reveal())
	defer c.Close()
	master, err := c.Observe(ctx)
	return err == nil && master.Role == fleet.RoleMaster && master.ReplID == replica.ReplID &&
		master.Offset-replica.Offset <= caughtUpWithin
}

// lacksKeys: a replica stands where its master does and holds less than half of what that has. Somebody
// wrote to it, as with FLUSHALL, which no offset tells. Its master is asked once a minute, and at once
// where most keys went since the last look.
func (o *Observer) lacksKeys(ctx context.Context, w *watched, info *redis.Info) bool {
	fell := 2*info.Keys < w.keys
	w.keys = info.Keys
	if info.Role != fleet.RoleReplica || !info.LinkUp || info.Loading {
		w.lacksKeys = false
		return false
	}
	if !fell && !w.lacksKeys && o.Now().Sub(w.keysAt) < rewriteEvery {
		return false
	}
	w.keysAt = o.Now()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c := w.via.Server(info.Master, w.password.Reveal())
	defer c.Close()
	master, err := c.Observe(ctx)
	if err != nil {
		return w.lacksKeys
	}
	if 2*info.Keys >= master.Keys {
		w.lacksKeys = false
		return false
	}
	after, err := w.server.Observe(ctx) // while clients write no two looks have one offset
	w.lacksKeys = w.lacksKeys || err == nil && master.Role == fleet.RoleMaster && master.ReplID == info.ReplID && after.ReplID == info.ReplID &&
		info.Offset <= master.Offset && master.Offset <= after.Offset && 2*after.Keys < master.Keys
	if !w.lacksKeys { // it was behind just then, if only by a sentinel's hello: the next look asks again
		w.keysAt = time.Time{}
	}
	return w.lacksKeys
}

// askForBranches is how often a replica that waits for its first sync asks the others: each that
// is silent costs askTimeout.
const askForBranches = 3 * time.Second

// branchedOff asks the others of a replica that has had no link yet since it became one.
func (o *Observer) branchedOff(ctx context.Context, g fleet.InstanceGoal, w *watched, info redis.Info) bool {
	waits := info.Role == fleet.RoleReplica && !info.Loading && (info.SyncInProgress || info.LinkDownFor < 0)
	if !waits || info.ReplicaPriority == 0 || g.Seed != nil || g.Monitor == nil || o.Now().Sub(w.branchesAt) < askForBranches {
		return false
	}
	w.branchesAt = o.Now()
	return converge.BranchedOff(serverView(g.Addr, info), askServers(ctx, w.via, g, w.password.Reveal()))
}

// cutOff: a replica gets no link to a master that answers, as one whose engine cannot read that master's data.
func (o *Observer) cutOff(ctx context.Context, g fleet.InstanceGoal, w *watched, info redis.Info) bool {
	if info.Role != fleet.RoleReplica || info.LinkUp {
		return false
	}
	return slices.ContainsFunc(askServers(ctx, w.via, g, w.password.Reveal()), func(s fence.ServerView) bool {
		return s.Addr == info.Master && s.Role == fleet.RoleMaster
	})
}

// fileLineage is the lineage that the data files of a running instance tell, also those without a
// key: what is written to them later has no other head. Empty where they tell none. They are the
// instance's own, since it runs there.
func (o *Observer) fileLineage(g fleet.InstanceGoal) string {
	files, err := rdb.Inspect(apply.Dir(o.DataDir, g.ID), rdb.DefaultNames())
	if err != nil {
		return ""
	}
	return files.Aux.ReplID
}

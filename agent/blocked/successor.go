package blocked

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/synchronous"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/announce"
)

// peers holds the connections to the rest of a blocked server's group or shard.
type peers struct {
	watch
	others []fleet.Member
	group  *announce.Group
}

func (w watch) connect() peers {
	isOwn := func(m fleet.Member) bool { return m.Addr == w.goal.Addr }
	target := switchover.Target{Servers: slices.DeleteFunc(slices.Clone(w.goal.Servers), isOwn)}
	if m := w.goal.Monitor; m != nil {
		target.Sentinels, target.MasterName, target.Open = w.goal.Sentinels, m.MasterName, m.Open
	}
	return peers{w, target.Servers, announce.Open(w.via, target, w.password)}
}

func (p peers) close() { p.group.Close() }

// successor returns the node of the master that the owner of the roles has put in the blocked server's place, or "".
func (p peers) successor(ctx context.Context, owner roles.Owner) string {
	var by fleet.Member
	switch {
	case owner.Allows(roles.Realignment) && p.goal.Monitor != nil:
		servers, sentinels := p.group.Poll(ctx)
		by, _ = switchover.ReplacedWhileBlocked(p.goal.Addr, servers, sentinels)
	case owner.Allows(roles.Takeover):
		by = p.find(ctx, p.confirmsWrites)
	case owner.Allows(roles.ClusterRepair):
		by = p.find(ctx, p.servesShard)
	}
	if by.Node == "" || p.mayReplicate(ctx, by) {
		return ""
	}
	return by.Node
}

// find asks all other servers concurrently, and returns one that matches, or the zero value.
func (p peers) find(ctx context.Context, matches func(context.Context, fleet.Member) bool) fleet.Member {
	ctx, cancel := context.WithTimeout(ctx, announce.PollTimeout)
	defer cancel()
	matched := make([]bool, len(p.others))
	var queries sync.WaitGroup
	for i, m := range p.others {
		queries.Go(func() { matched[i] = matches(ctx, m) })
	}
	queries.Wait()
	if i := slices.Index(matched, true); i >= 0 {
		return p.others[i]
	}
	return fleet.Member{}
}

// confirmsWrites reports whether a server of a synchronous group confirms writes without the blocked one.
func (p peers) confirmsWrites(ctx context.Context, m fleet.Member) bool {
	s, err := p.group.Server(m.Addr).InSync(ctx)
	if err != nil || !s.Master {
		return false
	}
	s.Node, s.AskedAt = m.Node, time.Now()
	f := insync.Facts{Now: s.AskedAt, Self: insync.Server{Node: p.Node}, Peers: []insync.Server{s},
		Stored: synchronous.Stored(apply.Dir(p.DataDir, p.goal.ID))}
	return f.ConfirmingSuccessor() != ""
}

// servesShard reports whether a server of the shard is a working master that has taken all of the blocked one's slots.
func (p peers) servesShard(ctx context.Context, m fleet.Member) bool {
	view, up, err := p.group.Server(m.Addr).Cluster(ctx)
	return err == nil && up && hasTakenOver(view, p.goal.Cluster.ID)
}

func hasTakenOver(view nodesconf.View, id string) bool {
	old, known := view.Node(id)
	self := view.Self()
	return known && !old.Replica && len(old.Slots) == 0 && !self.Replica && len(self.Slots) > 0
}

// mayReplicate reports whether the blocked server may have been demoted since its last reply, and be a master's replica.
func (p peers) mayReplicate(ctx context.Context, master fleet.Member) bool {
	info, err := p.group.Server(master.Addr).Progress(ctx)
	return err != nil || slices.ContainsFunc(info.Replicas, func(r redis.Replica) bool {
		return fleet.Unalias(p.goal.Servers, r.Addr) == p.goal.Addr
	})
}

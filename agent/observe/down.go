package observe

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	// queryTimeout bounds a query to a peer.
	queryTimeout = 400 * time.Millisecond
	// dialTimeout bounds a check for a listener.
	dialTimeout = 100 * time.Millisecond
)

// down gathers the facts about a stopped instance.
func (o *Observer) down(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s Seen) Seen {
	state.close()
	if state.downSince.IsZero() {
		state.downSince = o.Now()
		if o.DownSince != nil {
			state.downSince = o.DownSince(g.ID)
		}
	}
	s.Facts.DownSince, s.Facts.Asked = state.downSince, o.Now()
	if g.Removed {
		s.Facts.Disk, _ = o.Disk(g, s.Facts.Memory) // decides whether its directory stays in place
	}
	if g.Assigned != fleet.Running {
		return s // it stays down regardless of its peers
	}
	disk, err := o.Disk(g, s.Facts.Memory)
	if err != nil && s.Facts.Problem == "" {
		s.Facts.Problem = err.Error()
	}
	s.Facts.Disk = disk
	if s.Facts.Site != nil {
		s.Facts.Site.Saved = o.hasFinalSnapshot(g, s.Facts.Memory.Site)
	}
	if g.Kind == fleet.KindSentinel && s.Facts.Asleep() {
		return s
	}
	s.Facts.PortOwner, s.Facts.WrongAddress = o.inspectPort(ctx, g.Addr, apply.Dir(o.DataDir, g.ID))
	if g.Seed != nil {
		s.Facts.Listening = o.listening(ctx, g.Addr, slices.Concat(g.Servers, g.Sentinels))
	}
	if g.Cluster != nil {
		o.withCopies(g, &s.Facts, func(read ...boardReader) { o.clusterDown(ctx, g, state, &s, read...) })
		return s
	}
	if canSkipPeers(g, s.Facts) || g.Kind == fleet.KindRedis && s.Facts.Detached() {
		return s
	}
	if g.Kind == fleet.KindSentinel && s.Facts.Memory.Started && !s.Facts.Disk.NoRole {
		return s // a sentinel with a file never waits (docs/internals/failover.md)
	}
	o.withCopies(g, &s.Facts, func(read ...boardReader) {
		s.Facts.Sentinels, s.Facts.Servers = queryGroup(ctx, o.Via(g), g, state.password, read...)
	})
	state.keepChosen(s.Facts.Sentinels)
	return s
}

// boardReader reads the agents' answers on a connection that is open for another query.
type boardReader func(ctx context.Context, node string, board positions.Board)

// withCopies runs query, which must set in.Servers and pass the group's boards to its argument. It then sets in.Copies.
func (o *Observer) withCopies(g fleet.InstanceGoal, in *converge.Instance, query func(...boardReader)) {
	if g.Kind != fleet.KindRedis || !positions.Applies(&g, *in) {
		query()
		return
	}
	local := positions.Load(o.DataDir, o.Store, &g, in.Memory)
	replies := local.Replies()
	query(replies.Read)
	own, agentRuns := replies.Own()
	if in.PortOwner == "" || !own.Running { // a command such as fence --force also observes a running server as down
		// The peers decide from the agent's answer. If only the agent found the same files complete, each side would wait for the other.
		if files := local.AtRest(*in); !own.Complete || own.ReplID != files.ReplID || own.Written != files.Written {
			own = files
		}
	}
	in.Copies = replies.Copies(own, in.Servers)
	in.Copies.NoAgent = o.Patient && !agentRuns
}

// keepChosen keeps Chose set for a sentinel that selected this instance and then stopped responding.
func (s *instanceState) keepChosen(views []fence.SentinelView) {
	chose := map[string]bool{}
	for i := range views {
		v := &views[i]
		v.Chose = v.Chose || !v.Answered && s.chose[v.Node]
		chose[v.Node] = v.Chose
	}
	s.chose = chose
}

// canSkipPeers reports whether a first start can skip querying peers, which speeds up bootstrap. It
// cannot if:
//   - the instance has data;
//   - clients have written, since this may be a restart after a lost disk;
//   - a sentinel is running, which suggests the same even if Consul lost the record of writes,
//     because sentinels start after all servers; or
//   - the instance is the elected master and a promotable server may be running.
func canSkipPeers(g fleet.InstanceGoal, f converge.Instance) bool {
	if g.Seed == nil || g.Seed.Written || f.Memory.Started || f.Disk.Dataset.Present {
		return false
	}
	if g.Kind != fleet.KindRedis || len(f.Listening) == 0 {
		return true
	}
	return g.Seed.Master != g.Addr && !slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool { return f.Listening[m.Addr] })
}

// Group queries the group's sentinels and other servers on new connections. The queries are
// concurrent, so unresponsive peers cost one queryTimeout in total.
func (o *Observer) Group(ctx context.Context, g fleet.InstanceGoal, password secret.Password) (sentinels []fence.SentinelView, servers []fence.ServerView) {
	return Group(ctx, o.Via(g), g, password)
}

// Group is like Observer.Group, for callers outside the main loop.
func Group(
	ctx context.Context, via redis.Network, g fleet.InstanceGoal, password secret.Password,
) (sentinels []fence.SentinelView, servers []fence.ServerView) {
	return queryGroup(ctx, via, g, password)
}

func queryGroup(
	ctx context.Context, via redis.Network, g fleet.InstanceGoal, password secret.Password, read ...boardReader,
) (sentinels []fence.SentinelView, servers []fence.ServerView) {
	var wg sync.WaitGroup
	wg.Go(func() { sentinels = querySentinels(ctx, via, g, password.Reveal(), read...) })
	wg.Go(func() { servers = queryServers(ctx, via, g, password.Reveal()) })
	wg.Wait()
	return sentinels, servers
}

// Disk inspects an instance's files in light of m. It returns an error if a file is damaged. Unlike the
// other methods, it is safe for concurrent use.
func (o *Observer) Disk(g fleet.InstanceGoal, m converge.Memory) (converge.Disk, error) {
	dir := apply.Dir(o.DataDir, g.ID)
	if g.Kind != fleet.KindRedis {
		_, err := os.Stat(filepath.Join(dir, "sentinel.conf"))
		return converge.Disk{NoRole: errors.Is(err, fs.ErrNotExist)}, nil
	}
	files, err := rdb.Inspect(dir, rdb.DefaultNames())
	if g.Synchronous > 0 { // a complete AOF has every confirmed write, but a newer snapshot lacks those made while it was saved
		m.AOFWasOff, m.EmptyMark = false, ""
	}
	if m.AOFWasOff {
		files.AOFWasOff(g.Config.Persistent() || g.Config.Saves())
	}
	void := err == nil && files.Void(dir, rdb.DefaultNames(), m.Begun)
	if void {
		files = files.WithoutAOF()
	}
	d := o.emptied(g.ID, files, m)
	if d.AOFIsEmpty {
		files.AOFIsEmpty()
	}
	d.Dataset = files.Dataset()
	d.Bytes = o.dataBytes(g.ID)
	d.PassedOver = files.IgnoresNewest()
	d.OnlyWithAOF = files.OnlyWithAOF()
	d.Behind = files.Behind()
	d.AOFIsVoid = void
	d.NoRole = true
	d.Files = positions.Describe(files, g.Config.Persistent() || d.OnlyWithAOF)
	if lost := files.Lost(); err == nil && lost != "" {
		err = fmt.Errorf("%s: %s", dir, lost)
	}
	if err != nil {
		d.Dataset.Present = true // unreadable files count as data (promise data-wins)
	}
	conf, errConf := apply.ReadConf(filepath.Join(dir, "redis.conf"))
	if conf != nil && !conf.Empty() {
		d.Follows = fleet.Unalias(g.Servers, conf.Master(&g))
		if d.Follows == (fleet.Addr{}) && (g.Site == nil || g.Synchronous > 0) && len(conf.Get("replicaof")) > 0 {
			d.Follows = site.Nowhere() // its files must not rank as those of a master
		}
		d.NoRole = false
		d.Renumbered = conf.AnnouncesOther(g.Addr.Host)
	}
	return d, errors.Join(err, errConf)
}

// listening returns the other members that accept connections.
func (o *Observer) listening(ctx context.Context, self fleet.Addr, members []fleet.Member) map[fleet.Addr]bool {
	out := map[fleet.Addr]bool{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, m := range members {
		if m.Addr == self {
			continue
		}
		wg.Go(func() {
			if o.Listens(ctx, m.Addr) {
				mu.Lock()
				out[m.Addr] = true
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return out
}

func (o *Observer) dial(ctx context.Context, a fleet.Addr) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return o.Network.DialContext(ctx, "tcp", a.String())
}

// Listens reports whether an address accepts connections.
func (o *Observer) Listens(ctx context.Context, a fleet.Addr) bool {
	conn, err := o.dial(ctx, a)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

func querySentinels(
	ctx context.Context, via redis.Network, g fleet.InstanceGoal, password string, read ...boardReader,
) []fence.SentinelView {
	voters := g.Voters()
	views := make([]fence.SentinelView, len(voters))
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range voters {
		m.Node = voterName(&g, m)
		views[i] = fence.SentinelView{Node: m.Node}
		if m.Addr == g.Addr {
			continue
		}
		wg.Go(func() {
			c := via.Sentinel(m.Addr, g.SentinelPassword(password))
			defer c.Close()
			info, err := c.Observe(ctx, g.Monitor.MasterName, false)
			if err != nil {
				return
			}
			views[i] = sentinelView(m, g.Addr, info)
			views[i].Reaches = reaches(voters, info.Report.Peers)
			for _, read := range read {
				read(ctx, voters[i].Node, c)
			}
		})
	}
	wg.Wait()
	return views
}

// sentinelView adds what the sentinel knows about the instance at self.
func sentinelView(m fleet.Member, self fleet.Addr, info redis.View) fence.SentinelView {
	v := redis.SentinelView(m, info, nil)
	for i := range info.Replicas {
		if r := &info.Replicas[i]; r.Addr == self {
			v.SelfSilence = r.LastAnswer
			v.Awaits = awaits(self, &info, r)
			v.Chose = info.Master.Has("failover_in_progress") && info.Report.Master != self && r.Has("promoted")
		}
	}
	return v
}

// reaches returns the nodes of the peers that a sentinel does not consider down.
func reaches(members []fleet.Member, peers []fleet.SeenInstance) []string {
	var out []string
	for _, p := range peers {
		i := slices.IndexFunc(members, func(m fleet.Member) bool { return m.Addr == p.Addr })
		if i >= 0 && !slices.Contains(strings.Split(p.Flags, ","), "s_down") {
			out = append(out, members[i].Node)
		}
	}
	return out
}

// awaits reports whether the sentinel's unfinished failover promoted self, which it now considers
// down.
func awaits(self fleet.Addr, info *redis.View, entry *redis.Instance) bool {
	return info.Master.Has("failover_in_progress") && info.Report.Master == self && info.Master.Addr != self &&
		entry.Has("promoted") && entry.Has("s_down")
}

func queryServers(ctx context.Context, via redis.Network, g fleet.InstanceGoal, password string, read ...boardReader) []fence.ServerView {
	var views []fence.ServerView
	var nodes []string
	for _, m := range g.Servers {
		if m.Addr != g.Addr {
			views, nodes = append(views, fence.ServerView{Addr: m.Addr}), append(nodes, m.Node)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range views {
		wg.Go(func() {
			c := via.Server(views[i].Addr, password)
			defer c.Close()
			info, err := c.Observe(ctx)
			if err != nil {
				return
			}
			info.Master = fleet.Unalias(g.Servers, info.Master)
			views[i] = redis.ServerView(fleet.Member{Addr: views[i].Addr}, info, nil)
			views[i].Stored = c.StoredAnswer(ctx, &info)
			for _, read := range read {
				read(ctx, nodes[i], c)
			}
			if info.Keys == 1 {
				_, found, err := c.Get(ctx, g.ProbeKey())
				views[i].OnlyProbe = err == nil && found
			}
		})
	}
	wg.Wait()
	return views
}

package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// failureDetectionTime is how long a coordinator may take to learn of a node failure if agents and Consul are
// healthy: down-after, one poll and one report.
const failureDetectionTime = 20 * time.Second

// masterDetectionTime is how long a coordinator may take to learn of a new master. Agents poll every second,
// and polling a slow server takes seconds.
const masterDetectionTime = 8 * time.Second

// checksFailWithin is how long Consul checks and sentinels take to detect a dead host.
const checksFailWithin = 6 * time.Second

// membership tracks the recorded members of group main and their actual state.
type membership struct {
	mu     sync.Mutex
	record fleet.Group
	// changed is true once an operator has changed the members.
	changed bool
	// doubt is the time until which the coordinator's view may be stale.
	doubt time.Duration
	// diskLoss is the time until which a disk loss may go undetected.
	diskLoss time.Duration
	// healthyAt is when each node's sentinel was last healthy, and masterSince when its server became master.
	healthyAt, masterSince map[string]time.Duration
}

func newMembership() *membership {
	return &membership{healthyAt: map[string]time.Duration{}, masterSince: map[string]time.Duration{}}
}

// members returns the current nodes of group main.
func (w *World) members() []*node {
	w.membership.mu.Lock()
	defer w.membership.mu.Unlock()
	return w.membersOf(w.membership.record)
}

func (w *World) membersOf(g fleet.Group) []*node {
	if g.Members == nil {
		return slices.Clone(w.nodes[:max(nodeCount, w.schedule.Cluster, w.schedule.Synchronous)])
	}
	var out []*node
	for _, n := range w.nodes {
		if slices.Contains(g.Members.Servers, n.name) {
			out = append(out, n)
		}
	}
	return out
}

// checkMembership checks a coordinator's write of main's group record.
func (c *checker) checkMembership(g fleet.Group) {
	w, m := c.w, c.w.membership
	m.mu.Lock()
	before := m.record
	m.record = g
	changed := g.Members != nil && g.ID == before.ID && (before.Members == nil || g.Members.Change > before.Members.Change)
	m.changed = m.changed || changed
	m.mu.Unlock()
	if !changed || len(g.Members.Servers) == 0 { // without any server the group is being removed
		return
	}
	left, stay := w.membersOf(before), w.membersOf(g)
	for _, n := range stay {
		left = slices.DeleteFunc(left, func(o *node) bool { return o == n })
	}
	for _, n := range left {
		w.trace("judge", "%s leaves", n.name)
		w.membership.sampleRole(w, n)
		c.checkRemoval(n, w.membersOf(before))
		w.ledger.recordRemoval(n)
	}
	for _, n := range stay {
		if !slices.Contains(w.membersOf(before), n) {
			c.recordJoin(n, stay)
		}
	}
}

// checkRemoval checks that a removed member is not the master and that the other sentinels form a
// majority (one-at-a-time), unless the coordinator's view may be stale.
func (c *checker) checkRemoval(gone *node, before []*node) {
	m := c.w.membership
	m.mu.Lock()
	defer m.mu.Unlock()
	now := c.w.now()
	if now < m.doubt {
		return
	}
	if since, is := m.masterSince[gone.name]; is && now-since > masterDetectionTime {
		c.w.fail("one-at-a-time", "%s was taken out, which has been the master for %v", gone.name, now-since)
	}
	well := 0
	for _, n := range before {
		if n != gone && now-m.healthyAt[n.name] <= failureDetectionTime {
			well++
		}
	}
	if need := fleet.Majority(len(before)); well < need {
		c.w.fail("one-at-a-time", "%s was taken out while %d other sentinels were well, and %d must agree on a failover", gone.name, well, need)
	}
}

// mayBeStale reports whether the coordinator's view may be stale.
func (m *membership) mayBeStale(w *World) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return w.now() < m.doubt
}

// watch samples the state of all nodes.
func (m *membership) watch(w *World) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range w.nodes {
		if p := w.systemd[n.host].find("sentinel-main"); p != nil {
			if _, well := p.Running(); well {
				m.healthyAt[n.name] = w.now()
			}
		}
		m.note(w, n)
	}
}

// sampleRole samples the role of one node's server.
func (m *membership) sampleRole(w *World, n *node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.note(w, n)
}

func (m *membership) note(w *World, n *node) {
	if _, was := m.masterSince[n.name]; !w.isMaster(n) {
		delete(m.masterSince, n.name)
	} else if !was {
		m.masterSince[n.name] = w.now()
	}
}

// isMaster reports whether the node's server is a master. A frozen server does not count, since it
// cannot learn of a successor.
func (w *World) isMaster(n *node) bool {
	p := w.systemd[n.host].find("redis-main")
	if p == nil {
		return false
	}
	_, well := p.Running()
	_, master := p.Peek()
	return master && well
}

// markStale records how long e may leave the coordinator's view stale.
func (m *membership) markStale(w *World, e Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch e.Kind {
	case LoseDisk:
		m.diskLoss = w.now() + checksFailWithin
	case RestoreDump, EndInSync, KillRedis, KillRestart, KillSentinel, StopRedis, StopAbort, FreezeRedis, PowerOff, LoseData, ReadOnly, Apply, ApplyAgain, ApplyMore, RemoveNode, ReplaceNode:
	default:
		m.doubt = max(m.doubt, w.now()+e.For+failureDetectionTime)
	}
}

func (m *membership) diskJustLost(w *World) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return w.now() < m.diskLoss
}

// reread reloads the group record after a Consul restore or recovery.
func (m *membership) reread(w *World) {
	rec := w.consul.request(http.MethodGet, "/v1/kv/"+keys.Group("main")+"?raw", nil)
	var g fleet.Group
	if rec.Code != http.StatusOK || json.Unmarshal(rec.Body.Bytes(), &g) != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = g
}

// leftoverInstance describes a running instance or Sentinel entry left by a non-member (hazard S4), or
// returns "".
func (w *World) leftoverInstance(ctx context.Context) string {
	in := w.members()
	for _, n := range w.nodes {
		for _, kind := range []string{"redis-main", "sentinel-main"} {
			if !slices.Contains(in, n) && w.systemd[n.host].find(kind) != nil {
				return fmt.Sprintf("%s is no member and runs %s", n.name, kind)
			}
		}
	}
	if !w.schedule.operated() {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, n := range in {
		if why := w.stalePeer(ctx, n, in); why != "" {
			return why
		}
	}
	return ""
}

// stalePeer describes a non-member address that a sentinel lists, or returns "".
func (w *World) stalePeer(ctx context.Context, of *node, in []*node) string {
	c := redis.Network{Dialer: dialer{w}}.Sentinel(fleet.Addr{Host: of.host, Port: 26379}, w.clients.secret())
	defer c.Close()
	peers, err := c.Sentinels(ctx, "main")
	if err != nil {
		return err.Error()
	}
	replicas, err := c.Replicas(ctx, "main")
	if err != nil {
		return err.Error()
	}
	for _, e := range slices.Concat(peers, replicas) {
		if !slices.ContainsFunc(in, func(n *node) bool { return n.host == e.Addr.Host }) {
			return fmt.Sprintf("the sentinel on %s knows %s, which is no member", of.name, e.Addr)
		}
	}
	return ""
}

// watchMembers samples the nodes every second if the schedule changes membership.
func (w *World) watchMembers(ctx context.Context) {
	if !w.schedule.operated() {
		return
	}
	w.waits.Go(func() {
		for ctx.Err() == nil {
			w.membership.watch(w)
			pause(ctx, time.Second+11*time.Nanosecond)
		}
	})
}

// withMembers copies the last recorded members into spec.
func (w *World) withMembers(spec fleet.Spec) fleet.Spec {
	w.membership.mu.Lock()
	defer w.membership.mu.Unlock()
	m := w.membership.record.Members
	for i := range spec.Groups {
		if m != nil {
			spec.Groups[i].Nodes, spec.Groups[i].Sentinel.Nodes = m.Servers, m.Sentinels
			spec.Groups[i].Sentinel.Quorum = m.Quorum
		}
	}
	return spec
}

// sameMembers copies the nodes of the stored spec into spec, because apply refuses any others.
func (w *World) sameMembers(spec fleet.Spec) fleet.Spec {
	rec := w.consul.request(http.MethodGet, "/v1/kv/"+keys.Spec()+"?raw", nil)
	stored, err := records.SpecOf(fleetName, []consul.Entry{{Key: keys.Spec(), Value: rec.Body.Bytes()}})
	if rec.Code != http.StatusOK || err != nil {
		return w.withMembers(spec)
	}
	for i, g := range spec.Groups {
		if there, ok := stored.Record.Spec.Group(g.Name); ok {
			spec.Groups[i].Nodes, spec.Groups[i].Sentinel.Nodes = there.Nodes, there.Sentinel.Nodes
			spec.Groups[i].Sentinel.Quorum, spec.Groups[i].Prefer = there.Sentinel.Quorum, there.Prefer
			spec.Groups[i] = spec.Groups[i].WithUsersOf(there).WithTLSOf(there)
		}
	}
	return spec
}

// tooSmall reports whether a two-member group lost a disk. A new sentinel trusts only a majority,
// which the survivor is not; `node remove` warns of this.
func (w *World) tooSmall() bool {
	in := w.members()
	w.checker.mu.Lock()
	defer w.checker.mu.Unlock()
	return len(in) < 3 && slices.ContainsFunc(in, func(n *node) bool { return w.checker.wipedEver[n.name] })
}

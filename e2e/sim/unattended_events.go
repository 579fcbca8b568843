package sim

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func (u *unattendedEvent) nodeTimeout() time.Duration {
	return u.w.schedule.clusterSpec().Groups[0].Cluster.NodeTimeout.Std()
}

func (u *unattendedEvent) powerOff(nodes ...*node) {
	u.w.pollCopies()
	for _, n := range nodes {
		if !u.w.isOff(n.host) {
			u.w.trace("fault", "%s loses power", n.name)
			u.w.powerOff(n)
		}
	}
}

// powerOn boots the nodes in random order, within a few seconds.
func (u *unattendedEvent) powerOn(ctx context.Context, nodes ...*node) {
	r := u.w.random.source("boot order", u.String())
	for _, i := range r.Perm(len(nodes)) {
		pause(ctx, random(r, time.Second))
		u.w.trace("healed", "%s boots", nodes[i].name)
		u.w.powerOn(nodes[i])
	}
}

func (u *unattendedEvent) nodesExcept(unwanted func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(u.w.nodes), unwanted)
}

// zoneAfterCrash requires the masters to spread within two minutes, and to serve within two node timeouts and 3 s of
// the zone's loss. If earlier events have left no placement that survives that loss, only the recovery is required.
func (u *unattendedEvent) zoneAfterCrash(ctx context.Context) string {
	w := u.w
	w.execute(Event{Kind: KillRedis, Target: theMaster, Other: u.Other}, nil)
	pause(ctx, 2*u.nodeTimeout())
	if why := w.await(ctx, 2*time.Minute, w.whyNotHealed); why != "" {
		return "two minutes after the crash, " + why
	}
	members := w.clusterMembers()
	zone := w.zoneOf(masters(members)[w.random.source("lost zone", u.String()).IntN(clusterShards)].node)
	survives := keepsMajority(masters(members), w.zoneOf)
	for _, m := range members {
		survives = survives && slices.ContainsFunc(members, func(o clusterMember) bool {
			return o.shard == m.shard && w.zoneOf(o.node) != zone
		})
	}
	if !survives && len(w.formerMembers()) == 0 {
		return "the six nodes would not survive the loss of zone " + zone
	}
	nodes := u.nodesExcept(func(n *node) bool { return w.zoneOf(n) != zone })
	u.powerOff(nodes...)
	if why := w.await(ctx, 2*u.nodeTimeout()+3*time.Second, w.whyNotServing); why != "" && survives {
		return "after the loss of zone " + zone + ", " + why
	}
	u.powerOn(ctx, nodes...)
	return ""
}

// formerMembers returns the nodes that the cluster no longer uses.
func (w *World) formerMembers() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return len(w.serversOn(n)) > 0 })
}

func (u *unattendedEvent) twoDeaths(ctx context.Context) string {
	nodes := []*node{u.master.node, u.replica.node}
	if u.Target == aReplica {
		slices.Reverse(nodes)
	}
	for _, n := range nodes {
		u.powerOff(n)
		u.expireSession(ctx, n)
		if why := u.awaitHealed(ctx); why != "" {
			return "without " + n.name + ", " + why
		}
		pause(ctx, u.nodeTimeout())
	}
	return u.bringBack(ctx, nodes...)
}

// bringBack boots replaced nodes, which must stay out of the cluster and keep their files.
func (u *unattendedEvent) bringBack(ctx context.Context, nodes ...*node) string {
	u.powerOn(ctx, nodes...)
	pause(ctx, 15*time.Second)
	for _, m := range []clusterMember{u.master, u.replica} {
		switch {
		case !slices.Contains(nodes, m.node):
		case len(u.w.serversOn(m.node)) > 0 || u.w.systemd[m.node.host].find(string(m.instance)) != nil:
			return m.node.name + " runs a server again after it was replaced"
		case !u.w.hasKeysOnDisk(m.node):
			return m.node.name + " has lost its files"
		}
	}
	return ""
}

// hasKeysOnDisk reports whether any directory on a node has data files with keys.
func (w *World) hasKeysOnDisk(n *node) (found bool) {
	_ = filepath.WalkDir(n.dataDir(), func(path string, entry fs.DirEntry, err error) error {
		found = found || err == nil && entry.IsDir() && len(w.keptIn(path)) > 0
		return nil
	})
	return found
}

// expireSession ends a dead node's session after a few seconds, as Consul's gossip does. In one event of four, the session
// lasts until its TTL instead.
func (u *unattendedEvent) expireSession(ctx context.Context, dead *node) {
	if r := u.w.random.source("gossip", u.String()); r.IntN(4) != 0 {
		u.w.waits.Go(func() {
			pause(ctx, 5*time.Second+random(r, 5*time.Second))
			u.w.execute(Event{Kind: ExpireAgent, Target: dead.name}, nil)
		})
	}
}

// restartAllBut cuts the power of all nodes, and boots all but one. In half of the events, Consul and the coordinators
// go down with them.
func (u *unattendedEvent) restartAllBut(ctx context.Context, dead *node) {
	const dark = 3 * time.Second
	u.powerOff(u.w.nodes...)
	if u.Target == theMaster {
		u.w.execute(Event{Kind: ConsulAll, For: dark}, nil)
		for i := range coordinatorCount {
			u.w.execute(Event{Kind: KillCoordinator, Target: fmt.Sprint("c", i+1)}, nil)
		}
	}
	u.expireSession(ctx, dead)
	pause(ctx, dark)
	u.powerOn(ctx, u.nodesExcept(func(n *node) bool { return n == dead })...)
}

func (u *unattendedEvent) coldStart(ctx context.Context) string {
	u.restartAllBut(ctx, u.master.node)
	if why := u.w.throughout(ctx, u.w.schedule.PromoteAfter/2, u.whyTakenOver); why != "" {
		return "before promote_after, " + why
	}
	if why := u.w.await(ctx, u.w.schedule.PromoteAfter+time.Minute, u.w.whyNotServing); why != "" {
		return "a minute after promote_after, " + why
	}
	if why := u.awaitHealed(ctx); why != "" {
		return why
	}
	return u.bringBack(ctx, u.master.node)
}

// whyTakenOver describes a server that has the slots of the shard, or returns "".
func (u *unattendedEvent) whyTakenOver() string {
	for _, m := range u.w.clusterMembers() {
		if len(m.state.Slots.Common(u.master.state.Slots)) > 0 {
			return m.name + " has taken over the slots of shard " + u.Other
		}
	}
	return ""
}

// staleColdStart requires the shard to wait for longer than both promote_after and replace_after.
func (u *unattendedEvent) staleColdStart(ctx context.Context) string {
	u.powerOff(u.replica.node)
	pause(ctx, u.For)
	u.restartAllBut(ctx, u.master.node)
	if why := u.w.throughout(ctx, u.w.schedule.PromoteAfter+time.Minute, u.whyTakenOver); why != "" {
		return why
	}
	if !strings.Contains(u.w.verifyProblem(), "waiting for "+u.master.node.name) {
		return "status does not say that the shard is waiting for " + u.master.node.name
	}
	u.powerOn(ctx, u.master.node)
	return ""
}

// partition requires that the master's proxy acknowledges no write that was sent more than 1.5 s after the cut.
func (u *unattendedEvent) partition(ctx context.Context) string {
	w, cutOff, local := u.w, u.master, u.w.proxies[0]
	for _, m := range masters(w.clusterMembers()) {
		if m.node.host == local.host {
			cutOff = m
		}
	}
	key := int32(1)
	for !cutOff.state.Slots.Has(fleet.SlotOf(fmt.Sprint(proxiedKey, key))) {
		key++
	}
	local.onlyKey.Store(key)
	defer local.onlyKey.Store(0)
	pause(ctx, time.Second)
	began, lasts := w.now(), 4*u.nodeTimeout()
	w.execute(Event{Kind: Isolate, Target: cutOff.node.name, For: lasts}, nil)
	why := w.throughout(ctx, lasts-time.Second, func() string {
		w.proxyChecker.mu.Lock()
		defer w.proxyChecker.mu.Unlock()
		last := w.proxyChecker.passed[local]
		if local.host != cutOff.node.host || last == nil || last.began < began+1500*time.Millisecond {
			return ""
		}
		return fmt.Sprintf("%s acknowledged a write that was sent %v after the cut", local.name, last.began-began)
	})
	pause(ctx, time.Second)
	return why
}

// lostShard requires that the shard is never given up. The other shards must serve if their masters have power.
func (u *unattendedEvent) lostShard(ctx context.Context) string {
	u.powerOff(u.master.node, u.replica.node)
	others := masters(u.w.clusterMembers())
	why := u.w.throughout(ctx, time.Minute, func() string {
		serving := slices.DeleteFunc(masters(u.w.clusterMembers()), func(m clusterMember) bool { return !m.state.Serves })
		if len(others) == clusterShards-1 && len(serving) < len(others) {
			return "the other shards do not serve"
		}
		return u.whyTakenOver()
	})
	u.powerOn(ctx, u.master.node, u.replica.node)
	return why
}

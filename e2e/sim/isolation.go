package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// cutOffMasterPaused counts the isolations that lasted long enough to be checked.
const cutOffMasterPaused = "a cut-off master was paused"

const (
	// cutOffWrites is how long a master may accept writes after it is cut off.
	cutOffWrites = 3 * time.Second
	// agentNotices is how long an agent may take to notice that its server is a master.
	agentNotices          = 3 * time.Second
	isolationPollInterval = 100*time.Millisecond + 29*time.Nanosecond
)

// guardedMaster is a master whose agent could pause it.
type guardedMaster struct {
	server *redismodel.Process
	agent  *process
	// since is when both began to run undisturbed, and reachedAt when it last could reach another member.
	since, reachedAt time.Duration
	counted          bool
}

// watchIsolation fails the run if a master of group main accepts writes although it has been cut off from all other
// members for cutOffWrites. It also keeps the record that checkPauseIsNeeded needs.
func (w *World) watchIsolation(ctx context.Context) {
	masters := make([]guardedMaster, len(w.nodes))
	for ; ctx.Err() == nil; pause(ctx, isolationPollInterval) {
		for i, n := range w.nodes {
			m, now := &masters[i], w.now()
			server, agent := w.undisturbedMaster(n)
			if server == nil || server != m.server || agent != m.agent {
				*m = guardedMaster{server: server, agent: agent, since: now}
			}
			others := slices.DeleteFunc(w.members(), func(o *node) bool { return o == n })
			if server == nil || slices.ContainsFunc(others, func(o *node) bool { return !w.follows(o, n) }) {
				w.unconfirmable.Store(n.host, now)
			}
			if server == nil || slices.ContainsFunc(others, func(o *node) bool { return w.reaches(n, o) }) || !w.mustPause(n) {
				m.reachedAt, m.counted = now, false
			}
			switch {
			case now < max(m.reachedAt, m.since+agentNotices)+cutOffWrites:
			case server.TakesWrites():
				w.fail("cut-off-master", "%s takes writes %v after it was cut off", n.name, now-m.reachedAt)
				return
			case !m.counted:
				w.cover.rule(cutOffMasterPaused)
				m.counted = true
			}
		}
	}
}

// undisturbedMaster returns the master on a node and its agent, or nil unless both respond promptly.
func (w *World) undisturbedMaster(n *node) (*redismodel.Process, *process) {
	server, agents := w.systemd[n.host].find("redis-main"), w.running(n.name+"/agent")
	if server == nil || len(agents) != 1 || agents[0].isFrozen() || w.slow.Load() > 0 ||
		!server.Responds() || server.Follows() != (fleet.Addr{}) {
		return nil, nil
	}
	return server, agents[0]
}

func (w *World) reaches(from, to *node) bool {
	w.mu.Lock()
	cut := w.cuts[from.host+">"+to.host] > 0 || w.cuts[to.host+">"+from.host] > 0
	w.mu.Unlock()
	return !cut && !w.isOff(to.host)
}

func (w *World) follows(replica, master *node) bool {
	p := w.systemd[replica.host].find("redis-main")
	return p != nil && p.Responds() && p.Follows().Host == master.host && w.reaches(master, replica)
}

// mustPause reports whether a node's goal describes a settled group that keeps its data, and whose other members could
// replace the master.
func (w *World) mustPause(n *node) bool {
	store, err := state.OpenExisting(n.stateDir())
	if err != nil || !w.schedule.hasDisk() {
		return false
	}
	goal, _, _ := store.Goal()
	members := w.members()
	isMember := func(m fleet.Member) bool {
		return slices.ContainsFunc(members, func(o *node) bool { return o.host == m.Addr.Host })
	}
	return slices.ContainsFunc(goal.Instances, func(g fleet.InstanceGoal) bool {
		settled := g.Seed == nil && g.Joining == nil && g.Shared == nil && g.Adopted == nil && g.Assigned == fleet.Running
		known := !slices.ContainsFunc(slices.Concat(g.Servers, g.Sentinels), func(m fleet.Member) bool { return !isMember(m) })
		return g.Group == "main" && g.Kind == fleet.KindRedis && settled && known && len(g.Servers) > 2 && len(g.Sentinels) > 2
	})
}

// checkPauseIsNeeded fails the run if an agent logs a pause although all replicas have been following its master.
func (w *World) checkPauseIsNeeded(agent *process, line string) {
	onlyMain := !w.schedule.has(ApplyMore) // the line does not name the group
	if onlyMain && strings.HasPrefix(line, "pausing writes: the other nodes") &&
		!within(&w.unconfirmable, agent.host, w.now(), cutOffWrites) {
		w.fail("needless-pause", "%s pauses its master, which all replicas follow", agent.name)
	}
}

package sim

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// mainServer is the server of group main on each node, or the first one in a cluster.
const mainServer fleet.InstanceID = "redis-main-6379"

// copyView is what the ledger sees of one server of group main, running or not.
type copyView struct {
	name string
	addr fleet.Addr
	// shard is 0 in a Sentinel group.
	shard  int
	member bool
	// pid is 0 unless the server runs. Then keys is its dataset, and onDisk returns the keys that outlast it.
	pid    int
	keys   map[string]string
	onDisk func() map[string]bool
	// A master serves the keys in slots, which exclude the open ones.
	master, linked bool
	slots, open    fleet.Slots

	paused, partitioned bool
	// hostRuns is false if the host is off or frozen. So is agentRuns, and also if only the agent is.
	hostRuns, agentRuns bool
}

func copyName(n *node, id fleet.InstanceID) string { return n.name + "/" + string(id) }

func (v copyView) has(key string) bool { return v.keys[key] != "" }

// answers reports whether the others can learn what the copy holds. The agent answers for a stopped server.
func (v copyView) answers() bool { return v.agentRuns && !v.paused && !v.partitioned }

// copyViews returns the servers of group main.
func (w *World) copyViews() (all []copyView) {
	if w.schedule.Cluster == 0 {
		members := w.members()
		for _, n := range w.nodes {
			v, p := w.viewOf(n, mainServer)
			v.addr, v.member, v.slots = fleet.Addr{Host: n.host, Port: 6379}, slices.Contains(members, n), fleet.AllSlots()
			if p != nil {
				v.keys, v.master, v.linked = p.Dataset()
			}
			all = append(all, v)
		}
		return all
	}
	members := w.clusterMembers()
	var open fleet.Slots // a promoted replica does not know which slots are open
	for _, m := range members {
		open = open.With(m.state.Open)
	}
	for _, m := range members {
		v, _ := w.viewOf(m.node, m.instance)
		v.addr, v.member, v.shard, v.keys, v.linked, v.open = m.addr, true, m.shard, m.state.Keys, m.state.Linked, open
		// A restarted master has not taken over until it serves, or a replica has synced from it. After that, it remains
		// the master while it has slots.
		wasMaster, takesOver := w.ledger.isMaster(v), m.state.Serves
		for _, other := range members {
			takesOver = takesOver || !wasMaster && other.state.Linked && other.state.Follows == m.state.ID
		}
		v.master = len(m.state.Slots) > 0 && (takesOver || wasMaster)
		if takesOver {
			v.slots = m.state.Slots.Without(open)
		}
		all = append(all, v)
	}
	return all
}

// isMaster reports whether the same process was a master at the last poll.
func (l *ledger) isMaster(v copyView) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.copies[v.name]
	return c != nil && c.master && c.pid == v.pid
}

// viewOf returns the part of a view that is the same in all topologies, and the server's process if it runs.
func (w *World) viewOf(n *node, id fleet.InstanceID) (copyView, *redismodel.Process) {
	v := copyView{name: copyName(n, id), partitioned: w.partitioned(n.host), hostRuns: !w.isOff(n.host) && w.frozen(n.host) == nil}
	runs := func(p *process) bool { return p.host == n.host && !p.isFrozen() }
	v.agentRuns = v.hostRuns && slices.ContainsFunc(w.running(n.name+"/agent"), runs)
	p := w.systemd[n.host].find(string(id))
	if p == nil {
		return v, nil
	}
	running, well := p.Running()
	if !running {
		return v, nil
	}
	v.pid, v.paused = p.PID(), !well
	v.onDisk = func() map[string]bool { return w.keptIn(p.Setting("dir")) }
	return v, p
}

// keptIn returns the keys in a server's files. Without persistence, the file that a sync leaves behind does not count.
func (w *World) keptIn(dir string) map[string]bool {
	if !w.schedule.hasDisk() {
		return nil
	}
	return redismodel.Kept(dir)
}

// partitioned reports whether the network is slow, or any path to or from the host is cut.
func (w *World) partitioned(host string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for path, reasons := range w.cuts {
		if from, to, _ := strings.Cut(path, ">"); reasons > 0 && (from == host || to == host) {
			return true
		}
	}
	return w.slow.Load() > 0
}

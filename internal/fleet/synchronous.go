package fleet

import (
	"cmp"
	"strings"
	"time"
)

// Records store a durability level as its directives. This process title distinguishes Synchronous from Acknowledged there,
// so that the level is applied, rolled back and recovered like any other setting.
const titleDirective, synchronousTitle = "proc-title-template", "{title} {listen-addr} synchronous"

// minSynchronousServers is the smallest group whose majority survives the loss of a server.
const minSynchronousServers = 3

// defaultSynchronousLostAfter can be short, because it does not apply to a master that is only busy.
const defaultSynchronousLostAfter = Duration(time.Second)

// MaxBusy is how long the master of a synchronous group may be busy before it is replaced, unless lost_after is set. A needless
// failover loses nothing at this level, but costs a full sync.
const MaxBusy = 30 * time.Second

// Synchronous reports whether a record's directives are those of the level Synchronous.
func (d Directives) Synchronous() bool { return d.Value(titleDirective) == synchronousTitle }

// IsSynchronous reports whether the group has the level Synchronous, by name or as the directives of a record.
func (g GroupSpec) IsSynchronous() bool { return g.Durability == Synchronous || g.Config.Synchronous() }

// SynchronousLostAfter returns how long a server of a synchronous group may be silent before the group continues without it.
func (m Monitor) SynchronousLostAfter() time.Duration {
	return cmp.Or(m.LostAfter, defaultSynchronousLostAfter).Std()
}

// SynchronousBusyFor returns how long a silent master may keep its role while its process exists and its node is reachable.
func (m Monitor) SynchronousBusyFor() time.Duration { return cmp.Or(m.LostAfter.Std(), MaxBusy) }

// SentinelFailsOver reports whether the group's sentinels choose its master. In a synchronous group, the agents do.
//
// Deprecated: It ignores standby sites. Test Monitor and Synchronous instead.
func (g *InstanceGoal) SentinelFailsOver() bool { return g.Monitor != nil && g.Synchronous == 0 }

// InSyncReport is the in-sync set of a synchronous group.
type InSyncReport struct {
	// Term increases with each new master, and Master is that master's node. Members are the nodes that have every
	// confirmed write. All are empty until the set has been created.
	Term    uint64   `json:"term"`
	Master  string   `json:"master"`
	Members []string `json:"members"`
	// Waiting is the reason why writes have been waiting for a second or more.
	Waiting string `json:"waiting,omitempty"`
	// Slow lists the replicas that are left out of the set because they are persistently slower than the others.
	Slow []string `json:"slow,omitempty"`
	// Starting is set for a few seconds after the level is turned on, while a proxy without Consul may not know of it.
	Starting bool `json:"starting,omitempty"`
}

// synchronous rejects a group that cannot keep the promise of the level Synchronous.
func (v *validator) synchronous(path string, g GroupSpec) {
	const level = `durability = "synchronous" `
	switch policy := g.Config.Value("maxmemory-policy"); {
	case !g.IsSynchronous():
	case g.Topology != Sentinel:
		v.errorf(path+".durability", level+"needs topology = %q; for this group, use durability = %q and WAIT", Sentinel, Acknowledged)
	case g.Copies() < minSynchronousServers:
		v.errorf(path+".durability", level+"needs at least %d servers, so that a majority survives the loss of one; add nodes",
			minSynchronousServers)
	case g.Site != nil:
		v.errorf(path+".durability", level+"cannot be combined with a second site, whose promotion can lose writes; remove one of them")
	case policy != "" && !strings.EqualFold(policy, "noeviction"):
		v.errorf(path+".config.maxmemory-policy", level+`keeps every write, but %s deletes keys; remove this line, or use "noeviction"`, policy)
	}
}

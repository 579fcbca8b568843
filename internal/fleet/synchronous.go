package fleet

import (
	"cmp"
	"fmt"
	"slices"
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

// SyncsWrites reports whether a server syncs its AOF before each reply, as from the level Acknowledged upwards.
func (d Directives) SyncsWrites() bool { return strings.EqualFold(d.Value("appendfsync"), "always") }

// IsSynchronous reports whether the group has the level Synchronous, by name or as the directives of a record.
func (g GroupSpec) IsSynchronous() bool { return g.Durability == Synchronous || g.Config.Synchronous() }

// SynchronousLostAfter returns how long a server of a synchronous group may be silent before the group continues without it.
func (m Monitor) SynchronousLostAfter() time.Duration {
	return cmp.Or(m.LostAfter, defaultSynchronousLostAfter).Std()
}

// SynchronousBusyFor returns how long a silent master may keep its role while its process exists and its node is reachable.
func (m Monitor) SynchronousBusyFor() time.Duration { return cmp.Or(m.LostAfter.Std(), MaxBusy) }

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
	// SlowDisk is set while the master's fsyncs are persistently much slower than those of a replica in the set.
	SlowDisk *SlowDisk `json:"slow_disk,omitempty"`
	// Starting is set for a few seconds after the level is turned on, while a proxy without Consul may not know of it.
	Starting bool `json:"starting,omitempty"`
}

// SlowDisk describes a master's slow disk.
type SlowDisk struct {
	// Node is the master's node, and Fsync the typical duration of its fsyncs.
	Node  string   `json:"node"`
	Fsync Duration `json:"fsync"`
	// Faster lists the replicas whose fsyncs take a tenth of that, or less.
	Faster []string `json:"faster"`
}

// String describes the finding.
func (d SlowDisk) String() string {
	return fmt.Sprintf("each fsync of the master on %s takes about %s, at least ten times as long as on %s",
		d.Node, d.Fsync, strings.Join(d.Faster, " and "))
}

// CodeSlowDisk is the code of Operation.By for an automatic switchover away from a slow disk.
const CodeSlowDisk Code = "slow-disk"

// SlowDiskInterval is the minimum time between two automatic switchovers of a group away from a slow disk.
const SlowDiskInterval = time.Hour

// LastSlowDiskSwitchover returns the latest such operation of a group, or the zero value.
func (st State) LastSlowDiskSwitchover(group string) (last Operation) {
	for _, op := range st.Operations {
		if op.Code == CodeSlowDisk && slices.Contains(op.Groups, group) && op.ID > last.ID {
			last = op
		}
	}
	return last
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
		v.errorf(path+".durability", level+"cannot be combined with a second site, whose promotion can lose writes; "+
			"remove [group.site], or set durability = %q or %q", Acknowledged, Fast)
	case policy != "" && !strings.EqualFold(policy, "noeviction"):
		v.errorf(path+".config.maxmemory-policy", level+"keeps every write, but %s deletes keys; remove this line, "+
			"or set durability = %q to make the group a cache", policy, Fast)
	}
}

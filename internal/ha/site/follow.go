package site

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	// stuckAfter is how long a server may lack a link before its upstream, which may have
	// restarted, is chosen again.
	stuckAfter = 5 * time.Second
	// headStart is how long a server lets an earlier peer start the full sync, so that the data
	// crosses sites only once.
	headStart = 3 * time.Second
)

// follow chooses the upstream of a standby server. The server never switches directly, because
// being briefly ahead of the new upstream would force a full sync. It is parked until the new
// upstream has caught up.
func (c Case) follow() ([]Step, string) {
	if !c.Own.Asked() || !c.Others.Asked() {
		return nil, "querying the other site"
	}
	if why := c.lacksModule(); why != "" {
		return c.park(why), why
	}
	best := c.upstreams(c.Others.Filter(func(s Server) bool { return s.Active(c.Memory.Epoch) }))
	if !c.Self.Parked() {
		return c.keepUpstream(best)
	}
	if len(best) == 0 {
		return nil, c.whyNone()
	}
	to, found := best.Any(func(s Server) bool { return !c.Self.Continues(s.SiteData) || s.Continues(c.Self.SiteData) })
	if !found {
		return nil, best[0].Addr.String() + " has not caught up with this server yet"
	}
	if lost := c.lostData(to); lost != "" {
		if c.Same < time.Second { // the replies may predate the sync that completed a demotion
			return nil, lost
		}
		return c.step(Stop, to, lost), ""
	}
	if steps := c.saveData(to, c.Memory.Own || 2*to.Keys < c.Self.Keys); steps != nil {
		return steps, "saving its data to a file"
	}
	if before := c.earlierPeers(); to.Node == "" && !to.Continues(c.Self.SiteData) && len(before) > 0 &&
		(c.Same < headStart || before.has(func(s Server) bool { return s.Syncing })) {
		return nil, "waiting for another local server to sync from the other site first"
	}
	return c.step(Follow, to, "its site is the standby, and "+to.Addr.String()+" has the other site's replication stream"), ""
}

// resume reconnects a standby server that a promotion found parked between two upstreams. It would otherwise
// miss the other site's last writes, as would the servers that replicate from it.
func (c Case) resume() []Step {
	if !c.Self.Parked() || c.Memory.Own {
		return nil
	}
	to, found := c.upstreams(c.Others.Filter(c.sameSlots)).Any(func(s Server) bool {
		return s.Continues(c.Self.SiteData) && c.missingModule(s) == ""
	})
	if !found {
		return nil
	}
	return c.step(Follow, to, "its site is being promoted, and "+to.Addr.String()+" has the other site's last writes")
}

// missingModule returns a module of s that this server lacks, or "".
func (c Case) missingModule(s Server) string {
	for _, name := range s.Modules {
		if !slices.Contains(c.Self.Modules, name) {
			return name
		}
	}
	return ""
}

// lacksModule returns a reason not to replicate if the other site has a module that this server lacks. The server
// would skip that module's writes, and still appear to be in sync.
func (c Case) lacksModule() string {
	for _, s := range c.Others.Filter(func(s Server) bool { return s.Active(c.Memory.Epoch) }) {
		if name := c.missingModule(s); name != "" {
			return fmt.Sprintf("it lacks the other site's module %s: recreate this group with the same modules", name)
		}
	}
	return ""
}

// earlierPeers returns the local peers ordered before this server. Replicating only from them prevents
// cycles.
func (c Case) earlierPeers() Servers {
	return c.Own[:max(0, slices.IndexFunc(c.Own, func(s Server) bool { return s.Node == c.Self.Node }))]
}

// Active reports whether a standby with the given epoch may replicate from the server's site.
func (s Server) Active(epoch int) bool {
	return s.Mark.State.Serves() && s.Mark.Epoch >= epoch && !s.Frozen
}

// upstreams returns the first non-empty class of candidates: local peers that receive the stream,
// the replicas among others, or their master. A master with min-replicas-to-write is excluded,
// because a standby must not keep it writable when it is partitioned from its own replicas.
func (c Case) upstreams(others Servers) Servers {
	others = others.Filter(func(s Server) bool { return !s.Loading })
	for _, class := range []Servers{
		c.earlierPeers().Filter(func(s Server) bool {
			return c.Fed(s) && c.sameSlots(s) && !c.Own.has(func(f Server) bool { return f.Addr == s.Follows })
		}),
		others.Filter(func(s Server) bool { return s.Link && (!s.Hidden || s.Mark.State == fleet.SiteFenced) }),
		others.Filter(func(s Server) bool { return s.Master && !s.Counts }),
	} {
		if len(class) > 0 {
			return class
		}
	}
	return nil
}

// keepUpstream decides whether a server keeps its upstream. A working link is dropped only for a better
// one, because the other site may be sending its last writes.
func (c Case) keepUpstream(best Servers) ([]Step, string) {
	self := c.Self
	at := func(s Server) bool { return s.Addr == self.Follows }
	up, answers := slices.Concat(c.earlierPeers(), c.Others).Any(at)
	name := self.Follows.String()
	switch {
	case answers && up.Master && up.Counts:
		return c.park(name + " would count it for min-replicas-to-write"), ""
	case self.Syncing && answers:
		return nil, "receiving a full sync from " + name
	case !slices.ContainsFunc(c.earlierPeers(), at) && !slices.ContainsFunc(c.Others, at):
		return c.park(name + " is not a valid upstream"), ""
	case !self.Link && !self.Syncing && (!answers || c.Same >= stuckAfter):
		return c.park("no replication link to " + name), ""
	case !self.Link:
		return nil, "no replication link to " + name
	case answers && !up.Master && !up.Link && self.Continues(up.SiteData):
		return c.park(name + " has no upstream link"), ""
	case len(best) > 0 && !best.has(at) && c.Same >= time.Second: // the other replies may predate this link
		return c.park(best[0].Addr.String() + " is a better upstream than " + name), ""
	case !c.Fed(self):
		return nil, "no data is arriving from " + name + ": " + c.whyNone()
	}
	return nil, ""
}

// lostData returns a reason to stop replicating if up has an unknown replication history and less
// than half the keys (promise data-wins). Testing for an empty server is not enough, because
// clients can refill it immediately.
func (c Case) lostData(up Server) string {
	all := append(slices.Clone(c.Own), c.Self)
	if c.Memory.State == fleet.SiteDemoting || all.has(func(s Server) bool { return up.Continues(s.SiteData) || s.ReplID == up.ReplID }) {
		return ""
	}
	if more, found := all.Any(func(s Server) bool { return 2*up.Keys < s.Keys }); found {
		return fmt.Sprintf("%s at the other site has %s from a different replication history, and %s here has %d",
			up.Addr, text.Count(int(up.Keys), "key"), more.Node, more.Keys)
	}
	return ""
}

// whyNone explains why no upstream is available.
func (c Case) whyNone() string {
	answering := c.Others.Answering()
	marked, found := answering.Any(func(s Server) bool { return s.Mark != Mark{} })
	switch {
	case c.mismatch != "":
		return c.mismatch
	case len(c.Others) == 0:
		return "[group.site] lists only this group's own servers"
	case len(answering) == 0:
		return "no server at the other site is responding (" + c.Others[0].Error + ")"
	case !found:
		return "the other site is not configured for this one: list this site's servers in [group.site] of the group with the same name there"
	case answering.has(func(s Server) bool { return s.Active(c.Memory.Epoch) }):
		return "the other site has no server to replicate from"
	case marked.Mark.State == fleet.SiteActive:
		return fmt.Sprintf("the other site was recreated: it is active at epoch %d, but this site has seen %d; promote this site, or "+
			"recreate this group too", marked.Mark.Epoch, c.Memory.Epoch)
	}
	return fmt.Sprintf("the other site is not active (%s)", marked.Mark.State)
}

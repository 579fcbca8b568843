package site

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Action is a site-related change that an agent applies to an instance.
type Action string

// The actions.
const (
	// SetMark writes the server's Mark.
	SetMark Action = "mark"
	// Yield pauses a master's writes, waits briefly for one of Successors to catch up, and parks the
	// master.
	Yield Action = "yield"
	// Hide hides a server from sentinels and excludes it from failover.
	Hide Action = "hide"
	// Park makes the server a replica of Nowhere.
	Park Action = "park"
	// Keep saves the server's data to a file. It takes several steps.
	Keep Action = "keep"
	// Follow makes a standby server a replica of To.
	Follow Action = "follow"
	// Stop records that the standby has stopped replicating.
	Stop Action = "stop"
	// Attach adds the server to a serving group as a replica of To, or as master if To is zero.
	Attach Action = "attach"
	// Fence notifies To, a server of the other site, of the higher epoch. Depose also parks it.
	Fence  Action = "fence"
	Depose Action = "depose"
	// Dismiss stops a sentinel and moves its configuration file aside.
	Dismiss Action = "dismiss"
)

// Step is an action with its arguments.
type Step struct {
	Do         Action
	Reason     string
	Self, To   Server
	Successors Servers
	// Unlisted is Case.Unlisted, for the start of a sentinel.
	Unlisted []fleet.Addr
	// Memory is the state that the decision was based on.
	Memory Memory
	// FromSnapshot makes a start load the snapshot with AOF off, the only way to keep the replication ID.
	FromSnapshot bool
}

// Case is the input of a decision.
type Case struct {
	Group  string
	Memory Memory
	// Self is the server's current state. Own has recent replies from its whole group, in order,
	// and Others from the other site.
	Self        Server
	Own, Others Servers
	// Same is the time since the site state, the upstream, the link or the other site's active
	// status last changed.
	Same time.Duration
	// Shard is set in a cluster. Own then covers only that shard, as Others does after Narrowed, which
	// explains in mismatch why it has dropped servers of that shard.
	Shard    Shard
	mismatch string
	// Saved is set if the server is stopped, and its newest data is the snapshot that Memory.Saved names.
	Saved bool
	// Persistent is set if the spec enables the AOF.
	Persistent bool
}

// Next returns the next steps for a reachable server, and what it is waiting for.
func Next(c Case) (steps []Step, waits string) {
	if want := c.Memory.Mark(); !slices.Equal(c.Self.Marks, c.marks()) {
		steps = c.step(SetMark, Server{}, fmt.Sprintf("its site is %s at epoch %d", want.State, want.Epoch))
	}
	own, waits := c.own()
	return slices.Concat(steps, own, c.fence()), waits
}

func (c Case) step(do Action, to Server, reason string) []Step {
	return []Step{{Do: do, Reason: reason, Self: c.Self, To: to, Memory: c.Memory}}
}

func (c Case) park(reason string) []Step {
	switch {
	case c.Self.Parked():
		return nil
	case !c.Self.Master:
		return c.step(Park, Server{}, reason)
	}
	steps := c.step(Yield, Server{}, reason)
	steps[0].Successors = c.Others.Filter(func(s Server) bool { return s.Mark.State == fleet.SiteClaiming })
	return steps
}

func (c Case) own() ([]Step, string) {
	state := c.Memory.State
	because := fmt.Sprintf("its site is %s at epoch %d", state, c.Memory.Epoch)
	switch {
	case state.Serves() && !c.Memory.Detached:
		return nil, ""
	case c.Self.Cluster:
		return c.inClusterMode(because)
	case state.Serves():
		return c.attach()
	case c.Self.Master:
		return c.park(because), ""
	case !c.Self.Hidden:
		return c.step(Hide, Server{}, because), ""
	case state.Follows():
		return c.follow()
	case state == fleet.SiteClaiming:
		return c.resume(), "receiving the other site's remaining writes"
	case state == fleet.SiteChoosing:
		return c.park(because), "waiting for the coordinator to choose the master"
	case state == fleet.SiteFenced && c.Self.Link: // the last writes pass through this replica
		return nil, ""
	}
	return c.park(because), ""
}

// fence returns the steps that fence the other site directly, because its agents may be down or
// partitioned. While this site is claiming, those agents are left to stop their own master, which
// loses no writes. Fence also freezes a server in cluster mode, which loses none either.
func (c Case) fence() (steps []Step) {
	m := c.Memory
	if !m.State.Owns() {
		return nil
	}
	for _, s := range c.Others.Answering() {
		older := s.Mark.State.Owns() && s.Mark.Epoch < m.Epoch
		gaveWay := s.Mark != Mark{} && !s.Mark.State.Owns() && s.Mark.Epoch <= m.Epoch
		switch {
		case s.Master && !s.Cluster && (older || gaveWay) && m.State != fleet.SiteClaiming:
			steps = append(steps, c.step(Depose, s, fmt.Sprintf("%s at the other site accepts writes, but this site has epoch %d", s.Addr, m.Epoch))...)
		case older, gaveWay && s.Cluster && !s.Frozen:
			steps = append(steps, c.step(Fence, s, fmt.Sprintf("%s at the other site has epoch %d, but this site has %d", s.Addr, s.Mark.Epoch, m.Epoch))...)
		}
	}
	return steps
}

// attach assigns a server its first role after a promotion. Sentinel assigns all later roles
// (promise sentinel-owns-master).
func (c Case) attach() ([]Step, string) {
	if !c.Own.Asked() {
		return nil, "querying the other local servers"
	}
	attaching := ""
	if c.Shard.Count > 0 {
		attaching = savingForRestart
	}
	masters := c.Own.Filter(func(s Server) bool {
		loading := s.Cluster && s.Loading // even a replica reports the master role then
		return s.Node != c.Self.Node && s.Master && !loading && s.Active(c.Memory.Epoch)
	})
	switch first := c.Memory.FirstOf(c.Shard.Index) == c.Self.Node; {
	case len(masters) == 1:
		to := masters[0]
		if steps, waits := c.catchUp(to); waits != "" {
			return steps, waits
		}
		if steps := c.park("it will replicate from " + to.Node); c.Self.Follows != to.Addr && steps != nil {
			return steps, ""
		}
		if steps := c.saveData(to, c.Self.Parked()); steps != nil {
			return steps, "saving its data to a file"
		}
		return c.step(Attach, to, "its site was promoted, and "+to.Node+" is the master"), attaching
	case len(masters) > 0:
	case first && !c.Self.Master && c.fellBack():
		return nil, "it was chosen as the master and has lost data since: run redfleet site promote again"
	case first, c.Self.Master:
		return c.step(Attach, Server{}, "its site was promoted, and it is the master"), attaching
	}
	return c.park("its site was promoted"), fmt.Sprintf("%d other local servers report the master role", len(masters))
}

// catchUp keeps a server hidden until it has the rest of the other site's stream from the new master.
// That stream contains the hellos of the other site's sentinels, which the local sentinels would
// otherwise receive and count as peers. It returns no reason to wait once the server can be attached.
func (c Case) catchUp(to Server) (_ []Step, waits string) {
	self, waits := c.Self, "catching up with "+to.Node
	switch lags := self.lags(to); {
	case !self.Hidden, c.Shard.Count > 0: // a cluster has no sentinels
		return nil, ""
	case lags && self.Parked():
		return c.step(Follow, to, "it lacks the other site's last writes, which "+to.Node+" has"), waits
	case lags && self.Follows == to.Addr && (self.Link || self.Syncing || c.Same < stuckAfter):
		return nil, waits
	case !self.Parked(): // only a new link announces the server's address
		return c.park("it will replicate from " + to.Node), waits
	case to.ReplID2 != "" && self.ReplID == to.ReplID && self.Offset > to.Offset: // an outdated reply
		return nil, waits
	}
	return nil, ""
}

// fellBack reports whether the server restarted and a promotion would now choose a peer.
func (c Case) fellBack() bool {
	data := []fleet.SiteData{c.Self.SiteData}
	for _, s := range c.Own.Filter(func(s Server) bool { return s.Node != c.Self.Node && s.Keys > 0 }) {
		data = append(data, s.SiteData)
	}
	return c.Self.Silent < 0 && (Furthest(data) != 0 || c.Self.Keys == 0 && len(data) > 1)
}

// saveData returns a step that saves the data a full sync would replace, or nil if it is already saved
// or not worth saving.
func (c Case) saveData(from Server, worth bool) []Step {
	if !worth || c.Self.Keys == 0 || from.Continues(c.Self.SiteData) || c.Memory.Kept == c.Self.Name() {
		return nil
	}
	return c.step(Keep, from, "a full sync from "+from.Addr.String()+" will replace its data")
}

// Name returns a unique identifier for a parked server's data.
func (s Server) Name() string { return fmt.Sprintf("%s:%s:%d", s.RunID, s.ReplID, s.Offset) }

// Report returns the site report for the coordinator, with Behind unrounded. c.Self is zero unless
// the instance is a reachable server.
func Report(c Case) fleet.SiteReport {
	m, self := c.Memory, c.Self
	r := fleet.SiteReport{Site: m.Site, Detached: m.Detached, Reached: len(c.Others.Answering())}
	r.Rival = m.State.Owns() && c.Others.has(func(s Server) bool { return s.Mark.State.Owns() && s.Mark.Epoch == m.Epoch })
	for i, s := range c.Others.Answering() {
		if i == 0 || s.IssuerTrusted < r.IssuerTrusted {
			r.IssuerTrusted = s.IssuerTrusted
		}
	}
	r.Link = m.State.Follows() && c.Fed(self)
	for _, s := range c.Others.Filter(func(s Server) bool { return r.Link && s.ReplID == self.ReplID }) {
		r.Behind = max(r.Behind, s.Offset-self.Offset)
	}
	if c.Shard.Count > 0 {
		r.Shard = c.shardReport()
		return r
	}
	r.Whole = m.State == fleet.SiteClaiming && self.Answered && !c.Others.has(func(s Server) bool { return s.Master }) &&
		c.Others.has(func(s Server) bool {
			return s.Mark == Mark{m.Epoch, Yielded} && s.Parked() && self.Continues(s.SiteData)
		})
	if r.Whole || m.State == fleet.SiteChoosing && self.Parked() {
		r.Holds = &self.SiteData
	}
	return r
}

// Fed reports whether s receives the stream of the other site's master. The link status is not
// enough, because it stays up for a minute after a network failure.
func (c Case) Fed(s Server) bool {
	at := func(up Server) bool { return s.Link && up.Addr == s.Follows }
	if peer, chained := c.Own.Any(at); chained {
		s = peer
	}
	up, found := c.Others.Any(at)
	return found && (up.Master || up.Link)
}

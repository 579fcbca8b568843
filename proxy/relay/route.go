package relay

import (
	"reflect"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// Gate controls what may be sent to a master.
type Gate int

// Gate values.
const (
	// Closed admits nothing new. Requests in flight complete.
	Closed Gate = iota
	// Listening admits subscriptions and blocking reads, which must reach a new master before any
	// write.
	Listening
	// Open admits everything until Route.Until.
	Open
)

// Route is where a group's commands go.
type Route struct {
	// Shards is sorted by first slot. A non-cluster group has one shard.
	Shards []Shard
	Gate   Gate
	// Held are the slots of a cluster that are about to change their master; see held.
	Held fleet.Slots
	// Until is when the write lease expires; zero means never.
	Until time.Time
	// Servers maps each address that a redirect may use to its cluster member.
	Servers map[fleet.Addr]fleet.Addr
	// RunIDs distinguishes successive processes at an address.
	RunIDs map[fleet.Addr]string
	// Replaced is when the previous process at an address was last seen. Links that connected earlier are dead, although
	// TCP can take minutes to notice that after a power loss.
	Replaced map[fleet.Addr]time.Time
	// Login is a reachable server for password checks.
	Login fleet.Addr
	// Password is the default user's. Locked means no password learned from clients is still valid.
	Password string
	Locked   bool
	// Own is the password of fleet.ForProxy, used instead of Password.
	Own string
	// Lineage changes when writes that were acknowledged may be lost.
	Lineage uint64
	// Commands is the servers' command table: nil until a server answers, empty if it refuses
	// COMMAND.
	Commands map[string]redis.Command
	// Why explains why commands are waiting.
	Why string
}

// Shard is a master and its replicas.
type Shard struct {
	// Master is zero if unknown or unreachable.
	Master fleet.Addr
	// Replicas lists the readable replicas.
	Replicas []fleet.Addr
	Slots    fleet.Slots
}

type server struct {
	addr fleet.Addr
	// master is set if the server was last routed to as a master, and read if it serves the read
	// port.
	master, read bool
	// rests is when dialing may resume, and why is the last dial error.
	rests time.Time
	why   string
	// scripts maps a hash to true if loaded, or false while loading. It is valid only while the
	// server has links, because a restart would otherwise go unnoticed.
	scripts map[scriptHash]bool
	links   int
}

type shard struct {
	master  *server
	readers []*server
	// slot is any slot that the shard owns.
	slot int
}

// routing is the state derived from the route.
type routing struct {
	route   Route
	servers map[fleet.Addr]*server
	shards  []*shard
	// slots is a cluster's slot map. corrected means a MOVED reply has changed it.
	slots     *[fleet.SlotCount]*shard
	corrected bool
	// era counts routing changes.
	era uint64
	// leased means the write lease is valid.
	leased bool
}

// anySlot is the slot of a keyless command.
const anySlot = -1

// Follow replaces the relay's route.
func (r *Relay) Follow(route Route) { r.post(func() { r.follow(route) }) }

// SetGroup applies the relevant settings of the group's record.
func (r *Relay) SetGroup(group fleet.Route) {
	r.post(func() {
		r.unshared, r.successors = group.LimitsClients, group.Successors
		r.renewLogins()
	})
}

func (r *Relay) follow(route Route) {
	before := r.route
	r.route, r.changed = route, true
	r.setTime()
	if r.corrected || !reflect.DeepEqual(before.Shards, route.Shards) || len(before.Commands) != len(route.Commands) {
		r.layOut()
	}
	if route.Password != before.Password || route.Own != before.Own {
		r.renewLogins()
	}
	if route.Locked && !before.Locked {
		r.logOut(login{In: true})
	}
	if !r.Cluster && (before.Gate == Open) != (route.Gate == Open) {
		r.tellOfFailover(route.Gate != Open)
	}
}

// setTime updates now and leased. It also checks the wall clock, since the monotonic clock stops
// during suspend.
func (r *Relay) setTime() {
	r.now = time.Now()
	until := r.route.Until
	r.leased = until.IsZero() || r.now.Before(until) && r.now.Round(0).Before(until.Round(0))
}

func (r *Relay) server(addr fleet.Addr) *server {
	if r.servers[addr] == nil && addr != (fleet.Addr{}) {
		r.servers[addr] = &server{addr: addr}
	}
	return r.servers[addr]
}

// layOut applies the route's shards and retires links to servers that lost their role.
func (r *Relay) layOut() {
	r.shards, r.corrected = nil, false
	r.era++
	if r.Cluster {
		r.slots = new([fleet.SlotCount]*shard)
	}
	masters, read, whole := map[*server]bool{}, map[*server]bool{}, len(r.route.Shards) > 0
	for _, given := range r.route.Shards {
		sh := r.shardOf(given)
		r.shards, masters[sh.master], whole = append(r.shards, sh), true, whole && sh.master != nil
		for _, s := range sh.readers {
			read[s] = true
		}
	}
	for _, l := range all[*link](&r.links) {
		// An unresponsive master may recover, so keep it until it is replaced.
		s := l.server
		left := !read[s] && !masters[s] && (s.master && whole || s.read && !s.master)
		if left || l.key.reads && s.read && !read[s] || !l.key.reads && s.master && !masters[s] && whole {
			if len(r.route.Held) > 0 {
				l.drainMessages()
			}
			l.retire()
		}
	}
	replaced := false
	for _, s := range r.servers {
		replaced = replaced || s.master && !masters[s] && whole
		s.master, s.read = masters[s] || s.master && !whole, read[s]
	}
	for _, s := range all[*session](&r.sessions) {
		s.Scripts.Doubtful = s.Scripts.Doubtful || s.Scripts.Incomplete && replaced
		s.miss(r.Cluster && s.Tracks == broadcast) // there may be a new master to track
	}
}

func (r *Relay) shardOf(given Shard) *shard {
	sh := &shard{master: r.server(given.Master)}
	for _, addr := range given.Replicas {
		sh.readers = append(sh.readers, r.server(addr))
	}
	// Reading from the master needs the command table to filter out writes.
	if len(sh.readers) == 0 && sh.master != nil && len(r.route.Commands) > 0 {
		sh.readers = []*server{sh.master}
	}
	if r.Cluster && len(given.Slots) > 0 {
		sh.slot = given.Slots[0].First
		for slot := range given.Slots.All() {
			r.slots[slot] = sh
		}
	}
	return sh
}

// shard returns the slot's owner, or nil. For anySlot it prefers a shard with a master.
func (r *Relay) shard(slot int) *shard {
	if slot != anySlot && r.slots != nil {
		return r.slots[slot]
	}
	for _, sh := range r.shards {
		if sh.master != nil {
			return sh
		}
	}
	if len(r.shards) == 0 {
		return nil
	}
	return r.shards[0]
}

// correct applies a MOVED redirect to the slot map.
func (r *Relay) correct(slot int, to *server) {
	if sh := r.slots[slot]; sh == nil || sh.master != to {
		r.slots[slot], r.corrected = &shard{master: to, readers: []*server{to}, slot: slot}, true
		to.master = true
		r.era++
	}
}

// target returns the server for a slot, or nil if the session must wait. listens is the request
// flag.
func (s *session) target(slot int, listens bool) *server {
	r := s.relay
	switch sh := r.shard(slot); {
	case sh == nil:
	case s.Reads && len(sh.readers) > 0:
		return sh.readers[s.Home%len(sh.readers)] // same for a whole pool, since SCAN cursors are per server
	case !s.Reads && r.leased && (r.route.Gate == Open || r.route.Gate == Listening && listens):
		return sh.master
	}
	return nil
}

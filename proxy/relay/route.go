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
	// Listening admits subscriptions and blocking reads, which must reach a new master before any write.
	Listening
	// Open admits everything until Route.Until.
	Open
)

// Route is where a group's commands go.
type Route struct {
	// Shards is sorted by first slot. A non-cluster group has one shard.
	Shards []Shard
	Gate   Gate
	// Partial is set while the first poll of a server or sentinel is still open, so Shards may lack a healthy server.
	Partial bool
	// Nearest is nil unless the read port prefers some servers. It then lists them for each of Shards.
	Nearest [][]fleet.Addr
	// Local is true for the servers in the proxy's zone, and lacks those for which that is unknown.
	Local map[fleet.Addr]bool
	// HeldSlots are the slots of a cluster that are about to change their master; see mustHold.
	HeldSlots fleet.Slots
	// Until is when the write lease expires; zero means never.
	Until time.Time
	// Leases is when the write lease on each cluster master expires; see awaitsLease. One that is not listed needs none.
	Leases map[fleet.Addr]time.Time
	// Synchronous means that the master asks for its replies to be held. If it does not, new commands wait from
	// LevelKnownUntil on, because that may have changed; zero means never.
	Synchronous     bool
	LevelKnownUntil time.Time
	// Servers maps each address that a redirect may use to its cluster member.
	Servers map[fleet.Addr]fleet.Addr
	// RunIDs distinguishes successive processes at an address.
	RunIDs map[fleet.Addr]string
	// Replaced is when the previous process at an address was last seen. Links that connected earlier are dead, although
	// TCP can take minutes to notice that after a power loss.
	Replaced map[fleet.Addr]time.Time
	// AuthServer is a reachable server for password checks.
	AuthServer fleet.Addr
	// Password is the default user's. Locked means no password learned from clients is still valid.
	Password string
	Locked   bool
	// ProxyPassword is the password of fleet.ForProxy, which the relay's own commands use instead of Password.
	ProxyPassword string
	// Lineage changes when writes that were acknowledged may be lost.
	Lineage uint64
	// Commands is the servers' command table: nil until a server answers, empty if it refuses COMMAND.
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
	// master is set if the server was last routed to as a master, and read if it serves the read port.
	master, read bool
	locality     Locality
	// leasedUntil is the server's entry in Route.Leases.
	leasedUntil time.Time
	// retryAt is when dialing may resume, and lastError is the last dial error.
	retryAt   time.Time
	lastError string
	// scripts maps a hash to true if loaded, or false while loading. It is valid only while the
	// server has links, because a restart would otherwise go unnoticed.
	scripts map[scriptHash]bool
	links   int
	// barrier is set once the server has been used in a synchronous group.
	barrier *barrier
}

type shard struct {
	master *server
	// readers can serve the read port, and nearest, if there are any, are preferred. Those can be replicas or the master.
	readers, nearest []*server
	// slot is any slot that the shard owns.
	slot int
}

// routeState is the state derived from the route.
type routeState struct {
	route   Route
	servers map[fleet.Addr]*server
	shards  []*shard
	// slots is a cluster's slot map. corrected means a MOVED reply has changed it.
	slots     *[fleet.SlotCount]*shard
	corrected bool
	// migrating has the slots for which a server has replied ASK since the map was built.
	migrating map[int]bool
	// generation counts routing changes.
	generation uint64
	// leased means the write lease is valid, and levelKnown that Route.LevelKnownUntil has not passed.
	leased, levelKnown bool
	// needsRefresh makes the current round end with a call to Watcher.Refresh.
	needsRefresh bool
	// noSharing gives each session its own links; see fleet.Route.LimitsClients.
	noSharing bool
	// keyEvents means that the servers publish keyspace events, according to the spec or because one has arrived.
	keyEvents bool
	// cuttingOver is set while the group is closed by a cutover that moves its clients. Its servers may stay closed until
	// reopenedBy.
	cuttingOver bool
	reopenedBy  time.Time
	// holdsPipelines lets only the sessions continue that have begun a pipeline.
	holdsPipelines bool
	// changed is the result of changedCommands for the route's table.
	changed map[string]bool
}

// anySlot is the slot of a keyless command.
const anySlot = -1

// SetRoute replaces the relay's route.
func (r *Relay) SetRoute(route Route) { r.post(func() { r.applyRoute(route) }) }

// SetGroup applies the relevant settings of the group's record.
func (r *Relay) SetGroup(group fleet.Route) {
	r.post(func() {
		r.noSharing, r.keyEvents, r.auth.successors = group.LimitsClients, group.KeyEvents, group.Successors
		r.synchronous, r.configured = r.synchronous || group.Synchronous, group.Synchronous
		r.applyCutover(group.Cutover)
		r.renewLogins()
	})
}

func (r *Relay) applyRoute(route Route) {
	before := r.route
	r.route, r.work.changed = route, true
	r.synchronous = r.synchronous || route.Synchronous
	r.updateClock()
	if r.corrected || !reflect.DeepEqual(before.Shards, route.Shards) || len(before.Commands) != len(route.Commands) ||
		!reflect.DeepEqual(before.Nearest, route.Nearest) || before.Partial != route.Partial {
		r.applyShards()
	}
	for addr, s := range r.servers {
		s.locality = r.localityOf(addr)
	}
	r.applyLeases()
	if reflect.ValueOf(before.Commands).Pointer() != reflect.ValueOf(route.Commands).Pointer() { // a table is never modified
		r.changed = changedCommands(route.Commands)
	}
	if route.Password != before.Password || route.ProxyPassword != before.ProxyPassword {
		r.renewLogins()
	}
	if route.Locked && !before.Locked {
		r.logOut(login{In: true})
	}
	if !r.Cluster && (before.Gate == Open) != (route.Gate == Open) {
		r.notifyFailover(route.Gate != Open)
	}
}

// updateClock updates now, leased and levelKnown.
func (r *Relay) updateClock() {
	r.now = time.Now()
	r.leased, r.levelKnown = r.before(r.route.Until), r.before(r.route.LevelKnownUntil)
}

// before reports whether until is zero or still ahead. It also checks the wall clock, since the monotonic clock stops
// during suspend.
func (r *Relay) before(until time.Time) bool {
	return until.IsZero() || r.now.Before(until) && r.now.Round(0).Before(until.Round(0))
}

func (r *Relay) server(addr fleet.Addr) *server {
	if r.servers[addr] == nil && addr != (fleet.Addr{}) {
		r.servers[addr] = &server{addr: addr, leasedUntil: r.route.Leases[addr], locality: r.localityOf(addr)}
	}
	return r.servers[addr]
}

// applyShards applies the route's shards and retires links to servers that lost their role.
func (r *Relay) applyShards() {
	r.shards, r.corrected = nil, false
	r.generation++
	before := r.slots
	if r.Cluster {
		r.slots, r.migrating = new([fleet.SlotCount]*shard), map[int]bool{}
	}
	masters, read, complete := map[*server]bool{}, map[*server]bool{}, len(r.route.Shards) > 0
	for i, given := range r.route.Shards {
		sh := r.addShard(given)
		r.shards, masters[sh.master], complete = append(r.shards, sh), true, complete && sh.master != nil
		for _, s := range sh.readers {
			read[s] = true
		}
		if i < len(r.route.Nearest) {
			for _, addr := range r.route.Nearest[i] {
				sh.nearest = append(sh.nearest, r.server(addr))
			}
			read[sh.master] = true // its subscribers stay connected when reads move to a replica
		}
	}
	if r.route.Partial { // closing a link that was inherited in a handover would disconnect its subscriber
		for _, s := range r.servers {
			read[s] = read[s] || s.read
		}
	}
	for _, l := range r.links.all() {
		// An unresponsive master may recover, so keep it until it is replaced.
		s := l.server
		unused := !read[s] && !masters[s]
		left := unused && (s.master && complete || s.read && !s.master)
		lostReadServer := l.key.reads && s.read && !read[s]
		lostMaster := !l.key.reads && s.master && !masters[s] && complete
		if left || lostReadServer || lostMaster {
			if len(r.route.HeldSlots) > 0 {
				l.drainMessages()
			}
			l.retire()
		}
	}
	if r.Cluster && slotsMoved(before, r.slots) {
		r.invalidateMovedKeys()
	}
	replaced := false
	for _, s := range r.servers {
		replaced = replaced || s.master && !masters[s] && complete
		s.master, s.read = masters[s] || s.master && !complete, read[s]
	}
	for _, s := range r.allSessions() {
		s.Scripts.Doubtful = s.Scripts.Doubtful || s.Scripts.Incomplete && replaced
		s.scheduleRestore(r.Cluster && s.Tracks == broadcast) // there may be a new master to track
	}
}

func (r *Relay) addShard(given Shard) *shard {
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

// applyMoved applies a MOVED redirect to the slot map.
func (r *Relay) applyMoved(slot int, to *server) {
	if sh := r.slots[slot]; sh == nil || sh.master != to {
		r.slots[slot], r.corrected = &shard{master: to, readers: []*server{to}, slot: slot}, true
		to.master = true
		r.generation++
		r.invalidateMovedKeys()
	}
}

// target returns the server for a slot, or nil if the session must wait. listens is true for a request that the
// Listening gate admits.
func (s *session) target(slot int, listens bool) *server {
	r := s.relay
	switch sh := r.shard(slot); {
	case sh == nil:
	case s.Reads && len(sh.readers) > 0:
		return s.reader(sh)
	case !s.Reads && r.leased && (r.route.Gate == Open || r.route.Gate == Listening && listens):
		return sh.master
	}
	return nil
}

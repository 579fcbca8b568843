package sim

import (
	"bytes"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// addAnnouncementFaults may schedule a master crash plus a fault while the promotion is announced. The fault hits
// the announcing agent, a sentinel, a server or a whole node. It uses its own random source.
func (s *Schedule) addAnnouncementFaults() {
	r := seededRand(s.Seed).source("words")
	if !s.Evidence || r.IntN(2) == 0 {
		return
	}
	s.Events = append(s.Events, Event{At: 8*time.Second + random(r, 12*time.Second), Kind: KillRedis, Target: "master"})
	kinds := []Kind{KillSelf, FreezeSelf, KillSentinel, KillRedis, PowerOff}
	e := Event{Label: agent.LabelFollow, Point: effect.Before, Nth: 1 + r.IntN(2), Kind: kinds[r.IntN(len(kinds))], Target: "self"}
	if r.IntN(2) == 0 {
		e.Label = agent.LabelAnnounce
	}
	if r.IntN(2) == 0 {
		e.Point = effect.After
	}
	switch e.Kind {
	case KillSentinel, KillRedis, PowerOff:
		e.Target = "n" + strconv.Itoa(1+r.IntN(nodeCount))
	}
	if e.Kind == FreezeSelf || e.Kind == PowerOff {
		e.For = 100*time.Millisecond + random(r, 10*time.Second)
	}
	s.Events = append(s.Events, e)
}

// promotions records the servers that the sentinels of group main have promoted. The zero value is
// ready and safe for concurrent use.
type promotions struct {
	mu  sync.Mutex
	all map[string]bool
}

func (p *promotions) handleEvent(event string) {
	if !strings.HasPrefix(event, "+failover-state-wait-promotion slave ") {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all == nil {
		p.all = map[string]bool{}
	}
	p.all[strings.Fields(event)[2]] = true
}

func (p *promotions) has(server fleet.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all[server.String()]
}

// checkRoleChange checks a role change sent by redfleet against sentinel-owns-master. The target must have
// been promoted by a sentinel and still be master, unless it just exited. words holds the command's
// RESP lines, starting at its name.
func (c *checker) checkRoleChange(p *process, words [][]byte) {
	if c.w.synchronous != nil { // its agents assign the roles
		return
	}
	var to fleet.Addr
	if len(words) > 4 && bytes.EqualFold(words[0], []byte("REPLICAOF")) {
		to.Host = string(words[2])
		to.Port, _ = strconv.Atoi(string(words[4]))
	}
	if c.followsMovedMember(p, to) || c.undoesPromotion(p, to) || to.Host == "NO" && c.reinstatesMaster(p) {
		return
	}
	master := true
	if s := c.w.systemd[to.Host]; s != nil {
		if server := s.serverAt(to.Port); server != nil {
			running, _ := server.Running()
			_, master = server.Peek()
			master = master || !running
		}
	}
	if !master || !c.w.promotions.has(to) {
		c.w.fail("sentinel-owns-master", "%s sent %q to an instance", p.name, bytes.Join(words[:min(len(words), 5)], []byte(" ")))
	}
}

// undoesPromotion reports whether an agent points a server at a failed master that its sentinel still names. It does that
// after a promotion that no sentinel announced.
func (c *checker) undoesPromotion(p *process, to fleet.Addr) bool {
	own, other := c.w.systemd[p.host], c.w.systemd[to.Host]
	if own == nil || other == nil {
		return false
	}
	if server := other.serverAt(to.Port); server != nil {
		if _, well := server.Running(); well && !c.w.partitioned(to.Host) {
			return false
		}
	}
	return slices.Contains(namedOn(own.node), to)
}

// reinstatesMaster reports whether the sender's sentinel names a server that Sentinel has promoted, but that runs as a
// replica. An agent makes that server a master again.
func (c *checker) reinstatesMaster(p *process) bool {
	own := c.w.systemd[p.host]
	return own != nil && slices.ContainsFunc(namedOn(own.node), func(named fleet.Addr) bool {
		host := c.w.systemd[named.Host]
		if host == nil || host.serverAt(named.Port) == nil {
			return false
		}
		_, master := host.serverAt(named.Port).Peek()
		return !master && c.w.promotions.has(named)
	})
}

// namedOn returns the masters in the files of a node's sentinels.
func namedOn(n *node) (masters []fleet.Addr) {
	paths, _ := filepath.Glob(filepath.Join(n.dataDir(), "sentinel-*", "sentinel.conf"))
	for _, path := range paths {
		state, _ := readSentinel(path) // an unreadable file names no master
		for _, m := range state.Masters {
			masters = append(masters, m.Addr)
		}
	}
	return masters
}

// followsMovedMember reports whether an agent points its replica at a second host that took over a
// node's name. That changes an address, not a role.
func (c *checker) followsMovedMember(p *process, to fleet.Addr) bool {
	s := c.w.systemd[p.host]
	if s == nil || !slices.ContainsFunc(c.w.nodes, func(n *node) bool { return n.twinHost() == to.Host }) {
		return false
	}
	own := s.serverAt(to.Port)
	return own != nil && !own.TakesWrites()
}

// serverAt returns the server running on port, or nil.
func (s *systemd) serverAt(port int) *redismodel.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range s.ids() {
		if strings.HasPrefix(string(id), "redis-") && strings.HasSuffix(string(id), "-"+strconv.Itoa(port)) && s.units[id].state == fleet.UnitActive {
			return s.units[id].process
		}
	}
	for _, p := range s.packaged {
		if p.runs() && p.process.Addr().Port == port {
			return p.process
		}
	}
	return nil
}

package cluster

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Machine is a node as the placement sees it.
type Machine struct {
	Name, Zone string
	// Room is how many instances of the cluster it may run.
	Room int
	// Taken are ports that something else has.
	Taken []int
}

// Lay places a new cluster, and deals the slots out evenly. machines are the spec's nodes, in its order.
func Lay(groupID string, g fleet.GroupSpec, machines []Machine) (*fleet.Layout, error) {
	l, err := Relay(groupID, &fleet.Layout{Change: -1}, g, machines)
	if err != nil {
		return nil, err
	}
	for i := range l.Shards {
		s := &l.Shards[i]
		s.Begins = fleet.Slots{{First: i * fleet.SlotCount / g.Shards, Last: (i+1)*fleet.SlotCount/g.Shards - 1}}
		for n := 0; s.Probe == ""; n++ {
			if tag := g.Name + "-" + strconv.Itoa(n); s.Begins.Has(fleet.SlotOf(tag)) {
				s.Probe = tag
			}
		}
	}
	return l, nil
}

// Relay gives the layout with which a cluster comes to another spec. No seat moves that can stay. What is too many is
// marked as leaving: of shards those that were named, and then the last ones; of replicas those on the fullest machines.
func Relay(groupID string, old *fleet.Layout, g fleet.GroupSpec, machines []Machine, leave ...int) (*fleet.Layout, error) {
	if _, why := g.Unplaceable(); why != "" {
		return nil, errors.New(why)
	}
	l := old.Clone()
	l.Change++
	l.Nodes, l.Port, l.Replicas, l.Instances, l.Cluster = slices.Clone(g.Nodes), g.Port, g.Copies()-1, g.Instances, g.Cluster
	p := placing{l: l, machines: machines, copies: g.Copies()}
	p.countShards(g.Shards, leave)
	p.dropSeats()
	for _, p.byZone = range []bool{true, false} {
		if p.tries = mostTries; p.fill() {
			p.name(groupID)
			return l, nil
		}
	}
	return nil, fmt.Errorf("%d shards with %d copies each cannot be placed beside the instances that stay, with no two copies of a shard and fewer than half of the masters on one machine; "+
		"add a node, or allow more on each: instances = %d", g.Shards, g.Copies(), min(fleet.MostSeatsOnNode, g.PerNode()+1))
}

// mostTries bounds the search. The first choice for each seat is nearly always right.
const mostTries = 20000

// placing is a layout on its way.
type placing struct {
	l        *fleet.Layout
	machines []Machine
	copies   int
	// byZone: no zone gets a shard's second copy before each has its first.
	byZone bool
	tries  int
}

func (p *placing) countShards(want int, leave []int) {
	stay, last := 0, 0
	for i := range p.l.Shards {
		s := &p.l.Shards[i]
		if s.Leaves = stay == want || slices.Contains(leave, s.Number); !s.Leaves {
			stay++
		}
		last = max(last, s.Number)
	}
	for ; stay < want; stay++ {
		last++
		p.l.Shards = append(p.l.Shards, fleet.Shard{Number: last})
	}
}

// dropSeats marks those on nodes that left, and those that a shard has too many.
func (p *placing) dropSeats() {
	for _, s := range p.l.Shards {
		for i := range s.Seats {
			s.Seats[i].Leaves = s.Leaves || !slices.Contains(p.l.Nodes, s.Seats[i].Node)
		}
	}
	for _, s := range p.l.Shards {
		for len(staying(s)) > p.copies {
			// Not the first one: those are spread, so that they can be the masters.
			spare := slices.MaxFunc(staying(s)[1:], func(a, b fleet.Seat) int {
				return cmp.Or(cmp.Compare(p.inZone(s, p.machine(a.Node).Zone), p.inZone(s, p.machine(b.Node).Zone)), cmp.Compare(p.seatsOn(a.Node), p.seatsOn(b.Node)))
			})
			s.Seats[slices.Index(s.Seats, spare)].Leaves = true
		}
	}
}

func staying(s fleet.Shard) []fleet.Seat {
	return slices.DeleteFunc(slices.Clone(s.Seats), func(seat fleet.Seat) bool { return seat.Leaves })
}

// fill gives the shard with the fewest copies one more, and so all masters come before the replicas.
func (p *placing) fill() bool {
	var next *fleet.Shard
	fewest := p.copies
	for i := range p.l.Shards {
		if s := &p.l.Shards[i]; !s.Leaves && len(staying(*s)) < fewest {
			next, fewest = s, len(staying(*s))
		}
	}
	if next == nil {
		return Spreads(p.l)
	}
	for _, m := range p.candidates(*next) {
		if p.tries--; p.tries < 0 {
			return false
		}
		if next.Seats = append(next.Seats, fleet.Seat{Node: m.Name}); p.fill() {
			return true
		}
		next.Seats = next.Seats[:len(next.Seats)-1]
	}
	return false
}

// candidates are the machines for one more copy of a shard, the best first.
func (p *placing) candidates(s fleet.Shard) []Machine {
	least := p.copies
	for _, m := range p.machines {
		least = min(least, p.inZone(s, m.Zone))
	}
	ranks := map[string][]int{}
	var free []Machine
	for i, m := range p.machines {
		twice := slices.ContainsFunc(s.Seats, func(seat fleet.Seat) bool { return seat.Node == m.Name })
		if !twice && p.seatsOn(m.Name) < m.Room && (!p.byZone || p.inZone(s, m.Zone) == least) {
			free, ranks[m.Name] = append(free, m), p.rank(s, i)
		}
	}
	slices.SortStableFunc(free, func(a, b Machine) int { return slices.Compare(ranks[a.Name], ranks[b.Name]) })
	return free
}

// rank is less for a better place. A master goes where there are few, by machine and then by zone. A replica goes to another
// zone, to an empty machine, and else to the next one after its master's, so that the replicas are crossed.
func (p *placing) rank(s fleet.Shard, machine int) []int {
	m, own := p.machines[machine], staying(s)
	if len(own) == 0 {
		return []int{p.homes(func(o Machine) bool { return o.Name == m.Name }), p.homes(func(o Machine) bool { return o.Zone == m.Zone }), p.seatsOn(m.Name)}
	}
	home := slices.IndexFunc(p.machines, func(o Machine) bool { return o.Name == own[0].Node })
	return []int{p.inZone(s, m.Zone), p.seatsOn(m.Name), (machine - home + len(p.machines)) % len(p.machines)}
}

func (p *placing) machine(name string) Machine {
	if i := slices.IndexFunc(p.machines, func(m Machine) bool { return m.Name == name }); i >= 0 {
		return p.machines[i]
	}
	return Machine{}
}

// homes counts the shards whose first seat is on such a machine.
func (p *placing) homes(such func(Machine) bool) (n int) {
	for _, s := range p.l.Shards {
		if own := staying(s); len(own) > 0 && such(p.machine(own[0].Node)) {
			n++
		}
	}
	return n
}

func (p *placing) seatsOn(node string) (n int) {
	for _, s := range p.l.Shards {
		for _, seat := range s.Seats {
			if seat.Node == node && !seat.Leaves {
				n++
			}
		}
	}
	return n
}

func (p *placing) inZone(s fleet.Shard, zone string) (n int) {
	for _, seat := range staying(s) {
		if p.machine(seat.Node).Zone == zone {
			n++
		}
	}
	return n
}

// name gives each new seat the lowest port that is free on its node, and an id that no other has had.
func (p *placing) name(groupID string) {
	for place := range len(p.l.Seats()) { // the masters first, so that they have the spec's port
		for _, s := range p.l.Shards {
			if place >= len(s.Seats) || s.Seats[place].ID != "" {
				continue
			}
			seat, port := &s.Seats[place], p.l.Port
			for slices.Contains(p.machine(seat.Node).Taken, port) || slices.ContainsFunc(p.l.Seats(), func(o fleet.Seat) bool { return o.Node == seat.Node && o.Port == port }) {
				port++
			}
			seat.Port, seat.ID = port, ID(groupID, seat.Node, port, p.l.Change)
		}
	}
}

// ID is 40 hex digits, the same for the same parts.
func ID(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return hex.EncodeToString(sum[:20])
}

package cluster

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Node describes a node for placement.
type Node struct {
	Name, Zone string
	// Area is the failure domain that contains Zone, if there is one. On Kubernetes, Zone is the node that runs the pod,
	// and Area is that node's zone.
	Area string
	// MaxInstances is the node's limit on instances of this cluster.
	MaxInstances int
	// Taken lists the ports used for other purposes.
	Taken []int
	// Masters and Down list the ports of the node's current masters and failed instances.
	Masters, Down []int
}

// Place places a new cluster and divides the slots evenly. machines must be in spec order.
func Place(groupID string, g fleet.GroupSpec, machines []Node) (*fleet.Layout, error) {
	l, err := PlaceChange(groupID, &fleet.Layout{Change: -1}, g, machines)
	if err != nil {
		return nil, err
	}
	for i := range l.Shards {
		s := &l.Shards[i]
		s.Begins = evenShare(i, g.Shards)
		s.Probe = probeTag(g.Name, s.Begins)
	}
	return l, nil
}

// probeTag returns a hash tag that falls into one of the slots, which must not be empty.
func probeTag(group string, slots fleet.Slots) string {
	for n := 0; ; n++ {
		if tag := group + "-" + strconv.Itoa(n); slots.Has(fleet.SlotOf(tag)) {
			return tag
		}
	}
}

// PlaceChange returns the layout that takes a cluster from old to the spec g. An instance moves only if
// it must, or if its node is over capacity or has two more instances than another. Surplus
// instances and shards are marked as leaving. Shards in leave or already leaving go first, then the
// last ones. salt is mixed into new node IDs.
func PlaceChange(salt string, old *fleet.Layout, g fleet.GroupSpec, machines []Node, leave ...int) (*fleet.Layout, error) {
	if _, why := g.Unplaceable(); why != "" {
		return nil, errors.New(why)
	}
	l := old.Clone()
	l.Change++
	l.Nodes = slices.Clone(g.Nodes)
	l.Port = g.Port
	l.Replicas = g.Copies() - 1
	l.Instances = g.Instances
	l.Cluster = g.Cluster
	p := placing{l: l, nodes: machines, copies: g.Copies()}
	p.countShards(g.Shards, leave)
	p.dropSurplus()
	p.fill()
	for range 2 * len(l.Members()) * len(l.Members()) { // each move lowers the overflow or the sum of squared counts
		move := p.bestMove()
		if move == nil {
			break
		}
		move()
	}
	if at := slices.IndexFunc(machines, p.crowded); at >= 0 {
		return nil, fmt.Errorf("%w: %s would run %d, but its limit is %d", ErrDoesNotFit, machines[at].Name, p.membersOn(machines[at].Name), machines[at].MaxInstances)
	}
	if !Spreads(l) {
		return nil, fmt.Errorf("%w: one node would have at least half of the masters, so no failover would be possible after its loss", ErrDoesNotFit)
	}
	return l, p.assignIDs(salt)
}

// ErrDoesNotFit indicates that placement needs more nodes or more instances per node.
var ErrDoesNotFit = errors.New("the instances do not fit on the nodes")

// placing is a layout under construction.
type placing struct {
	l      *fleet.Layout
	nodes  []Node
	copies int
}

func (p *placing) countShards(want int, leave []int) {
	stay, last := 0, p.l.Numbered
	was := slices.Clone(p.l.Shards)
	for _, leaves := range []bool{false, true} {
		for i, s := range was {
			if s.Leaves != leaves {
				continue
			}
			p.l.Shards[i].Leaves = stay == want || slices.Contains(leave, s.Number)
			if !p.l.Shards[i].Leaves {
				stay++
			}
			last = max(last, s.Number)
		}
	}
	for ; stay < want; stay++ {
		last++
		p.l.Shards = append(p.l.Shards, fleet.Shard{Number: last})
	}
}

// dropSurplus marks surplus instances and those on removed nodes as leaving.
func (p *placing) dropSurplus() {
	for _, s := range p.l.Shards {
		for i := range s.Members {
			s.Members[i].Leaves = s.Leaves || !slices.Contains(p.l.Nodes, s.Members[i].Node)
		}
	}
	for _, s := range p.l.Shards {
		for len(staying(s)) > p.copies {
			spare := slices.MaxFunc(staying(s), func(a, b fleet.ShardMember) int { return slices.Compare(p.removalScore(s, a), p.removalScore(s, b)) })
			s.Members[slices.Index(s.Members, spare)].Leaves = true
		}
	}
}

// removalScore scores an instance for removal, highest first. The criteria, in order, are: down, sharing a
// zone, not a master, on a fuller node, and newer.
func (p *placing) removalScore(s fleet.Shard, member fleet.ShardMember) []int {
	m := p.node(member.Node)
	return []int{boolToInt(slices.Contains(m.Down, member.Port)), p.inZone(s, m.Zone), boolToInt(!slices.Contains(m.Masters, member.Port)), p.membersOn(m.Name), slices.Index(s.Members, member)}
}

func boolToInt(holds bool) int {
	if holds {
		return 1
	}
	return 0
}

func (p *placing) crowded(m Node) bool { return p.membersOn(m.Name) > m.MaxInstances }

// bestMove returns a move of one instance off a node that is over capacity or has two more than another, or nil.
func (p *placing) bestMove() (move func()) {
	var best []int
	members := map[string]int{}
	for _, m := range p.nodes {
		members[m.Name] = p.membersOn(m.Name)
	}
	for i := range p.l.Shards {
		s := &p.l.Shards[i]
		for _, member := range staying(*s) {
			from := p.node(member.Node)
			has := members[from.Name]
			for _, to := range p.nodes {
				gets := members[to.Name] + 1
				if gets > to.MaxInstances || has <= from.MaxInstances && gets >= has || on(staying(*s), to.Name) >= 0 {
					continue
				}
				// Worsen the shard's zone spread only if the node is over capacity.
				worse := to.Zone != from.Zone && p.inZone(*s, to.Zone) >= p.inZone(*s, from.Zone)
				worseArea := to.Area != from.Area && p.inArea(*s, to.Area) >= p.inArea(*s, from.Area)
				cost := []int{boolToInt(worse), boolToInt(worseArea), boolToInt(member.ID != "" && on(s.Members, to.Name) < 0), -has, gets, boolToInt(slices.Contains(from.Masters, member.Port)), -slices.Index(s.Members, member)}
				if (!worse || has > from.MaxInstances) && (best == nil || slices.Compare(cost, best) < 0) {
					best, move = cost, func() { shift(s, member, to.Name) }
				}
			}
		}
	}
	return move
}

// shift moves an instance to node, reusing the shard's departing instance there if any.
func shift(s *fleet.Shard, member fleet.ShardMember, node string) {
	if there := on(s.Members, node); there >= 0 {
		s.Members[there].Leaves = false
	} else {
		s.Members = append(s.Members, fleet.ShardMember{Node: node})
	}
	if at := slices.Index(s.Members, member); member.ID == "" {
		s.Members = slices.Delete(s.Members, at, at+1)
	} else {
		s.Members[at].Leaves = true
	}
}

func on(members []fleet.ShardMember, node string) int {
	return slices.IndexFunc(members, func(member fleet.ShardMember) bool { return member.Node == node })
}

func staying(s fleet.Shard) []fleet.ShardMember {
	return slices.DeleteFunc(slices.Clone(s.Members), func(member fleet.ShardMember) bool { return member.Leaves })
}

// fill adds the missing instances to the shards round-robin. It can overfill a node.
func (p *placing) fill() {
	for has := range p.copies {
		for i := range p.l.Shards {
			s := &p.l.Shards[i]
			if s.Leaves || len(staying(*s)) > has {
				continue
			}
			free := slices.DeleteFunc(slices.Clone(p.nodes), func(m Node) bool { return on(s.Members, m.Name) >= 0 })
			best := slices.MinFunc(free, func(a, b Node) int { return slices.Compare(p.rank(*s, a), p.rank(*s, b)) })
			s.Members = append(s.Members, fleet.ShardMember{Node: best.Name})
		}
	}
}

// rank scores a node for a new instance, lowest first. A master prefers free capacity, then few
// masters on the node, then in the zone. A replica prefers another zone, then an emptier node, then
// the node after its master's, which staggers the replicas.
func (p *placing) rank(s fleet.Shard, m Node) []int {
	own, members := staying(s), p.membersOn(m.Name)
	if len(own) == 0 {
		return []int{boolToInt(members >= m.MaxInstances), p.firstInstancesOn(func(o Node) bool { return o.Name == m.Name }),
			p.firstInstancesOn(func(o Node) bool { return o.Zone == m.Zone }), p.firstInstancesOn(func(o Node) bool { return o.Area == m.Area }), members}
	}
	return []int{p.inZone(s, m.Zone), p.inArea(s, m.Area), members, (p.index(m.Name) - p.index(own[0].Node) + len(p.nodes)) % len(p.nodes)}
}

func (p *placing) index(node string) int {
	return slices.IndexFunc(p.nodes, func(m Node) bool { return m.Name == node })
}

// node returns the named node, which must be in the spec.
func (p *placing) node(node string) Node { return p.nodes[p.index(node)] }

// firstInstancesOn counts the shards whose first instance is on a node that satisfies such.
func (p *placing) firstInstancesOn(such func(Node) bool) (n int) {
	for _, s := range p.l.Shards {
		if own := staying(s); len(own) > 0 && such(p.node(own[0].Node)) {
			n++
		}
	}
	return n
}

func (p *placing) membersOn(node string) (n int) {
	for _, s := range p.l.Shards {
		for _, member := range s.Members {
			if member.Node == node && !member.Leaves {
				n++
			}
		}
	}
	return n
}

func (p *placing) inZone(s fleet.Shard, zone string) int {
	return p.copiesOn(s, func(m Node) bool { return m.Zone == zone })
}

func (p *placing) inArea(s fleet.Shard, area string) int {
	return p.copiesOn(s, func(m Node) bool { return m.Area == area })
}

func (p *placing) copiesOn(s fleet.Shard, such func(Node) bool) (n int) {
	for _, member := range staying(s) {
		if such(p.node(member.Node)) {
			n++
		}
	}
	return n
}

// assignIDs assigns each new instance a unique ID and the lowest free port whose bus port is free.
func (p *placing) assignIDs(salt string) error {
	for place := range len(p.l.Members()) { // the masters first, so that they have the spec's port
		for _, s := range p.l.Shards {
			if place >= len(s.Members) || s.Members[place].ID != "" {
				continue
			}
			member, port := &s.Members[place], p.l.Port
			for range math.MaxUint16 {
				if !p.taken(member.Node, port) {
					break
				}
				port++
			}
			if port+fleet.BusOffset > math.MaxUint16 {
				return fmt.Errorf("the next free port on %s is %d, and its cluster bus would be at %d, above %d; use other nodes", member.Node, port, port+fleet.BusOffset, math.MaxUint16)
			}
			member.Port, member.ID = port, ID(salt, member.Node, port, p.l.Change)
		}
	}
	return nil
}

func (p *placing) taken(node string, port int) bool {
	others := p.node(node).Taken
	return slices.Contains(others, port) || slices.Contains(others, port+fleet.BusOffset) ||
		slices.ContainsFunc(p.l.Members(), func(o fleet.ShardMember) bool { return o.Node == node && o.Port == port })
}

// ID derives a deterministic cluster node ID of 40 hex digits from parts.
func ID(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return hex.EncodeToString(sum[:20])
}

// evenShare returns the slots of the shard at an index, if all have equally many.
func evenShare(i, shards int) fleet.Slots {
	return fleet.Slots{{First: i * fleet.SlotCount / shards, Last: (i+1)*fleet.SlotCount/shards - 1}}
}

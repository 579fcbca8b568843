package routing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// clusterOf returns a cluster with the masters n1 to n<shards>, followed by their replicas in rounds.
func clusterOf(shards, replicas int) (nodes []nodesconf.Node) {
	for i := range shards * (1 + replicas) {
		n := nodesconf.Node{ID: fmt.Sprint(i + 1), Addr: addr(i + 1), Epoch: uint64(i%shards + 1)}
		if i < shards {
			n.Slots = fleet.Slots{{First: i * 100, Last: i*100 + 99}}
		} else {
			n.Replica, n.Follows = true, fmt.Sprint(i%shards+1)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// replaced returns the nodes after the replica n<by> has replaced n1, which follows it.
func replaced(nodes []nodesconf.Node, by int) []nodesconf.Node {
	nodes = slices.Clone(nodes)
	nodes[by-1].Replica, nodes[by-1].Follows, nodes[by-1].Slots, nodes[by-1].Epoch = false, "", nodes[0].Slots, 99
	nodes[0].Replica, nodes[0].Follows, nodes[0].Slots = true, nodes[by-1].ID, nil
	return nodes
}

// polls feeds ClusterLeases with answers, in a cluster whose node timeout is 5 s.
type polls struct {
	nodes  []nodesconf.Node
	facts  Facts
	memory Memory
	leases Leases
}

func newPolls(nodes []nodesconf.Node) *polls {
	return &polls{nodes: nodes, facts: Facts{Witnesses: map[fleet.Addr]Witness{}, NodeTimeout: 5 * time.Second}}
}

// answer lets servers answer with a view at ms.
func (p *polls) answer(ms int, view []nodesconf.Node, serves bool, servers ...int) {
	p.facts.Servers = nil
	for _, n := range servers {
		p.facts.Witnesses[addr(n)] = NewWitness(nodesconf.View{Nodes: view}, serves, at(ms))
		p.facts.Servers = append(p.facts.Servers, Server{PollResult: PollResult{Addr: addr(n), SentAt: at(ms)}})
	}
	p.memory, p.leases = ClusterLeases(p.memory, p.facts, p.nodes)
}

// writable reports whether the master n may be written to at ms.
func (p *polls) writable(n, ms int) bool {
	until, needed := p.leases.Until[addr(n)]
	return !needed || at(ms).Before(until)
}

func TestWhoConfirmsAMaster(t *testing.T) {
	suspected := clusterOf(3, 1)
	suspected[0].Failing = true
	resharded := clusterOf(3, 1)
	resharded[0].Slots, resharded[1].Slots, resharded[1].Epoch = fleet.Slots{{First: 1, Last: 99}}, fleet.Slots{{}, {First: 100, Last: 199}}, 99
	for _, c := range []struct {
		name string
		// view is what the servers answer, if it differs from nodes.
		nodes, view []nodesconf.Node
		answering   []int
		want        bool
	}{
		{"only the master", clusterOf(3, 1), nil, []int{1}, false},
		{"one more master of three", clusterOf(3, 1), nil, []int{1, 3}, true},
		{"the others, while the master is slow", clusterOf(3, 1), nil, []int{2, 3}, true},
		{"half of the masters", clusterOf(4, 1), nil, []int{1, 2}, false},
		{"three masters of five", clusterOf(5, 1), nil, []int{1, 2, 5}, true},
		{"the replicas of other shards", clusterOf(3, 1), nil, []int{1, 5, 6}, false},
		{"its only replica", clusterOf(3, 1), nil, []int{1, 4}, true},
		{"one of two replicas", clusterOf(3, 2), nil, []int{1, 4}, false},
		{"both replicas", clusterOf(3, 2), nil, []int{1, 4, 7}, true},
		{"a shard without replicas", clusterOf(3, 0), nil, []int{1}, true},
		{"the only shard", clusterOf(1, 1), nil, []int{1}, true},
		{"servers that suspect it", clusterOf(3, 1), suspected, []int{2, 3, 4}, false},
		{"servers that know its successor", clusterOf(3, 1), replaced(clusterOf(3, 1), 4), []int{2, 3, 4}, false},
		{"servers that have seen a slot move", clusterOf(3, 1), resharded, []int{2}, true},
	} {
		p := newPolls(c.nodes)
		if c.view == nil {
			c.view = c.nodes
		}
		if p.answer(0, c.view, true, c.answering...); p.writable(1, 999) != c.want {
			t.Errorf("%s: writable is not %t", c.name, c.want)
		}
		if len(p.leases.Until) > 0 && p.writable(1, 1000) {
			t.Errorf("%s: the lease does not expire", c.name)
		}
	}
}

func TestNewMasterNeedsNoNewPoll(t *testing.T) {
	before := clusterOf(3, 1)
	p := newPolls(before)
	p.answer(0, before, true, 2, 3)
	p.nodes = replaced(before, 4)
	if p.answer(100, nil, true); len(p.leases.Until) != 3 || !p.writable(4, 100) {
		t.Errorf("got %v", p.leases.Until)
	}
}

func TestUnconfirmedMasterIsUsedAgain(t *testing.T) {
	always := func(int) bool { return true }
	for _, c := range []struct {
		name string
		// answers and serves describe the master at a time. No other server answers after 0.
		answers, serves func(ms int) bool
		want            string
	}{
		{"only the proxy is cut off", always, always, "held at 1000, writable at 11000"},
		{"the master is partitioned", always, func(ms int) bool { return ms < 10300 }, "held at 1000"},
		{"it stops serving later", always, func(ms int) bool { return ms < 15000 }, "held at 1000, writable at 11000, held at 15000"},
		{"the proxy was stalled", func(ms int) bool { return ms >= 15000 }, always, "held at 1000, writable at 25000"},
		{"the master was frozen", func(ms int) bool { return ms < 2000 || ms >= 12000 }, always, "held at 1000, writable at 22000"},
		{"the proxy is idle", func(ms int) bool { return ms%2000 == 0 && ms <= 12000 }, always, "held at 1000, writable at 12000, held at 13000"},
	} {
		p, got, was := newPolls(clusterOf(3, 1)), "", true
		p.answer(0, p.nodes, true, 1, 2, 3, 4, 5, 6)
		for ms := 250; ms < 30000; ms += 250 {
			if c.answers(ms) {
				p.answer(ms, p.nodes, c.serves(ms), 1)
			}
			if now := p.writable(1, ms); now != was {
				got, was = got+fmt.Sprintf(", %s at %d", map[bool]string{false: "held", true: "writable"}[now], ms), now
			}
		}
		if got != ", "+c.want {
			t.Errorf("%s: got%s", c.name, got)
		}
		if p.answer(30000, p.nodes, true, 1, 4); !p.writable(1, 30000) || len(p.leases.Held) > 0 {
			t.Errorf("%s: a confirmation does not end the hold", c.name)
		}
	}
}

// TestHeldIgnoresFirstAnswer checks that an idle proxy, whose leases expire between polls, reports no hold.
func TestHeldIgnoresFirstAnswer(t *testing.T) {
	p := newPolls(clusterOf(3, 1))
	p.answer(0, p.nodes, true, 1, 2, 3)
	if p.answer(2000, p.nodes, true, 1); len(p.leases.Held) > 0 {
		t.Errorf("after the master's answer alone: %v", p.leases.Held)
	}
	if p.answer(4000, p.nodes, true, 1); !slices.Equal(p.leases.Held, []fleet.Addr{addr(1)}) {
		t.Errorf("after its second answer: %v", p.leases.Held)
	}
}

// BenchmarkLargestCluster measures the decisions that follow each poll.
func BenchmarkLargestCluster(b *testing.B) {
	p := newPolls(clusterOf(fleet.MaxClusterInstances/2, 1))
	var all []int
	for i := range p.nodes {
		all = append(all, i+1)
	}
	p.answer(0, p.nodes, true, all...)
	views := []View{{PollResult: PollResult{SentAt: at(0)}, View: nodesconf.View{Nodes: p.nodes}, Serves: true}}
	for b.Loop() {
		m, routes := Cluster(p.memory, p.facts, views)
		ClusterLeases(m, p.facts, routes.Nodes)
	}
}

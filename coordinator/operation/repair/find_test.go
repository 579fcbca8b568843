package repair

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

var update = flag.Bool("update", false, "regenerate the golden file")

// fixture is a cluster with shards a, b and c. In shard a, a1 is master at epoch 1, and a2 and a3 are
// replicas.
type fixture struct {
	Seen
	choice fleet.RepairChoice
}

func set(text string) fleet.Slots {
	s, _ := fleet.ParseSlots(text)
	return s
}

func newFixture() *fixture {
	f := &fixture{Seen: Seen{Layout: &fleet.Layout{}, Views: map[string]nodesconf.View{}, Holds: map[string]fleet.Slots{}}}
	var nodes []nodesconf.Node
	for i, slots := range []string{"0-99", "100-199", "200-16383"} {
		shard, letter := fleet.Shard{Number: i + 1}, string(rune('a'+i))
		for n := 1; n <= 3; n++ {
			shard.Members = append(shard.Members, fleet.ShardMember{ID: fmt.Sprint(letter, n), Node: letter, Port: n})
		}
		nodes = append(nodes, nodesconf.Node{ID: letter + "1", Epoch: uint64(i + 1), Slots: set(slots)},
			nodesconf.Node{ID: letter + "2", Replica: true, Follows: letter + "1"}, nodesconf.Node{ID: letter + "3", Replica: true, Follows: letter + "1"})
		f.Layout.Shards = append(f.Layout.Shards, shard)
	}
	for _, n := range nodes {
		f.Views[n.ID] = nodesconf.View{Myself: n.ID, Nodes: slices.Clone(nodes), Migrating: map[int]string{}, Importing: map[int]string{}}
	}
	return f
}

// edit changes the entry for id in the views named in by, or in all views.
func (f *fixture) edit(id string, change func(*nodesconf.Node), by ...string) {
	for own, v := range f.Views {
		if len(by) > 0 && !slices.Contains(by, own) {
			continue
		}
		if _, known := v.Node(id); !known {
			v.Nodes = append(v.Nodes, nodesconf.Node{ID: id, Addr: fleet.Addr{Host: "h", Port: 1}})
		}
		change(&v.Nodes[slices.IndexFunc(v.Nodes, func(n nodesconf.Node) bool { return n.ID == id })])
		f.Views[own] = v
	}
}

func (f *fixture) owns(id, slots string, by ...string) {
	f.edit(id, func(n *nodesconf.Node) { n.Slots = set(slots) }, by...)
}

func (f *fixture) master(id, slots string, epoch uint64, by ...string) {
	f.edit(id, func(n *nodesconf.Node) { *n = nodesconf.Node{ID: id, Slots: set(slots), Epoch: epoch} }, by...)
}

func (f *fixture) kill(ids ...string) {
	for _, id := range ids {
		delete(f.Views, id)
		f.edit(id, func(n *nodesconf.Node) { n.Failing = true })
	}
}

// emptied moves the slots of shard 2 to shard 1, then kills shard 2.
func (f *fixture) emptied() {
	f.owns("b1", "")
	f.owns("a1", "0-199")
	f.kill("b1", "b2", "b3")
}

// splitShard promotes b2 before it learns of b1's last ten slots.
func (f *fixture) splitShard() {
	f.owns("b1", "190-199")
	f.master("b2", "100-189", 4)
	f.Holds["b1"], f.Holds["b2"], f.Twice = set("195"), set("100,195"), set("195")
}

const stranger = "0123456789"

type observation struct {
	name string
	make func(*fixture)
}

func absences() []observation {
	lost := func(f *fixture) { f.kill("b1"); f.Copies = map[string]Copy{"b2": {7, 50}, "b3": {1, 51}} }
	return []observation{
		{"well", func(*fixture) {}},
		{"a replica is down", func(f *fixture) { f.kill("a2") }},
		{"nobody answers", func(f *fixture) { clear(f.Views) }},
		{"a master that others reach", func(f *fixture) { f.kill("b1"); f.edit("b1", func(n *nodesconf.Node) { n.Failing = false }, "c2") }},
		{"a master is lost", func(f *fixture) { lost(f); delete(f.Views, "a3"); f.choice.GiveUp = []int{2} }},
		{"promote", func(f *fixture) { lost(f); f.choice.Promote = []string{"b2", "a2"} }},
		{"promote one that is out of date", func(f *fixture) {
			lost(f)
			f.owns("b1", "99-199", "b3")
			f.owns("b1", "", "b2")
			f.choice.Promote = []string{"b3"}
			f.edit("a1", func(n *nodesconf.Node) { n.Epoch = 9 })
		}},
		{"promote one that knows only some slots", func(f *fixture) { lost(f); f.owns("b1", "100-189", "b2"); f.choice.Promote = []string{"b2"} }},
		{"its successor has the keys", func(f *fixture) { f.splitShard(); f.kill("b1", "b3") }},
		{"the other master has no such keys", func(f *fixture) { f.splitShard(); f.kill("b1", "b3"); f.Holds["b2"] = set("100") }},
		{"a replica may have newer keys than the successor", func(f *fixture) { f.splitShard(); f.kill("b1") }},
		{"the only replica is out of date", func(f *fixture) { f.kill("b1", "b2"); f.owns("b1", "100-200", "b3") }},
		{"two shards are lost", func(f *fixture) { f.kill("b1", "b2", "b3", "a1", "a3"); f.choice.GiveUp = []int{3} }},
		{"give up", func(f *fixture) { f.kill("b1", "b2", "b3"); f.choice.GiveUp = []int{2} }},
		{"give up, and no master is left", func(f *fixture) { f.kill("a1", "b1", "b2", "b3", "c1"); f.choice.GiveUp = []int{2} }},
		{"an old master whose heir is silent", func(f *fixture) { f.master("a2", "0-99", 4, "b1"); f.kill("a2") }},
		{"a silent one under the same epoch", func(f *fixture) { f.master("a2", "0-99", 1, "b1"); f.kill("a2") }},
		{"a stranger has slots", func(f *fixture) { f.owns("a1", "0-89"); f.master(stranger, "90-99", 4) }},
		{"forget it", func(f *fixture) {
			f.owns("a1", "0-89")
			f.master(stranger, "90-99", 4)
			f.choice.Forget = []string{stranger}
		}},
		{"strangers", func(f *fixture) {
			f.edit("failing", func(n *nodesconf.Node) { n.Failing = true })
			f.edit("noaddr", func(n *nodesconf.Node) { n.NoAddr = true })
			f.edit("being-met", func(n *nodesconf.Node) { n.Handshake = true })
			for _, id := range []string{"retired", stranger, "chosen"} {
				f.edit(id, func(*nodesconf.Node) {})
			}
			delete(f.Views, "c3")
			f.Layout.Retired, f.choice.Forget = []string{"retired"}, []string{"chosen"}
		}},
	}
}

func owners() []observation {
	both := func(f *fixture) { f.owns("b1", "98-199", "b1"); f.Twice = set("99,300") }
	return []observation{
		{"two claim", func(f *fixture) { f.owns("c1", "199-16383", "c1") }},
		{"two claim, the first under the higher epoch", func(f *fixture) { f.master("a1", "0-100", 4, "a1") }},
		{"two claim under one epoch", func(f *fixture) { f.master("a1", "0-100", 2, "a1") }},
		{"two of one shard claim", func(f *fixture) { f.master("b2", "100-199", 4, "b2") }},
		{"a split shard", (*fixture).splitShard},
		{"split, and the old master has more", func(f *fixture) { f.owns("b1", "101-199"); f.master("b2", "100", 4) }},
		{"split in halves", func(f *fixture) { f.owns("b1", "150-199"); f.master("b2", "100-149", 4) }},
		{"split while slots are open", func(f *fixture) {
			f.splitShard()
			f.Views["a1"].Migrating[1], f.Views["b1"].Importing[1] = "b1", "a1"
		}},
		{"two masters without slots", func(f *fixture) { f.owns("a1", "0-199"); f.owns("b1", ""); f.master("b2", "", 0) }},
		{"two claim the same keys", both},
		{"keep 1", func(f *fixture) { both(f); f.choice.Keep = 1 }},
		{"keep 2", func(f *fixture) { both(f); f.choice.Keep = 2 }},
		{"nobody owns", func(f *fixture) {
			f.owns("a1", "5-99")
			f.owns("b1", "100-149,160-179,190-197")
			f.owns("b1", "100-150,160-179,190-197", "b2")
			f.owns("c1", "150,200-16000", "a2")
			f.owns("c1", "200-16000", "a1", "a3", "b1", "b2", "b3", "c1", "c2", "c3")
			f.Holds["c1"] = set("185,300")
		}},
		{"nobody owns, beside a later shard", func(f *fixture) { f.owns("a1", "200-16383"); f.owns("c1", "1-99") }},
		{"nobody owns any", func(f *fixture) {
			for _, id := range []string{"a1", "b1", "c1"} {
				f.owns(id, "")
			}
		}},
		{"nobody owns, and a shard is away", func(f *fixture) { f.emptied(); f.owns("a1", "0-190") }},
		{"give that up", func(f *fixture) { f.emptied(); f.owns("a1", "0-190"); f.choice.GiveUp = []int{2} }},
		{"only replicas", func(f *fixture) {
			for _, id := range []string{"a1", "b1", "c1"} {
				f.owns(id, "")
				f.kill(id)
			}
			f.choice.GiveUp = []int{1, 2, 3}
		}},
		{"some disagree", func(f *fixture) {
			f.owns("b1", "101-199", "c1")
			f.owns("b1", "100-198", "a2")
			v := f.Views["a3"]
			v.Nodes = v.Nodes[:3]
			f.Views["a3"] = v
		}},
		{"one disagrees", func(f *fixture) { f.owns("b1", "101-199", "c1") }},
	}
}

func openings() []observation {
	astray := func(f *fixture) {
		f.Holds["b1"], f.Holds["c1"], f.Twice = set("1-2,100"), set("1"), set("2")
		f.Views["b1"].Importing[2] = "a1"
	}
	indexed := func(f *fixture) {
		f.HasModules, f.Holds["b1"], f.Views["b1"].Importing[1] = true, set("1,100,300"), "a1"
	}
	away := func(f *fixture) { f.emptied(); f.Views["a1"].Migrating[5], f.Views["a1"].Migrating[6] = "b1", stranger }
	return []observation{
		{"open", func(f *fixture) {
			for _, slot := range []int{1, 2, 3} {
				f.Views["a1"].Migrating[slot] = "b2"
			}
			f.Views["a1"].Migrating[4], f.Views["a1"].Migrating[150] = "a2", "c1"
			f.Views["b1"].Importing[1], f.Views["c1"].Importing[7] = "a1", "a1"
			f.Holds["b1"], f.Twice = set("2"), set("2")
			f.owns("c1", "201-16383", "a2")
		}},
		{"open towards a shard without slots", func(f *fixture) {
			f.owns("a1", "0-199")
			f.master("b1", "", 2)
			f.master("b2", "", 0)
			f.Views["a1"].Migrating[1], f.Views["b1"].Importing[1] = "b1", "a1"
			f.Views["a1"].Migrating[2], f.Views["b2"].Importing[2] = "b2", "a1"
		}},
		{"a master without slots beside the owner", func(f *fixture) { f.master("a1", "", 1); f.master("a2", "0-99", 4); f.Holds["a1"] = set("1") }},
		{"the target has missed a failover of the source", func(f *fixture) {
			f.Views["b1"].Importing[0], f.Views["b1"].Importing[1], f.Holds["b1"] = "a2", "a2", set("1")
			f.owns("a1", "2-99", "b1")
		}},
		{"astray", astray},
		{"keep the owner's", func(f *fixture) { astray(f); f.choice.Keep = 1 }},
		{"keep the other's", func(f *fixture) { astray(f); f.choice.Keep = 2 }},
		{"keys of a module, whose slots a restart has opened", indexed},
		{"move the keys of a module", func(f *fixture) { indexed(f); f.choice.Keep = 2 }},
		{"keys of one other shard, with modules", func(f *fixture) { indexed(f); f.Holds["b1"] = set("1,100") }},
		{"keys of two other shards, without modules", func(f *fixture) { indexed(f); f.HasModules = false }},
		{"open towards who is away", away},
		{"do without them", func(f *fixture) { away(f); f.choice.GiveUp, f.choice.Forget = []int{2}, []string{stranger} }},
	}
}

// TestFind compares the findings with testdata/found.txt, which -update rewrites.
func TestFind(t *testing.T) {
	var got strings.Builder
	for _, c := range slices.Concat(absences(), owners(), openings()) {
		fx := newFixture()
		c.make(fx)
		fmt.Fprintln(&got, "#", c.name)
		for _, f := range Find(fx.Seen, fx.choice) {
			fmt.Fprintln(&got, strings.TrimSpace(f.What+" | "+f.Repair))
			for _, fix := range f.Ways {
				fmt.Fprintf(&got, "  %s loses %s\n", fix.Flag, fix.Loses)
			}
			for _, act := range f.Acts {
				fmt.Fprintf(&got, "  %s %s %s>%s\n", []string{"move", "close", "assign", "drop", "promote", "retire"}[act.Deed], act.Slots, act.From, act.To)
			}
		}
	}
	const file = "testdata/found.txt"
	if *update {
		errtest.Must(t, os.WriteFile(file, []byte(got.String()), 0o600))
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got.String() {
		t.Errorf("output differs from %s (%v):\n%s", file, err, &got)
	}
}

func TestReplacedTargetStopsImporting(t *testing.T) {
	f := newFixture()
	f.master("b2", "", 1)
	f.Views["b2"].Importing[100], f.Views["b3"].Importing[100] = "a1", "a1"
	found := Find(f.Seen, f.choice)
	if len(found) != 1 || len(found[0].Acts) != 1 || found[0].Acts[0].Deed != Close || found[0].Acts[0].From != "b2" {
		t.Errorf("got %+v, want the slot closed on b2 only", found)
	}
}

package insync

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLostRecord(t *testing.T) {
	wipe := func(g *group, servers ...*Server) {
		for _, s := range servers {
			g.restart(s, 0)
			s.Note.Record = noRecord()
		}
	}
	const stores = "store 5 in term 4 of n1 with n1 n2 n3"
	scenarios(t, 3, map[string]func(*group){
		"Consul and one other server are not enough": func(g *group) {
			g.loseMaster()
			wipe(g, g.n2)
			g.expect(g.n2, "wait: may have an old one; start n1")
			if g.n2.Note.Suspects {
				g.t.Error("it votes")
			}
			g.restart(g.n1, 100)
			g.expect(g.n2, stores)
		},
		"nor are two servers without a record": func(g *group) {
			g.loseMaster()
			wipe(g, g.n2, g.n3)
			g.store(noRecord())
			g.expect(g.n2, "wait: start n1")
		},
		"every server has answered": func(g *group) {
			wipe(g, g.n2, g.n3)
			g.expect(g.n2, stores)
		},
		"an answer from before its start does not count": func(g *group) {
			g.pass(1, g.n3)
			wipe(g, g.n2)
			g.expect(g.n2, "wait: start n3")
		},
		"the others disagree": func(g *group) {
			wipe(g, g.n2)
			g.n3.Note.Record.Term++
			g.expect(g.n2, "wait: conflicting records")
			g.n3.Note.Record.Version--
			g.consul.Record.Term++
			g.expect(g.n2, stores)
		},
		"a server that ran when the level was turned on has lost nothing": func(g *group) {
			g.n2.Note.Record = noRecord()
			g.exit(g.n3)
			g.expect(g.n2, stores)
			g.n2.LinkUp = false
			g.expect(g.n2, stores)
			wipe(g, g.n2)
			g.expect(g.n2, "wait: start n3")
		},
	})
	scenarios(t, 5, map[string]func(*group){
		"a majority has kept its record": func(g *group) {
			wipe(g, g.n2)
			g.exit(g.n1)
			g.expect(g.n2, stores+" n4 n5")
			wipe(g, g.n3)
			g.expect(g.n2, "wait: start n1")
		},
		"new servers join while an old one is down": func(g *group) {
			g.members(g.n1, g.n2)
			g.exit(g.n3)
			wipe(g, g.servers[3:]...)
			g.expect(g.servers[3], "store 5 in term 4 of n1 with n1 n2")
		},
	})
}

func TestRecordsAndRoles(t *testing.T) {
	scenarios(t, 3, map[string]func(*group){
		"a later version spreads through the notes": func(g *group) {
			g.n3.Note.Record.Version++
			g.expect(g.n2, "store 6 in term 4 of n1 with n1 n2 n3")
			g.n3.Note.Record.Generation++
			g.expect(g.n2, "wait")
		},
		"another record with the same number needs a majority": func(g *group) {
			other := g.consul.Record
			other.Set = map[string]string{"n1": "n1-first", "n3": "n3-first"}
			g.store(other, g.n3)
			g.expect(g.n2, "wait")
			g.store(other, g.n1)
			g.expect(g.n2, "store 5 in term 4 of n1 with n1 n3")
			other.Version--
			g.store(other, g.n1, g.n3)
			g.expect(g.n2, "wait")
		},
		"a restarted server reads Consul first": func(g *group) {
			g.restart(g.n2, 100)
			f, state := g.facts(g.n2), State{}
			f.Self.Note, f.Consul.AskedAt = Note{}, g.now.Add(-1)
			before := describe(state.Next(f))
			f.Consul.AskedAt = g.now
			if after := describe(state.Next(f)); before != "fetch" || after != "follow n1" {
				g.t.Errorf("got %q and %q", before, after)
			}
		},
		"a replaced master is detached": func(g *group) {
			g.n1.Note.Record.Version, g.n1.Note.Record.Master = 6, "n2"
			g.expect(g.n1, "follow")
		},
		"so is another process on its node": func(g *group) {
			g.n1.RunID = "other"
			g.expect(g.n1, "follow")
		},
		"a replica leaves a demoted master": func(g *group) {
			g.n1.Master = false
			g.expect(g.n2, "follow")
		},
		"the holder of the term follows no other server": func(g *group) {
			g.n1.Master, g.n1.Follows = false, g.n2.Addr
			g.expect(g.n1, "follow")
		},
		"a replica stays with a master that it cannot check, but does not attach to one": func(g *group) {
			g.n1.Note, g.n3.Follows = Note{}, fleet.Addr{}
			g.expect(g.n2, "wait")
			g.expect(g.n3, "wait")
			g.exit(g.n1)
			g.expect(g.n2, "wait")
		},
		"an attached server publishes neither a copy nor an old barrier": func(g *group) {
			g.n1.Note.Copy, g.n2.Note.Copy, g.n2.Note.Barrier = &Copy{}, &Copy{}, &Barrier{}
			g.expect(g.n1, "lead")
			g.expect(g.n2, "wait")
			if g.n1.Note.Copy != nil || g.n2.Note.Copy != nil || g.n2.Note.Barrier != nil {
				g.t.Errorf("the notes are %+v and %+v", g.n1.Note, g.n2.Note)
			}
		},
		"the master restores the record in Consul": func(g *group) {
			g.consul.AskedAt = g.now.Add(-time.Minute)
			g.expect(g.n1, "lead")
			g.consul.AskedAt = g.now.Add(-time.Minute - 1)
			g.expect(g.n1, "propose 5 in term 4 of n1 with n1 n2 n3")
			g.expect(g.n2, "wait")
		},
		"Consul is read again while it fails or the group waits": func(g *group) {
			g.consul.AskedAt, g.consul.Failing = g.now.Add(-time.Second), true
			g.expect(g.n2, "wait")
			g.consul.AskedAt = g.now.Add(-time.Second - 1)
			g.expect(g.n2, "fetch")
			g.loseMaster()
			g.expect(g.n2, "propose 6 in term 6 of n2 with n1 n2 n3: Consul")
			g.consul.Failing = false
			g.expect(g.n3, "fetch: n2 is about to take over")
		},
	})
}

func TestRecordEqual(t *testing.T) {
	for name, edit := range map[string]func(*Record){
		"group":      func(r *Record) { r.GroupID = "other" },
		"generation": func(r *Record) { r.Generation++ },
		"version":    func(r *Record) { r.Version++ },
		"term":       func(r *Record) { r.Term++ },
		"process":    func(r *Record) { r.MasterRunID = "other" },
		"set":        func(r *Record) { r.Set = nil },
	} {
		r := serving(t, 3).consul.Record
		other := r
		if edit(&other); r.Equal(other) {
			t.Errorf("a record with another %s is equal", name)
		}
	}
}

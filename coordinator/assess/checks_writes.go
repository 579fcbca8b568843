package assess

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// checkWritable checks that the master accepts writes. They can be blocked by ACLs, maxmemory, disk
// errors, too few replicas (spec key durability, hazard D4) or, for new clients, maxclients.
func (v *view) checkWritable(f *finding) {
	f.want = "the master accepts writes"
	if v.master == nil {
		f.fail("no server is master")
		return
	}
	f.relyOn(v.master)
	f.seen = v.master.node + " accepts writes and requires no replica"
	if r := v.master.inst.Redis; r.MinReplicas > 0 {
		f.seen = fmt.Sprintf("%s has %s responding, %d needed", v.master.node, text.Count(r.GoodReplicas, "replica"), r.MinReplicas)
	}
	if v.rec != nil && v.rec.Cutover.Phase.Closes() && v.rec.Cutover.Phase != fleet.CutoverClosing {
		f.want, f.seen = "the master accepts writes, unless the group was cut over", "it was cut over to "+v.rec.Cutover.To
		return
	}
	if refusal := v.writeRefusal(); refusal != "" {
		f.fail(refusal)
	}
}

// WhyNoWrites returns why a master of the group refuses writes or keeps them waiting, or "". It is also empty if the
// group has no master.
func WhyNoWrites(state fleet.State, name string) string {
	g, ok := specOf(state, name)
	if !ok {
		return ""
	}
	v := newView(state, g)
	for _, s := range v.shards {
		if s.master != nil && s.writeRefusal() != "" {
			return fmt.Sprintf("shard %d: %s", s.Number, s.writeRefusal())
		}
	}
	if v.master == nil || v.explainSwitchover() != "" && v.awaitsOnlyReplicas() {
		return v.whyWritesWait()
	}
	return cmp.Or(v.whyWritesWait(), v.writeRefusal())
}

// awaitsOnlyReplicas reports whether the master answers NOREPLICAS, as it does for a moment in every switchover.
func (v *view) awaitsOnlyReplicas() bool {
	r := v.master.inst.Redis
	return r.GoodReplicas < r.MinReplicas && v.writeRefusal() == v.explainNoReplicas()
}

// writeRefusal returns why the master refuses writes and how to fix it, or "". Causes are tested in the
// engine's order (processCommand in server.c), with the AOF before the snapshot as in
// checkPersistence.
func (v *view) writeRefusal() string {
	r := v.master.inst.Redis
	switch {
	case r.Barred != "":
		return fmt.Sprintf("%s refuses writes (NOPERM): its ACL limits clients to %s; to allow writes again, send it ACL SETUSER default allkeys +@all",
			v.master.node, r.Barred)
	case r.Full != nil:
		return v.master.node + " refuses writes (OOM): " + explainOOM(*r.Full)
	case r.AOFError:
		return v.master.node + " refuses writes (MISCONF): it cannot write its append-only file; " + diskAdvice
	case r.SaveError && r.SaveStops:
		return v.master.node + " refuses writes (MISCONF): it cannot write its snapshot; " + saveAdvice
	case r.GoodReplicas < r.MinReplicas:
		return v.explainNoReplicas()
	case v.master.isIsolated():
		return v.master.node + " has paused writes, because it is cut off from the other nodes"
	case r.NoClients:
		return v.master.node + " refuses writes from new clients (max number of clients reached): " + maxClientsAdvice
	}
	return ""
}

// explainOOM explains an OOM error and how to fix it.
func explainOOM(m fleet.FullMemory) string {
	message := "its memory is full (maxmemory " + text.Bytes(m.Limit) + ")"
	switch {
	case m.Policy == "noeviction":
		message += " and maxmemory-policy is noeviction"
	case strings.HasPrefix(m.Policy, "volatile-"):
		message += " and no keys with an expiry are left for " + m.Policy + " to evict"
	default:
		message += " and no keys are left to evict"
	}
	if m.Backlog > m.Limit/2 {
		return fmt.Sprintf("%s; the replication backlog uses %s: on each server, run CONFIG SET repl-backlog-size %d, then CONFIG REWRITE",
			message, text.Bytes(m.Backlog), max(m.Limit/16, 1<<20))
	}
	return message + "; raise maxmemory in the spec, or delete keys"
}

// explainNoReplicas explains a NOREPLICAS error.
func (v *view) explainNoReplicas() string {
	r := v.master.inst.Redis
	why := "min-replicas-to-write"
	if v.g.Durability != fleet.Fast {
		why = fmt.Sprintf("durability = %q", v.g.Durability)
	}
	message := fmt.Sprintf("%s refuses writes (NOREPLICAS): %s responded in time, but %s requires %d", v.master.node,
		text.Count(r.GoodReplicas, "replica"), why, r.MinReplicas)
	if missing := v.nodesNotReplicating(); len(missing) > 0 {
		message += "; bring back " + text.List(missing)
	}
	return message
}

// nodesNotReplicating returns the nodes that should be replicating from the master but are not.
func (v *view) nodesNotReplicating() []string {
	return nodesOf(filter(v.servers, func(m *member) bool {
		return m != v.master && (!m.up || m.inst.Redis.Link != "up" || m.inst.Redis.Master != v.master.addr)
	}))
}

const (
	diskAdvice = "check its disk. Do not stop the server until it can write again: it would refuse to exit"
	// A save also fails if there is too little memory to fork.
	saveAdvice = "check its log for a disk error or too little memory to fork. Do not stop the server until it can write again: it would refuse to exit"
)

// checkPersistence checks that every server can write to disk. A server that cannot refuses writes
// and shutdown, and loses data if killed (hazard D2).
func (v *view) checkPersistence(f *finding) {
	f.want = "every server can write its data to disk"
	f.seen = text.Count(len(live(v.servers)), "server") + " without errors"
	for _, m := range v.answering() {
		f.relyOn(m)
		r := m.inst.Redis
		switch {
		case r.AOFError && m == v.master:
			f.fail(m.node, "cannot write its append-only file and refuses writes (MISCONF):", diskAdvice)
		case r.AOFError:
			f.fail(m.node, "cannot write its append-only file:", diskAdvice)
		case r.SaveError && r.SaveStops && m == v.master:
			f.fail(m.node, "cannot write its snapshot and refuses writes (MISCONF):", saveAdvice)
		case r.SaveError:
			f.fail(m.node, "cannot write its snapshot:", saveAdvice)
		}
	}
}

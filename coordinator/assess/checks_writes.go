package assess

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

// checkWritable checks that the master accepts writes. They can be blocked by ACLs, maxmemory, disk
// errors, too few replicas (spec key durability, hazard D4) or, for new clients, maxclients.
func (v *view) checkWritable(f *finding) {
	f.want = "the master takes writes"
	if v.master == nil {
		f.fail("no server is master")
		return
	}
	f.rest(v.master)
	f.seen = v.master.node + " takes them without a replica's answer"
	if r := v.master.inst.Redis; r.MinReplicas > 0 {
		f.seen = fmt.Sprintf("%s has the answers of %s, %d needed", v.master.node, health.Count(r.GoodReplicas, "replica"), r.MinReplicas)
	}
	if refusal := v.refusal(); refusal != "" {
		f.fail(refusal)
	}
}

// refusal returns why the master refuses writes and how to fix it, or "". Causes are tested in the
// engine's order (processCommand in server.c), with the AOF before the snapshot as in
// checkPersistence.
func (v *view) refusal() string {
	r := v.master.inst.Redis
	switch {
	case r.Barred != "":
		return fmt.Sprintf("%s refuses writes (NOPERM): its ACL leaves clients only %s; to let them write again, there: ACL SETUSER default allkeys +@all",
			v.master.node, r.Barred)
	case r.Full != nil:
		return v.master.node + " refuses writes (OOM): " + noMemory(*r.Full)
	case r.AOFError:
		return v.master.node + " refuses writes (MISCONF): it cannot write its append-only file; " + lookAtDisk
	case r.SaveError && r.SaveStops:
		return v.master.node + " refuses writes (MISCONF): it cannot write its snapshot; " + lookAtSave
	case r.GoodReplicas < r.MinReplicas:
		return v.noReplicas()
	case r.NoClients:
		return v.master.node + " refuses writes of new clients (max number of clients reached): end clients that are not needed, or raise maxclients in the spec"
	}
	return ""
}

// noMemory explains an OOM error and how to fix it.
func noMemory(m fleet.FullMemory) string {
	text := "its memory is full (maxmemory " + bytesText(m.Limit) + ")"
	switch {
	case m.Policy == "noeviction":
		text += " and maxmemory-policy noeviction removes no key"
	case strings.HasPrefix(m.Policy, "volatile-"):
		text += " and no key with an expiry is left, which " + m.Policy + " could remove"
	default:
		text += " and no key is left to remove"
	}
	if m.Backlog > m.Limit/2 {
		return fmt.Sprintf("%s; %s of it are replication backlog: on each server CONFIG SET repl-backlog-size %d, then CONFIG REWRITE",
			text, bytesText(m.Backlog), max(m.Limit/16, 1<<20))
	}
	return text + "; raise maxmemory in the spec, or remove keys"
}

// noReplicas explains a NOREPLICAS error.
func (v *view) noReplicas() string {
	r := v.master.inst.Redis
	why := "min-replicas-to-write"
	if v.g.Durability != fleet.Fast {
		why = fmt.Sprintf("durability = %q", v.g.Durability)
	}
	text := fmt.Sprintf("%s refuses writes (NOREPLICAS): %s answered in time and %s wants %d", v.master.node,
		health.Count(r.GoodReplicas, "replica"), why, r.MinReplicas)
	if missing := v.notFollowing(); len(missing) > 0 {
		text += "; bring back " + health.List(missing)
	}
	return text
}

// notFollowing returns the nodes that should be replicating from the master but are not.
func (v *view) notFollowing() []string {
	return nodesOf(filter(v.servers, func(m *member) bool {
		return m != v.master && (!m.up || m.inst.Redis.Link != "up" || m.inst.Redis.Master != v.master.addr)
	}))
}

const (
	lookAtDisk = "look at its disk, and do not stop it before it can write again: it would refuse to end"
	// A save also fails if there is too little memory to fork.
	lookAtSave = "look at its disk and at its memory (a save needs a fork); its log says which. Do not stop it before it can write again: it would refuse to end"
)

// checkPersistence checks that every server can write to disk. A server that cannot refuses writes
// and shutdown, and loses data if killed (hazard D2).
func (v *view) checkPersistence(f *finding) {
	f.want = "each server writes its data to its disk"
	f.seen = health.Count(len(live(v.servers)), "server") + " without an error"
	for _, m := range live(v.servers) {
		f.rest(m)
		r := m.inst.Redis
		switch {
		case r.AOFError && m == v.master:
			f.fail(m.node, "cannot write its append-only file and refuses writes (MISCONF):", lookAtDisk)
		case r.AOFError:
			f.fail(m.node, "cannot write its append-only file:", lookAtDisk)
		case r.SaveError && r.SaveStops && m == v.master:
			f.fail(m.node, "cannot write its snapshot and refuses writes (MISCONF):", lookAtSave)
		case r.SaveError && m == v.master: // older agents do not report SaveStops
			f.fail(m.node, "cannot write its snapshot and, if it has save points, refuses writes (MISCONF):", lookAtSave)
		case r.SaveError:
			f.fail(m.node, "cannot write its snapshot:", lookAtSave)
		}
	}
}

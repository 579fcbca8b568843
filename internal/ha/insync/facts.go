package insync

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Server is the last reply of a server.
type Server struct {
	Node string
	Addr fleet.Addr
	// AskedAt is when the query was sent, or when polling began if there has been no reply.
	AskedAt time.Time
	// Reachable is set if the process exists, is not known to be hung, and its node can be reached, however old the reply is.
	Reachable bool
	// Exited is set if the port is closed. RunID and the fields after it are then empty, as before the first reply.
	Exited bool
	RunID  string
	Engine Engine
	Master bool
	// Follows is zero for a detached replica. Syncing is set during a full sync.
	Follows         fleet.Addr
	LinkUp, Syncing bool
	// Loading is set while the server loads data, and Ending while it shuts down.
	Loading, Ending bool
	ReplID          string
	Offset          int64
	Priority        int
	// FullSyncs counts the full syncs that it has started. Acknowledged has the offsets of its online replicas.
	FullSyncs    int64
	Acknowledged map[fleet.Addr]int64
	// Fsyncs is set if the server syncs its AOF before each reply and acknowledgement.
	Fsyncs bool
	// AOFOff is set if its configuration disables the AOF, as after a start from a snapshot.
	AOFOff bool
	// Rewrite is the number of the running AOF rewrite, -1 if one is scheduled, or 0.
	Rewrite int64
	// Note is zero unless it describes this process.
	Note Note
}

// durable reports whether the server has all of its data on disk.
func (s Server) durable() bool {
	return s.Fsyncs && !s.Loading && !s.Note.Skipped && (s.Rewrite == 0 || s.Rewrite == s.Note.SafeRewrite)
}

// Awaits reports whether the server is a master whose replies wait for the replica on a node.
func (s Server) Awaits(node string) bool {
	return s.Master && s.Note.Barrier != nil && s.Note.Barrier.Replicas[node] != fleet.Addr{}
}

// where returns the servers that match.
func where(servers []Server, matches func(Server) bool) []Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return !matches(s) })
}

func includes(servers []Server, node string) bool {
	return slices.ContainsFunc(servers, func(s Server) bool { return s.Node == node })
}

func joinNodes(servers []Server, separator string) string {
	var nodes []string
	for _, s := range servers {
		nodes = append(nodes, s.Node)
	}
	return strings.Join(nodes, separator)
}

// Facts is the input of State.Next. The replies of peers may be of any age, but Self must be newer than the last step.
type Facts struct {
	Now time.Time
	// LostAfter is how long a server may be silent before the group continues without it.
	LostAfter time.Duration
	// BusyFor replaces it for a master that is reachable.
	BusyFor time.Duration
	// Stalled is set if the agent's own server has not answered the previous query in time.
	Stalled bool
	// Maintenance is set while a rollout needs every server in the set.
	Maintenance bool
	Self        Server
	Local       Local
	Peers       []Server
	// Stored is the record on this node's disk.
	Stored Record
	Consul Consul
	// Instance is the ID of the group's servers.
	Instance fleet.InstanceID
	// Forced is set while an operator lets an outdated copy on this node take over.
	Forced bool
}

// Consul is the result of the last requests to Consul.
type Consul struct {
	// Record is the reply to the request that was sent at AskedAt.
	Record  Record
	AskedAt time.Time
	// Failing is set if a later request has failed.
	Failing bool
}

func (f Facts) servers() []Server { return append([]Server{f.Self}, f.Peers...) }

func (f Facts) majority() int { return max(2, fleet.Majority(len(f.Peers)+1)) }

// server returns the server on a node. One that has left the group counts as exited.
func (f Facts) server(node string) Server {
	if i := slices.IndexFunc(f.Peers, func(s Server) bool { return s.Node == node }); i >= 0 {
		return f.Peers[i]
	}
	if node == f.Self.Node {
		return f.Self
	}
	return Server{Node: node, Exited: true}
}

func (f Facts) lost(s Server) bool { return s.Exited || f.Now.Sub(s.AskedAt) > f.LostAfter }

// storing returns the responding servers that have stored r.
func (f Facts) storing(r Record) []Server {
	return slices.DeleteFunc(f.servers(), func(s Server) bool { return f.lost(s) || !s.Note.Record.Equal(r) })
}

// applies reports whether a majority has stored r. A server stores one record for each version, and only a record that
// applies gets a successor, so there is a single history even if Consul is restored to an earlier version.
func (f Facts) applies(r Record) bool { return len(f.storing(r)) >= f.majority() }

// holdsTerm reports whether s is the process that may be master.
func (f Facts) holdsTerm(s Server) bool {
	return s.Node == f.Stored.Master && s.RunID == f.Stored.MasterRunID
}

// leads reports whether s is the master of the stored term.
func (f Facts) leads(s Server) bool {
	return f.holdsTerm(s) && s.Master && s.Note.Barrier != nil && s.Note.Barrier.Term == f.Stored.Term
}

// intact reports whether s is a member that has not restarted, and so has every confirmed write whatever its disk has.
func (f Facts) intact(s Server) bool { return s.RunID != "" && f.Stored.Set[s.Node] == s.RunID }

// newestRecord returns the record to store. Notes carry only records that Consul has accepted, so agents need no watch.
func (f Facts) newestRecord() Record {
	best, known := f.Stored, []Record(nil)
	for _, s := range f.servers() {
		known = append(known, s.Note.Record)
	}
	for _, r := range append(known, f.Consul.Record) { // Consul is last, because it can have forgotten a version
		if r.Related(best) && (r.Version > best.Version || r.Version == best.Version && !r.Equal(best) && f.applies(r)) {
			best = r
		}
	}
	return best
}

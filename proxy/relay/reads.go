package relay

import "github.com/redfleet/redfleet/internal/fleet"

// Locality says whether a server is in the proxy's zone.
type Locality uint8

// Locality values.
const (
	UnknownZone Locality = iota
	LocalZone
	RemoteZone
	localities
)

func (l Locality) String() string { return [localities]string{"unknown", "local", "remote"}[l] }

func (r *Relay) localityOf(addr fleet.Addr) Locality {
	switch local, known := r.route.Local[addr]; {
	case !known:
		return UnknownZone
	case local:
		return LocalZone
	}
	return RemoteZone
}

// reader returns the server for the session's reads of a shard that has readers. It is the same for a whole pool, since
// SCAN cursors are per server.
func (s *session) reader(sh *shard) *server {
	from := sh.nearest
	if len(from) == 0 || s.needsReplica && from[0] == sh.master {
		from = sh.readers
	}
	return from[s.Home%len(from)]
}

// replicaFor returns the server for a request on the read port that may write, and which a master must therefore not get.
// It returns nil while a replica may still turn up.
func (s *session) replicaFor(r *request) *server {
	// A transaction is aborted if its WATCH went to the master, so the client's next attempt has to start on a replica.
	s.needsReplica = s.needsReplica || r.is(watched)
	readers := s.relay.shard(r.slot).readers
	if to := readers[s.Home%len(readers)]; !to.master || !s.relay.route.Partial {
		return to
	}
	return nil
}

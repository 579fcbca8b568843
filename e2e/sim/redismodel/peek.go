package redismodel

import (
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Kept returns the keys in the RDB file and in the AOF files listed in the manifest. It does not
// modify dir.
func Kept(dir string) map[string]bool {
	s := offline(dir)
	keys := map[string]bool{}
	for key := range s.replayFiles(append([]string{s.rdbPath()}, s.aofPaths()...)...) {
		keys[key] = true
	}
	return keys
}

// OnDisk returns the datasets of the RDB file and of the AOF. It does not modify dir.
func OnDisk(dir string) (snapshot, aof map[string]string) {
	s := offline(dir)
	return s.replayFiles(s.rdbPath()), s.replayFiles(s.aofPaths()...)
}

// offline returns a server that can only read the files in dir.
func offline(dir string) *server {
	s := &server{frontend: frontend{p: &Process{w: &World{disk: newDisk()}}}, set: maps.Clone(serverDefaults)}
	s.set["dir"] = dir
	return s
}

func (s *server) aofPaths() (paths []string) {
	if s.readManifest() == nil {
		for _, p := range s.aof.files.parts() {
			paths = append(paths, s.aofPath(p.name))
		}
	}
	return paths
}

// replayFiles returns the data in the intact parts of the files.
func (s *server) replayFiles(paths ...string) map[string]string {
	s.data = map[string]string{}
	for _, path := range paths {
		if b, err := s.p.w.disk.read(path); err == nil {
			_, _ = s.replay(b)
		}
	}
	return s.data
}

// RunID returns a server's run ID.
func (p *Process) RunID() string { return p.body.(*server).runID }

// Peek reports which of the keys a server has in memory and whether it is a master. It needs no
// connection, so it also works on a frozen or partitioned server. Sentinels and exited processes
// have no keys.
func (p *Process) Peek(keys ...string) (holds map[string]bool, master bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	holds = map[string]bool{}
	s, isServer := p.body.(*server)
	if !isServer || !p.running {
		return holds, false
	}
	for _, k := range keys {
		_, holds[k] = s.data[k]
	}
	return holds, s.master.Host == ""
}

// Dataset returns a running server's data, whether it is a master, and whether it is a replica with a link.
func (p *Process) Dataset() (data map[string]string, master, linked bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s := p.body.(*server)
	return maps.Clone(s.data), s.master.Host == "", s.link.phase == linkUp
}

// Follows returns the address of a server's master, or zero.
func (p *Process) Follows() fleet.Addr {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.body.(*server).master
}

// FirstAOF reports whether the server is writing its first AOF after enabling appendonly or a full
// sync. A restart would load the previous AOF, if any.
func (p *Process) FirstAOF() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	return isServer && p.running && s.aof.state == aofWaits
}

// Running reports whether the process is running. If neither it nor its host is frozen, well is
// also true.
func (p *Process) Running() (running, well bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.running, p.running && !p.frozen()
}

// Setting returns the current value of a server's directive.
func (p *Process) Setting(name string) string {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.body.(*server).set[name]
}

// TakesWrites reports whether p is a running master that is not frozen, loading, paused or shutting
// down.
func (p *Process) TakesWrites() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	now := time.Now()
	return isServer && p.running && !p.frozen() && s.shutdown == nil && s.master.Host == "" && !s.loading() && !now.Before(s.pausedUntil)
}

// Responds reports whether p is running, and neither frozen nor blocked.
func (p *Process) Responds() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.running && !p.frozen()
}

// Ending reports whether p is a server whose shutdown is waiting for replicas.
func (p *Process) Ending() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	return isServer && p.running && s.shutdown != nil
}

// AbortShutdown cancels a pending shutdown, like SHUTDOWN ABORT.
func (p *Process) AbortShutdown() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if s, isServer := p.body.(*server); isServer && p.running && s.shutdown != nil && !s.shutdown.saving {
		s.cancelShutdown()
	}
}

// PingReplicas sends the PING that a master replicates every 10 s. A shutdown would wait until the
// replicas acknowledge it.
func (p *Process) PingReplicas() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if s, isServer := p.body.(*server); isServer && p.running && s.master.Host == "" {
		s.feed([]string{"PING"})
	}
}

// ClusterState is a snapshot of a cluster server's state.
type ClusterState struct {
	ID string
	// Slots are claimed under Epoch. Open slots are migrating or importing.
	Slots, Open fleet.Slots
	Epoch       uint64
	// Follows is the ID of a replica's master. Linked is true if the link is up.
	Follows string
	Linked  bool
	// Serves is true if the server accepts commands on keys.
	Serves bool
	Keys   map[string]string
}

// ClusterState returns the server's cluster state, or false if p is not a running cluster server.
func (p *Process) ClusterState() (ClusterState, bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	if !isServer || !p.running || s.cluster == nil {
		return ClusterState{}, false
	}
	c, me := s.cluster, s.cluster.myself
	state := ClusterState{ID: me.id, Slots: me.slots, Open: slotsOf(c.migrating).With(slotsOf(c.importing)), Epoch: me.epoch,
		Linked: s.link.phase == linkUp, Serves: c.ok && !p.frozen() && !s.loading(), Keys: maps.Clone(s.data)}
	if me.follows != nil {
		state.Follows = me.follows.id
	}
	return state, true
}

// Security is a snapshot of an instance's users, ports and certificates.
type Security struct {
	// Passwords has the SHA-256 hashes of each user's passwords, in hex.
	Passwords map[string][]string
	// PlainPort and TLSPort are 0 if closed.
	PlainPort, TLSPort int
	// PlainPeers are the other ends of its open plaintext connections, incoming and outgoing, except on the cluster bus.
	PlainPeers []fleet.Addr
	// Certificate is nil if it has never used TLS. Trusted is what it loaded from tls-ca-cert-file.
	Certificate *x509.Certificate
	Trusted     []*x509.Certificate
}

// Security returns the instance's security state without connecting to it.
func (p *Process) Security() Security {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s := Security{Passwords: map[string][]string{}, PlainPort: p.listeners.plain, TLSPort: p.listeners.secure}
	for name, a := range p.body.(interface{ acl() acl }).acl() {
		s.Passwords[name] = slices.Clone(a.hashes)
	}
	for _, c := range p.conns {
		if _, bus := c.state.(busLink); !bus && c.open && c.protocol == plaintext && c.peer.protocol != awaitsHandshake {
			s.PlainPeers = append(s.PlainPeers, c.remote())
		}
	}
	if p.credentials != nil {
		s.Certificate, s.Trusted = p.credentials.own.Leaf, p.credentials.trusted
	}
	return s
}

func (f *frontend) acl() acl { return f.users }

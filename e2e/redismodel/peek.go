package redismodel

import (
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Kept are the keys that a folder has where a start could find them: in the snapshot, or
// in the AOF that the manifest names. Nothing is changed there.
func Kept(dir string) map[string]bool {
	s := &server{desk: desk{p: &Process{w: &World{disk: newDisk()}}}, set: maps.Clone(serverDefaults), data: map[string]string{}}
	s.set["dir"] = dir
	paths := []string{s.rdbPath()}
	if s.readManifest() == nil {
		for _, p := range s.aof.files.parts() {
			paths = append(paths, s.aofPath(p.name))
		}
	}
	keys := map[string]bool{}
	for _, path := range paths {
		if b, err := s.p.w.disk.read(path); err == nil {
			_, _ = s.replay(b) // what is whole of it
		}
	}
	for key := range s.data {
		keys[key] = true
	}
	return keys
}

// Peek is what a server holds in memory and whether it is a master, at this moment
// and without a connection, so also of one that is frozen or cut off: for those who
// judge a run. A sentinel, and a process that has ended, holds nothing.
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
	return holds, s.master.Port == 0
}

// KeptBack: the server runs, and Sentinel never promotes it.
func (p *Process) KeptBack() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	return isServer && p.running && s.set["replica-priority"] == "0"
}

// FirstAOF: the server writes its first append-only file since that was switched on, or
// since a full sync; a start would load the one before it, if any.
func (p *Process) FirstAOF() bool { return p.FirstAOFFor() > 0 }

// FirstAOFFor is for how long it has written that one; 0 where it does not.
func (p *Process) FirstAOFFor() time.Duration {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	if !isServer || !p.running || s.aof.state != aofWaits {
		return 0
	}
	return max(1, time.Since(s.aof.since))
}

// Running: the process has not ended; well: it is not frozen either, nor its host.
func (p *Process) Running() (running, well bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.running, p.running && !p.frozen()
}

// TakesWrites: the server is a master, has loaded its data, is not paused and does not
// wait for its replicas before it ends.
func (p *Process) TakesWrites() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	now := time.Now()
	return isServer && p.running && !p.frozen() && s.shutdown == nil && s.master.Port == 0 && !now.Before(s.loadingUntil) && !now.Before(s.pausedUntil)
}

// Ending: the process is a server that was told to end and waits for its replicas.
func (p *Process) Ending() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	return isServer && p.running && s.shutdown != nil
}

// AbortShutdown is SHUTDOWN ABORT on a server that is ending.
func (p *Process) AbortShutdown() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if s, isServer := p.body.(*server); isServer && p.running && s.shutdown != nil {
		s.goOn()
	}
}

// PingReplicas is what a master does every ten seconds. Until they acknowledge it they are behind,
// and it would wait for them before it ends.
func (p *Process) PingReplicas() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if s, isServer := p.body.(*server); isServer && p.running && s.master.Port == 0 {
		s.feed([]string{"PING"})
	}
}

// Seat is what a server of a cluster is at one moment.
type Seat struct {
	ID string
	// Slots are those that it claims under Epoch; Open those that it migrates or imports.
	Slots, Open fleet.Slots
	Epoch       uint64
	// Follows is a replica's master, and Linked whether it gets its writes.
	Follows string
	Linked  bool
	// Unlinked: it is a replica that has had no link since its start, and does not stand for election.
	Unlinked bool
	// Serves: it answers commands on keys.
	Serves bool
	Keys   map[string]string
}

// Seat is Peek for a server of a cluster; false for any other process, and one that has ended.
func (p *Process) Seat() (Seat, bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s, isServer := p.body.(*server)
	if !isServer || !p.running || s.cluster == nil {
		return Seat{}, false
	}
	c, me := s.cluster, s.cluster.myself
	seat := Seat{ID: me.id, Slots: me.slots, Open: slotsOf(c.migrating).With(slotsOf(c.importing)), Epoch: me.epoch,
		Linked: s.link.phase == linkUp, Serves: c.ok && !p.frozen() && !s.loading(), Keys: maps.Clone(s.data)}
	if me.follows != nil {
		seat.Follows, seat.Unlinked = me.follows.id, !seat.Linked && s.link.downSince.IsZero()
	}
	return seat, true
}

// Security is how an instance is protected at one moment.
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

// Security is Peek for users, ports and certificates.
func (p *Process) Security() Security {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s := Security{Passwords: map[string][]string{}, PlainPort: p.listeners.plain, TLSPort: p.listeners.secure}
	for name, u := range p.body.(interface{ acl() acl }).acl() {
		s.Passwords[name] = slices.Clone(u.hashes)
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

func (d *desk) acl() acl { return d.users }

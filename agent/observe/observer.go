// Package observe gathers facts about a node's instances from their units, files and replies, and
// queries their peers when a decision requires it. It changes no data or configuration.
package observe

import (
	"context"
	"errors"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Units is the part of the agent's Supervisor that reports unit status.
type Units interface {
	Status(ctx context.Context, name fleet.InstanceID) (fleet.UnitStatus, error)
}

// Observer holds connections to the node's instances and their recent history. It is not safe for
// concurrent use.
type Observer struct {
	DataDir string
	Store   *state.Store
	Units   Units
	Now     func() time.Time
	// DownSince returns when an instance stopped, the first time it is seen down. If nil, Now is
	// used.
	DownSince func(fleet.InstanceID) time.Time
	// Network connects to instances and inspects ports.
	Network Network
	// Issuer returns the issuer of a group with TLS.
	Issuer func(fleet.InstanceGoal) *pki.Issuer
	// OwnUsers returns the rollout stage of a group's internal users. If nil, no group has any.
	OwnUsers func(fleet.InstanceGoal) fleet.OwnUsers
	// Log returns the end of a server's log, with up to extra bytes more than usual. If nil, no log is read.
	Log func(ctx context.Context, g fleet.InstanceGoal, extra int64) []byte
	// Address and Hostname come from agent.toml.
	Address, Hostname string
	// Bind are the addresses on which instances listen. Behind a NAT they do not include Address.
	Bind []string
	// StrandedFor lets tests override the constant of that name.
	StrandedFor time.Duration

	// Patient makes Observe wait for the other site's responses, as the boot fence requires.
	Patient bool

	instances map[fleet.InstanceID]*instanceState
	sites     map[string]*sitePoller
	// timeout lets tests extend the timeouts of queries.
	timeout time.Duration
}

// instanceState is the state kept for an instance between polls. A new process resets all of it except the connection's
// settings, downSince, terms and bugs.
type instanceState struct {
	connection
	downSince time.Time
	terms     roleHistory
	behind    behindWatch
	bugs      seenBugs

	memory     state.Reread[converge.Memory]
	invocation string
	pid        int
	stopping   time.Time // when the unit was first seen stopping
	// listens is the last TLS mode confirmed for this process.
	listens      fleet.TLSMode
	writeRefused bool
	probeClear   bool
	chose        map[string]bool // by sentinel node; see keepChosen

	rewrite  rewriteCheck
	aof      aofCheck
	keys     keyCheck
	drift    driftCheck
	probes   probes
	stranded stranded
	past     history
	feed     streamTracker
	syncs    syncWatch
	skips    skipWatch
	rejected rejectedWrites
	joined   linkTracker
	streams  streamSearch
}

// connection holds the clients of an instance, and the settings with which they connect.
type connection struct {
	server   *redis.Server
	sentinel *redis.SentinelClient
	password secret.Password
	addr     fleet.Addr
	open     bool
	// via connects to the group in TLS mode way.
	via     redis.Network
	tlsMode fleet.TLSMode
}

// Seen is one observation of an instance.
type Seen struct {
	Facts    converge.Instance
	Info     *redis.Info
	Sentinel *redis.View
	Probes   []fleet.PeerProbe
	Cluster  *fleet.ClusterReport
	// RewriteError is the error of the last CONFIG REWRITE, if any.
	RewriteError string
	WriteRefused bool
	ProbeSeen    string
	// FileLineage is the replication ID in a running server's files, if any. It is read only when
	// CONFIG REWRITE is due.
	FileLineage string
	// EmptyMark is the AOF fingerprint of an empty server.
	EmptyMark string
	// LacksKeys is set if an in-sync replica has far fewer keys than its master.
	LacksKeys bool
	// RejectsWrites is set while clients keep writing to a replica.
	RejectsWrites bool
	// EngineBugs names the known engine bugs whose commands the server has run.
	EngineBugs []string
	// Skips is the new value of Memory.Skips for a responding server.
	Skips converge.Skips
	// LoadFailure describes a write in its AOF that the process could not run, if any.
	LoadFailure string
	// LinkStable is true for a master, and for a replica whose link has been up for a while. ManySyncs is true when the
	// master of a replica without a stable link was just found to have started many full syncs.
	LinkStable, ManySyncs bool
	// Overflow explains ManySyncs if the master's output buffer is too small.
	Overflow string
	// Full is set while a master is out of memory for writes, and for a few seconds after FullAt, the last poll that found so.
	Full   *fleet.FullMemory
	FullAt time.Time
	// Capacity is what the server is running out of.
	Capacity fleet.Capacity
	// Measurements is set while the goal requests measurements.
	Measurements *fleet.Measurements
	// Drift lists the directives whose live values differ from the rendered ones.
	Drift []string
	// Lingers is set if the process is still running seconds after a stop request.
	Lingers bool
	// Unmoved is set while an adopted instance uses its original unit.
	Unmoved bool
	// AtStage is set if the instance has reached the goal's TLS stage.
	AtStage bool
	// Err is the query error, or nil if the process responded. Answer is its text.
	Err    error
	Answer string
}

// New returns an Observer, which connects on demand.
func New(dataDir string, store *state.Store, units Units, now func() time.Time) *Observer {
	return &Observer{DataDir: dataDir, Store: store, Units: units, Now: now, Network: Machine{}, StrandedFor: StrandedFor,
		instances: map[fleet.InstanceID]*instanceState{}, sites: map[string]*sitePoller{}}
}

// Close closes the connections and stops the probes.
func (o *Observer) Close() {
	for _, state := range o.instances {
		state.close()
	}
	for _, s := range o.sites {
		s.close()
	}
}

func (s *instanceState) close() {
	s.probes.stop()
	s.streams.close()
	if s.server != nil {
		s.server.Close()
	}
	if s.sentinel != nil {
		s.sentinel.Close()
	}
	s.server, s.sentinel = nil, nil
}

// Observe observes one instance of the goal.
func (o *Observer) Observe(ctx context.Context, g fleet.InstanceGoal, password secret.Password) Seen {
	state := o.instances[g.ID]
	if state == nil {
		state = &instanceState{}
		o.instances[g.ID] = state
	}
	via := o.Via(g)
	if state.password.Reveal() != password.Reveal() || state.addr != g.Addr || state.tlsMode != g.TLS || state.via.As != via.As { // a goal can change the address
		state.close()
		state.password, state.addr, state.tlsMode = password, g.Addr, g.TLS
	}
	state.via = via
	s := o.files(g, state)
	o.addresses(ctx, g, password, &s)
	s.Facts.Shared = o.shared(ctx, &g, password)
	s.Facts.Site = o.site(ctx, &g, password, s.Facts.Memory)
	unit, err := o.unit(ctx, g, &s)
	if err != nil {
		s.Facts.Problem = err.Error()
		return s
	}
	s.Facts.Unit = unit
	if unit.State != fleet.UnitActive && s.Unmoved {
		state.close()
		return s // its role is decided after the move
	}
	if unit.State != fleet.UnitActive {
		return o.down(ctx, g, state, s)
	}
	if state.invocation != unit.Invocation {
		state.close()
		*state = instanceState{connection: state.connection, invocation: unit.Invocation, pid: unit.PID, downSince: state.downSince,
			terms: state.terms, bugs: state.bugs}
	}
	s.Lingers = state.lingers(unit, o.Now())
	if g.Kind == fleet.KindSentinel {
		o.sentinel(ctx, g, state, &s)
	} else {
		o.server(ctx, g, state, &s)
	}
	if s.Err == nil {
		state.downSince = time.Time{}
		o.tls(ctx, g, state, &s)
	}
	return s
}

// lingersAfter exceeds the duration of a normal shutdown.
const lingersAfter = 3 * time.Second

func (s *instanceState) lingers(unit fleet.UnitStatus, now time.Time) bool {
	if !unit.Stopping {
		s.stopping = time.Time{}
		return false
	}
	if s.stopping.IsZero() {
		s.stopping = now
	}
	return now.Sub(s.stopping) >= lingersAfter
}

// files reads the instance's identity and persistent state. It is cheap enough for every poll.
func (o *Observer) files(g fleet.InstanceGoal, state *instanceState) Seen {
	var s Seen
	identity, err := apply.Identity(o.DataDir, g.ID)
	s.Facts.Identity = identity
	if err == nil {
		s.Facts.Memory, err = state.memory.Instance(o.Store, g.ID)
	}
	if err == nil {
		s.Facts.Boot, err = o.Store.Boot()
	}
	if err == nil {
		s.Facts.SinceBoot, err = o.Store.SinceBoot()
	}
	if err != nil {
		s.Facts.Problem = err.Error()
	}
	return s
}

// Rewrote records the result of CONFIG REWRITE. After a connection error, as caused by a role
// change, the rewrite stays due.
func (o *Observer) Rewrote(id fleet.InstanceID, err error) {
	s := o.instances[id]
	if s == nil || errors.Is(err, redis.ErrUnreachable) {
		return
	}
	s.rewrite.at, s.rewrite.failure = o.Now(), ""
	if err != nil {
		s.rewrite.failure = err.Error()
	}
	s.rewrite.file = o.fingerprintConf(id)
}

// TriedWrite records whether a replica rejected a test write.
func (o *Observer) TriedWrite(id fleet.InstanceID, refused bool) {
	if s := o.instances[id]; s != nil {
		s.writeRefused = refused
	}
}

// Connections returns an instance's connections, which are nil while it is down.
func (o *Observer) Connections(id fleet.InstanceID) (*redis.Server, *redis.SentinelClient) {
	s := o.instances[id]
	if s == nil {
		return nil, nil
	}
	return s.server, s.sentinel
}

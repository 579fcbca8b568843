// Package observe gathers what is true on a node: the units, the files and the
// answers of its instances, and, where a decision needs them, the answers of the
// group's other instances. It changes nothing.
package observe

import (
	"context"
	"errors"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/pki"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/secret"
)

// Units tells the state of units; part of the agent's Supervisor.
type Units interface {
	Status(ctx context.Context, name fleet.InstanceID) (fleet.UnitStatus, error)
}

// Observer keeps connections to the node's instances and what was seen of them.
// It is not safe for concurrent use.
type Observer struct {
	DataDir string
	Store   *state.Store
	Units   Units
	Now     func() time.Time
	// DownSince tells since when an instance is down that this observer sees down
	// for the first time; nil: since now.
	DownSince func(fleet.InstanceID) time.Time
	// Network is how instances and ports are asked.
	Network Network
	// Issuer is that of a group with TLS.
	Issuer func(fleet.InstanceGoal) *pki.Issuer
	// OwnUsers says how far a group is with redfleet's own; nil: no group has any.
	OwnUsers func(fleet.InstanceGoal) fleet.OwnUsers
	// Address and Hostname are the node's own, by its agent.toml.
	Address, Hostname string
	// Bind are the addresses on which instances listen. Behind a NAT they do not include Address.
	Bind []string
	// StrandedFor is the constant of that name but in tests.
	StrandedFor time.Duration

	// Patient: a look waits for the other site's answers, as the boot fence's does.
	Patient bool

	watched map[fleet.InstanceID]*watched
	sites   map[string]*sites
}

// watched is what the observer keeps of one instance between looks.
type watched struct {
	server   *redis.Server
	sentinel *redis.SentinelClient
	password secret.Password
	addr     fleet.Addr
	memory   state.Reread[converge.Memory]
	// via leads to its group by way. listens is the last way that this process was seen to listen for.
	via          redis.Network
	way, listens fleet.Way

	downSince  time.Time
	invocation string
	pid        int
	stopping   time.Time // when it was first seen to be told to end
	// Results that hold for the process of this invocation.
	rewriteAt    time.Time
	rewriteFile  fileMark
	rewriteError string
	follows      fleet.Addr // whom, when it was last seen
	sharedAt     time.Time
	writeRefused bool
	probeClear   bool
	probes       probes
	drift        []fleet.Drifted
	driftAt      time.Time
	stranded     stranded
	branchesAt   time.Time
	goneAt       time.Time
	keys         int64 // at the last look
	keysAt       time.Time
	lacksKeys    bool
	lastMark     string // of its append-only files, as it was read last
	past         past
	feed         feed
	syncs        syncWatch
	joined       joined
	terms        terms
	chose        map[string]bool // the nodes of sentinels, while the instance is down
}

// Seen is what one look found of one instance.
type Seen struct {
	Facts    converge.Instance
	Info     *redis.Info
	Sentinel *redis.View
	Probes   []fleet.PeerProbe
	Cluster  *fleet.ClusterReport
	// RewriteError is the last reply of CONFIG REWRITE that was not OK.
	RewriteError string
	WriteRefused bool
	ProbeSeen    string
	// FileLineage is what the data files of a running server tell, looked at when
	// CONFIG REWRITE is due; empty where they tell none.
	FileLineage string
	// EmptyMark is the mark of the append-only files of a server without keys.
	EmptyMark string
	// LacksKeys: it is a replica in step that holds much less than its master.
	LacksKeys bool
	// LinkStable is true for a master, and for a replica whose link has been up for a while. ManySyncs is true when the
	// master of a replica without a stable link was just found to have started many full syncs.
	LinkStable, ManySyncs bool
	// Full is there while a master has no memory for a write.
	Full *fleet.FullMemory
	// Vitals are there while the goal asks for them.
	Vitals *fleet.Vitals
	// Drift are directives whose live value is not the rendered one.
	Drift []string
	// Lingers: its process was told to end some seconds ago and is there.
	Lingers bool
	// Unmoved: an adopted instance still runs under the unit that it was adopted from.
	Unmoved bool
	// AtStage: it has the TLS of its goal.
	AtStage bool
	// Answer says why the process gives no answer; empty when it does.
	Answer string
}

// New gives an Observer without connections.
func New(dataDir string, store *state.Store, units Units, now func() time.Time) *Observer {
	return &Observer{DataDir: dataDir, Store: store, Units: units, Now: now, Network: Machine{}, StrandedFor: StrandedFor, watched: map[fleet.InstanceID]*watched{},
		sites: map[string]*sites{}}
}

// Close closes the connections and ends the probes.
func (o *Observer) Close() {
	for _, w := range o.watched {
		w.close()
	}
	for _, s := range o.sites {
		s.close()
	}
}

func (w *watched) close() {
	w.probes.stop()
	if w.server != nil {
		w.server.Close()
	}
	if w.sentinel != nil {
		w.sentinel.Close()
	}
	w.server, w.sentinel = nil, nil
}

// Look observes one instance of the goal.
func (o *Observer) Look(ctx context.Context, g fleet.InstanceGoal, password secret.Password) Seen {
	w := o.watched[g.ID]
	if w == nil {
		w = &watched{}
		o.watched[g.ID] = w
	}
	via := o.Via(g)
	if w.password.Reveal() != password.Reveal() || w.addr != g.Addr || w.way != g.TLS || w.via.As != via.As { // a goal can name another address
		w.close()
		w.password, w.addr, w.way = password, g.Addr, g.TLS
	}
	w.via = via
	s := o.files(g, w)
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
		w.close()
		return s // what it would start as is asked once it has moved
	}
	if unit.State != fleet.UnitActive {
		return o.down(ctx, g, w, s)
	}
	if w.invocation != unit.Invocation {
		w.close()
		*w = watched{password: password, addr: g.Addr, way: g.TLS, via: w.via, invocation: unit.Invocation, pid: unit.PID, downSince: w.downSince, terms: w.terms}
	}
	s.Lingers = w.lingers(unit, o.Now())
	if g.Kind == fleet.KindSentinel {
		o.sentinel(ctx, g, w, &s)
	} else {
		o.server(ctx, g, w, &s)
	}
	if s.Answer == "" {
		w.downSince = time.Time{}
		o.tls(ctx, g, w, &s)
	}
	return s
}

// lingersAfter is more than a process needs to end that can.
const lingersAfter = 3 * time.Second

func (w *watched) lingers(unit fleet.UnitStatus, now time.Time) bool {
	if !unit.Stopping {
		w.stopping = time.Time{}
		return false
	}
	if w.stopping.IsZero() {
		w.stopping = now
	}
	return now.Sub(w.stopping) >= lingersAfter
}

// files reads what the disk says; cheap enough for every look.
func (o *Observer) files(g fleet.InstanceGoal, w *watched) Seen {
	var s Seen
	identity, err := apply.Identity(o.DataDir, g.ID)
	s.Facts.Identity = identity
	if err == nil {
		s.Facts.Memory, err = w.memory.Instance(o.Store, g.ID)
	}
	if err == nil {
		s.Facts.Boot, err = o.Store.Boot()
	}
	if err != nil {
		s.Facts.Problem = err.Error()
	}
	return s
}

// Rewrote notes the reply to a CONFIG REWRITE that was tried. Without one, as where a new
// role ended the connection, it is tried again.
func (o *Observer) Rewrote(id fleet.InstanceID, err error) {
	w := o.watched[id]
	if w == nil || errors.Is(err, redis.ErrUnreachable) {
		return
	}
	w.rewriteAt, w.rewriteError = o.Now(), ""
	if err != nil {
		w.rewriteError = err.Error()
	}
	w.rewriteFile = o.mark(id)
}

// TriedWrite notes that a write to a replica was refused, or was not.
func (o *Observer) TriedWrite(id fleet.InstanceID, refused bool) {
	if w := o.watched[id]; w != nil {
		w.writeRefused = refused
	}
}

// Connections are those for steps; nil while the instance is down.
func (o *Observer) Connections(id fleet.InstanceID) (*redis.Server, *redis.SentinelClient) {
	w := o.watched[id]
	if w == nil {
		return nil, nil
	}
	return w.server, w.sentinel
}

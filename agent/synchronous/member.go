// Package synchronous carries out the decisions of package insync for one server of a synchronous group. It runs beside the
// agent's main loop, which can be busy for longer than a failover may take.
package synchronous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/kernel"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// The effect labels of a synchronous group.
const (
	LabelPropose  effect.Label = "agent: change the in-sync record"
	LabelStore    effect.Label = "agent: store the in-sync record"
	LabelRole     effect.Label = "agent: apply the role from the in-sync record"
	LabelNote     effect.Label = "agent: publish the in-sync note"
	LabelAnnounce effect.Label = "agent: announce the master to a passive sentinel"
	LabelMeasure  effect.Label = "agent: turn the latency monitor on or off"
)

const (
	// The poll interval is a twentieth of the time since the last change, within these bounds.
	minInterval, maxInterval, intervalDivisor = 2 * time.Millisecond, 100 * time.Millisecond, 20
	// reportAfter is how long writes must wait before the reason is reported.
	reportAfter = time.Second
	// recordFile holds the insync.Record in the server's directory.
	recordFile = "in-sync.json"
)

// Input is what the agent's loop knows about the server.
type Input struct {
	Goal     fleet.InstanceGoal
	Owner    roles.Owner
	Via      redis.Network
	Password secret.Password
	// PID is the server's process, or 0 if that is unknown.
	PID int
	// Stopping is set before a planned stop, and SaveStops if a failed snapshot makes the server refuse writes as master.
	Stopping, SaveStops bool
	// Skipped is set if the server could not run a write from its master.
	Skipped bool
	// Forced is set while an operator lets this server take over although its copy is outdated.
	Forced bool
	// Tracker is nil while the server's position is not recorded.
	Tracker *positions.Tracker
}

// Status is a member's latest view of its group.
type Status struct {
	Report *fleet.InSyncReport
	// Awaited is set if replies wait for this replica.
	Awaited bool
	// MaySwitchDirectory is set if the server may be restarted from a directory that has covered its own.
	MaySwitchDirectory bool
	// Left is set once the server is under Sentinel's control again.
	Left bool
}

// Member takes part in the protocol for one server.
type Member struct {
	// Node is the local node, Dir the server's directory, and Key the record's key in Consul.
	Node, Dir, Key string
	Consul         *consul.Client
	Effects        effect.Runner
	Log            logrus.FieldLogger
	// Inspect samples a process on this node.
	Inspect func(pid int) kernel.Activity
	// Report records an event, and Changed is called when the status or the server's role changes.
	Report  func(fleet.Event)
	Changed func()

	input  atomic.Pointer[Input]
	status atomic.Pointer[Status]

	// The remaining fields belong to Run.
	group  *group
	store  store
	state  insync.State
	stored insync.Record
	age    insync.Age
	// runID is the process for which stored was read.
	runID string
	// silent is set if the server did not answer the last poll.
	silent bool
	// slow lists the replicas that were last left out as slow.
	slow []string
	// changedAt is the time of the last step, and workingAt the last time at which writes were not known to wait.
	changedAt, workingAt time.Time
	failure              string
	notice               insync.Notice
}

// Update passes the loop's latest observation. It must be called once before Run.
func (m *Member) Update(in Input) { m.input.Store(&in) }

// Status returns the zero value until the server has responded.
func (m *Member) Status() Status { return *cmp.Or(m.status.Load(), &Status{}) }

// Run polls until ctx is canceled.
func (m *Member) Run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	defer func() { m.group.close() }()
	m.store = store{member: m, work: &work, replies: make(chan storeReply, 1)}
	for ctx.Err() == nil {
		in := m.input.Load()
		m.group = m.group.reconnect(ctx, m, in, &work)
		poll := m.poll
		if !in.Owner.Allows(roles.Takeover) {
			poll = m.leave
		}
		acted, err := poll(ctx, in)
		if m.logFailure(ctx, err); acted && err == nil {
			m.changedAt = time.Now()
			continue
		}
		select {
		case <-ctx.Done():
		case reply := <-m.store.replies:
			m.store.receive(reply)
			m.logFailure(ctx, reply.err)
		case <-time.After(min(max(minInterval, time.Since(m.changedAt)/intervalDivisor), maxInterval)):
		}
	}
}

func (m *Member) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && err.Error() != m.failure {
		m.failure = err.Error()
		m.Log.WithError(err).Warn("cannot maintain the in-sync set; retrying")
	}
}

// poll observes the group and carries out one step. acted is set if the step was a change on this node.
func (m *Member) poll(ctx context.Context, in *Input) (acted bool, err error) {
	self, peers, running := m.group.poll(ctx)
	stalled := m.silent
	m.silent = !running
	if m.silent { // the main loop reports why
		m.group.announce(false)
		m.workingAt = time.Now()
		return false, nil
	}
	if initial := insync.Initial(&in.Goal); self.RunID != m.runID || !m.stored.Related(initial) {
		m.runID, m.stored, m.workingAt = self.RunID, Stored(m.Dir), time.Now()
		if !m.stored.Related(initial) {
			m.stored = initial
		}
		_, m.age = m.onDisk()
	}
	f := insync.Facts{Now: time.Now(), LostAfter: in.Goal.Monitor.SynchronousLostAfter(), Self: self, Local: m.local(in, self),
		Peers: peers, Stored: m.stored, Consul: m.store.last, Instance: in.Goal.ID, Forced: in.Forced,
		BusyFor: in.Goal.Monitor.SynchronousBusyFor(), Stalled: stalled, Maintenance: in.Goal.Measure}
	step := m.state.Next(f)
	defer func() {
		if err != nil {
			m.updateStatus(f, fmt.Sprintf("the agent on %s cannot maintain the in-sync set; see its log", m.Node))
		}
	}()
	switch step.Do {
	case insync.Store:
		if step.Record.MasterRunID != self.RunID { // even if the disk is full
			m.group.announce(false)
		}
		return true, m.save(ctx, in, step)
	case insync.Publish:
		if c := step.Note.Copy; c != nil && self.Note.Copy == nil {
			m.Log.Infof("the data is at offset %d of replication ID %.8s, in term %s of its history", c.Offset, c.ReplID, c.Term)
		}
		return true, m.Effects.Do(ctx, LabelNote, func(ctx context.Context) error { return m.group.admin.SetNote(ctx, &step.Note) })
	case insync.Follow, insync.Promote:
		m.group.announce(false)
		return true, m.changeRole(ctx, roles.Takeover, self, step)
	case insync.Fetch, insync.Propose:
		m.store.request(ctx, insync.Initial(&in.Goal), step.Record)
	}
	m.group.announce(step.Leads)
	m.reportSlow(in, step.Slow)
	m.updateStatus(f, step.Waiting)
	return false, nil
}

// reportSlow records an event for each replica that the master has begun to leave out.
func (m *Member) reportSlow(in *Input, slow []string) {
	for _, node := range slow {
		if !slices.Contains(m.slow, node) {
			m.Report(fleet.Event{Group: in.Goal.Group, What: "the replica on " + node + " is too slow for the in-sync set",
				Why: "replies kept waiting for it alone; it returns when it keeps up, or when the group needs it"})
		}
	}
	m.slow = slow
}

// local returns what only this node can observe about its server.
func (m *Member) local(in *Input, self insync.Server) insync.Local {
	l := insync.Local{Leaving: in.SaveStops || in.Stopping && !self.Master, Skipped: in.Skipped, Age: m.age}
	if self.Rewrite > 0 {
		// Until its first rewrite is done, an AOF collects new writes in this file, which a start ignores.
		names := rdb.DefaultNames()
		if _, err := os.Lstat(filepath.Join(m.Dir, names.AOFDir, "temp-"+names.AOF+".incr")); errors.Is(err, fs.ErrNotExist) {
			l.SafeRewrite = self.Rewrite
		}
	}
	if in.Tracker == nil || self.Loading {
		return l
	}
	if r := in.Tracker.Result(); r != nil && r.Copies.Own().Running && r.ReplID == self.ReplID && r.Offset == self.Offset {
		own := r.Copies.Own()
		l.Copy = &insync.Copy{Data: own.Data, Forgot: !own.Counts}
		if !own.Skipped { // it cannot take over, so its position must not bar the others
			l.Copy.Position, _ = r.Copies.PositionOf(m.Node)
		}
	}
	return l
}

// Stored returns the record in a server's directory, or the zero value. An unreadable file counts as a lost disk.
func Stored(dir string) insync.Record { return readFile(dir).Record }

func (m *Member) save(ctx context.Context, in *Input, step insync.Step) error {
	r, text := step.Record, m.encode(step)
	err := m.Effects.Do(ctx, LabelStore, func(context.Context) error { return safefile.Write(filepath.Join(m.Dir, recordFile), text, 0o600) })
	if err != nil {
		return err
	}
	before, now := strings.Join(m.stored.Members(), ", "), strings.Join(r.Members(), ", ")
	if !r.Equal(m.stored) {
		m.Log.Infof("in-sync record %d: term %d of %s, with %s", r.Version, r.Term, r.Master, now)
	}
	if step.Age == insync.Outdated && m.age != step.Age {
		m.Log.Warn("this data directory and most others have missed changes of the in-sync set, so they may be old copies")
	}
	if r.MasterRunID == m.runID && now != before {
		m.Report(fleet.Event{Group: in.Goal.Group, What: fmt.Sprintf("the in-sync set of group %s is %s", in.Goal.Group, now),
			Why: "it was " + cmp.Or(before, "created for synchronous durability")})
	}
	m.stored, m.age = r, step.Age
	return nil
}

// changeRole promotes, repoints or detaches the server. Like Sentinel, it disconnects the clients of a demoted master.
func (m *Member) changeRole(ctx context.Context, by roles.Mechanism, self insync.Server, step insync.Step) error {
	server := m.group.own
	err := m.Effects.Do(ctx, LabelRole, m.input.Load().Owner.Guard(by, func(ctx context.Context) error {
		if step.Do == insync.Promote {
			return server.PromoteProcess(ctx, self.RunID)
		}
		if err := server.ReplicaOf(ctx, cmp.Or(step.Master, site.Nowhere())); err != nil || !self.Master {
			return err
		}
		return errors.Join(server.EndClients(ctx), server.Unpause(ctx))
	}))
	switch {
	case err != nil:
		return err
	case step.Do == insync.Promote:
		m.Log.Infof("promoted the server in term %d", m.stored.Term)
	case step.Master == fleet.Addr{}:
		m.Log.Info("detached the server until the group has a master")
	default:
		m.Log.Infof("the server follows the master %s", step.Master)
	}
	m.Changed()
	return nil
}

func (m *Member) updateStatus(f insync.Facts, waiting string) {
	if waiting == "" {
		m.workingAt = f.Now
	} else if f.Now.Sub(m.workingAt) < reportAfter {
		waiting = ""
	}
	s := Status{Report: &fleet.InSyncReport{Term: f.Stored.Term, Master: f.Stored.Master, Members: f.Stored.Members(), Waiting: waiting}}
	s.Report.Starting, s.Report.Slow = m.notice.Pending(f.Self, f.Now), m.slow
	s.Report.SlowDisk = m.group.disks.found.Load()
	s.Awaited = slices.ContainsFunc(f.Peers, func(peer insync.Server) bool { return peer.Awaits(m.Node) })
	s.MaySwitchDirectory = m.maySwitchDirectory(f)
	if !reflect.DeepEqual(s, m.Status()) {
		m.status.Store(&s)
		m.Changed()
	}
}

// leave takes the place of poll when the level has been lowered. Proxies hold replies until the master's note is gone.
func (m *Member) leave(ctx context.Context, in *Input) (acted bool, _ error) {
	m.group.announce(false)
	self, _, running := m.group.poll(ctx)
	master, found := in.Goal.Server(Stored(m.Dir).Master)
	switch {
	case !running:
	case self.Note.RunID != "":
		return true, m.Effects.Do(ctx, LabelNote, func(ctx context.Context) error { return m.group.admin.SetNote(ctx, nil) })
	case found && !self.Master && self.Follows == fleet.Addr{} && in.Owner.Allows(roles.Handback):
		// The last master follows itself. It then resumes like any server that the sentinels name, if its copy may lead.
		return true, m.changeRole(ctx, roles.Handback, self, insync.Step{Do: insync.Follow, Master: master.Addr})
	default:
		m.status.Store(&Status{Left: true})
		return false, m.Effects.Do(ctx, LabelStore, func(context.Context) error { return os.RemoveAll(filepath.Join(m.Dir, recordFile)) })
	}
	return false, nil
}

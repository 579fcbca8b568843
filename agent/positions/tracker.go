package positions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// pollInterval is the normal poll interval. pollLeaderless applies while no master is known to run.
	pollInterval, pollLeaderless = time.Second, 250 * time.Millisecond
	// pollDelay precedes each poll, so that a tracker never runs at the same instant as the loop that woke it. Simulated
	// runs would not repeat otherwise.
	pollDelay = 170 * time.Microsecond
	// relinkTime is how long a replica's link may be down before its position is compared, as in a switchover.
	relinkTime = 500 * time.Millisecond
	// silentAfter is how long a link may carry nothing before the other end is suspected.
	silentAfter = 2 * time.Second
	// pausedAfter is the gap between two replies of a server that shows that it, or its node, was paused.
	pausedAfter = 3 * time.Second
	// probeTimeout bounds a check of the master. After a pause, a cluster's replica can start an election in 500 ms.
	probeTimeout = 150 * time.Millisecond
	// discoveryTime is how long a new tracker looks for its peers' agents at every poll, and afterwards how often.
	discoveryTime = 30 * time.Second
)

// Input is what the agent's loop knows about a tracked instance.
type Input struct {
	Goal     fleet.InstanceGoal
	Via      redis.Network
	Password secret.Password
	Facts    converge.Instance
	// Named is the master that the local sentinel names, in Epoch. Disputed is set if it considers that master down.
	Named    fleet.Addr
	Epoch    uint64
	Disputed bool
	// Blocked is set if the server cannot start, for a reason that has nothing to do with its position.
	Blocked bool
}

// Result is the outcome of the rule for a copy that is neither the master nor in sync with one.
type Result struct {
	Copies fence.Copies
	// ReplID and Offset are those of the running server for which it was computed.
	ReplID string
	Offset int64
}

// Tracker maintains a node's answer for one group. It tracks the server or, on a node without one, the sentinel. It runs
// in the background, because it waits for disks and for unresponsive peers.
type Tracker struct {
	DataDir string
	Store   *state.Store
	Effects effect.Runner
	Log     logrus.FieldLogger
	// Disk inspects the files of an instance.
	Disk func(fleet.InstanceGoal, converge.Memory) (converge.Disk, error)
	// Covered reports whether the files in the directory are not those of the running server. It may be nil.
	Covered func(*fleet.InstanceGoal, *converge.Instance) bool
	// Bar makes the running server ineligible for promotion.
	Bar func(context.Context, fleet.InstanceGoal, *redis.Server) error
	// Demote makes the running master an ineligible replica of another server.
	Demote func(context.Context, fleet.InstanceGoal, *redis.Server, fleet.Addr) error
	// Report records an event, and Changed is called when the rule's outcome changes.
	Report  func(fleet.Event)
	Changed func()

	input  atomic.Pointer[Input]
	result atomic.Pointer[Result]
	wake   chan struct{}

	// The remaining fields belong to Run.
	files   loader
	boards  boards
	servers map[fleet.Addr]*redis.Server
	access  string
	// last is the last answer, and info the server's last reply, received at repliedAt.
	last      newest.Answer
	info      redis.Info
	repliedAt time.Time
	// inherited is the answer from before the server became master, until that master has a term.
	inherited newest.Answer
	// lastRecord is the record after the last poll. It stands in for the file while the directory is covered.
	lastRecord newest.PositionRecord
	// namedAs is the replication ID under which the local sentinel last named the server as master.
	namedAs string
	// emptied is set if the server has dropped its data for a sync that then failed.
	emptied bool
	// advancedAt is when the offset last changed, linkedAt when the link was last up, and unnamedAt when a replication
	// ID without a term appeared.
	advancedAt, linkedAt, unnamedAt time.Time
	startedAt, readAt, seenAt       time.Time
	// masterAt is when the group was last known to have a master.
	masterAt time.Time
	// absent lists the servers' nodes that have not answered since absentAt, while the group has had no master.
	absent   []string
	absentAt time.Time
	failure  string
}

// Update passes the loop's latest observation. It must be called once before Run.
func (t *Tracker) Update(in Input) {
	if t.wake == nil {
		t.wake = make(chan struct{}, 1)
	}
	if was := t.input.Swap(&in); was != nil && was.summary() != in.summary() {
		wakeup.Send(t.wake)
	}
}

// summary returns the parts of the input whose change must not wait for the next poll.
func (in *Input) summary() string {
	var r converge.Redis
	if in.Facts.Redis != nil {
		r = *in.Facts.Redis
	}
	return fmt.Sprint(in.Facts.Unit.State, r.Role, r.LinkUp, r.Loading, in.Named, in.Epoch, in.Disputed,
		in.Facts.Memory.Override, in.Facts.Memory.RaisePriority)
}

// Result returns the latest result, or nil while the copy is the master or in sync with it.
func (t *Tracker) Result() *Result { return t.result.Load() }

// Run polls until ctx is canceled.
func (t *Tracker) Run(ctx context.Context) {
	defer t.disconnect()
	t.startedAt = time.Now()
	for ctxtime.Sleep(ctx, pollDelay) == nil {
		select { // this poll covers a pending wake-up
		case <-t.wake:
		default:
		}
		began := time.Now()
		timer := time.NewTimer(t.poll(ctx, t.input.Load()) - time.Since(began))
		select {
		case <-ctx.Done():
		case <-t.wake:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// connect replaces the connections if the group's members or credentials have changed.
func (t *Tracker) connect(in *Input) {
	g := &in.Goal
	access := fmt.Sprint(g.Servers, g.Voters(), g.TLS, in.Via.As, g.SentinelPassword("set"), in.Password.Reveal())
	if access == t.access {
		return
	}
	t.disconnect()
	t.access = access
	t.boards = connectBoards(in.Via, g, in.Password)
	t.servers = map[fleet.Addr]*redis.Server{}
	for _, m := range g.Servers {
		t.servers[m.Addr] = in.Via.Server(m.Addr, in.Password.Reveal())
	}
}

func (t *Tracker) disconnect() {
	for _, b := range t.boards.clients {
		_ = b.Close()
	}
	for _, s := range t.servers {
		_ = s.Close()
	}
}

// poll records and publishes the node's answer, evaluates the rule if necessary, and returns the delay until the next poll.
func (t *Tracker) poll(ctx context.Context, in *Input) time.Duration {
	t.connect(in)
	l := t.files.load(t.DataDir, t.Store, &in.Goal, in.Facts.Memory)
	ro := round{Tracker: t, Local: &l, in: in}
	if ro.covered() && t.lastRecord.Key == l.record.Key {
		l.record = t.lastRecord
	}
	defer func() { t.lastRecord = l.record }()
	if !ro.observe(ctx) {
		return pollLeaderless
	}
	unknownPeer := slices.ContainsFunc(l.voters(), func(node string) bool { return node != l.node && !slices.Contains(l.memory.Upgraded, node) })
	discover := unknownPeer && (time.Since(t.startedAt) < discoveryTime || time.Since(t.readAt) >= discoveryTime)
	replaced := ro.replaced()
	read := !ro.current || ro.unnamed || discover || replaced

	var servers []fence.ServerView
	var queries sync.WaitGroup
	if read {
		t.readAt = time.Now()
		queries.Go(func() { servers = t.queryServers(ctx, &in.Goal) })
	}
	t.last.Sent = time.Now().UnixMilli()
	replies := l.Replies()
	t.boards.exchange(ctx, replies, ro.answerForPeers(), read)
	queries.Wait()
	copies := replies.Copies(t.last, servers)
	hasMaster := ro.current || slices.ContainsFunc(copies.Answers, func(a newest.Answer) bool { return a.Master && a.Running })
	if hasMaster || t.masterAt.IsZero() {
		t.masterAt = time.Now()
	}
	if absent := copies.Absent(); hasMaster || t.absentAt.IsZero() || !slices.Equal(absent, t.absent) {
		t.absent, t.absentAt = absent, time.Now()
	}
	if in.Goal.Cluster != nil {
		copies.AbsentFor = time.Since(t.absentAt)
	}
	copies.Forced = in.Facts.Memory.Override.Allows(fence.RuleAwaitNewest, time.Now()) ||
		in.Goal.StartEmpty != nil && copies.AllBlank() && len(copies.Absent()) > 0 ||
		converge.GivesUpAbsent(&in.Goal, copies, time.Since(t.masterAt))

	named := ro.unnamed && ro.beginTerm(ctx, copies.Case, servers)
	ro.remember(ctx, replies.others())
	if !ro.covered() {
		ro.keepFiles(ctx)
	}
	if replaced {
		ro.demoteIfBehind(ctx, copies)
	}
	t.publish(&Result{Copies: copies, ReplID: t.info.ReplID, Offset: t.info.Offset}, !ro.current && in.Goal.Kind == fleet.KindRedis)
	switch {
	case named:
		return 0
	case ro.unnamed, ro.relinks, replaced, !hasMaster:
		return pollLeaderless
	}
	return pollInterval
}

func (t *Tracker) publish(r *Result, applies bool) {
	if !applies {
		r = nil
	}
	was := t.result.Swap(r)
	if r != nil && (was == nil || was.Copies.Verdict() != r.Copies.Verdict()) {
		t.Changed()
	}
}

// queryServers returns the views of the other servers.
func (t *Tracker) queryServers(ctx context.Context, g *fleet.InstanceGoal) []fence.ServerView {
	if g.Cluster != nil {
		// The servers are also the boards. Two dials of one server must not time out at the same instant; see pollDelay.
		_ = ctxtime.Sleep(ctx, pollDelay)
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	views := make([]fence.ServerView, len(g.Servers))
	var wg sync.WaitGroup
	for i, m := range g.Servers {
		if m.Addr == g.Addr {
			continue
		}
		wg.Go(func() {
			info, err := t.servers[m.Addr].Progress(ctx)
			views[i] = redis.ServerView(m, info, err)
			views[i].Stored = t.servers[m.Addr].StoredAnswer(ctx, &info)
		})
	}
	wg.Wait()
	return views
}

// exited reports whether a query failed because the server is not running, as opposed to busy or paused.
func exited(in *Input, err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || in.Facts.Unit.State != fleet.UnitActive
}

// do runs an effect, and logs its error once. A tracker continues after errors: an outdated record is still a lower bound.
func (t *Tracker) do(ctx context.Context, label effect.Label, f func(context.Context) error) bool {
	err := t.Effects.Do(ctx, label, f)
	if err != nil && ctx.Err() == nil && err.Error() != t.failure {
		t.failure = err.Error()
		t.Log.WithError(err).Warn("cannot record the position of the data; retrying")
	}
	return err == nil
}

package switchover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/announce"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// pollInterval is the poll interval; readyInterval applies before writes are paused.
	pollInterval, readyInterval = 20 * time.Millisecond, 100 * time.Millisecond
	// fastPollInterval is the poll interval from dueFrom to dueUntil after the request. A sentinel promotes
	// on its third tick, and ticks are 50 to 100 ms apart.
	fastPollInterval, dueFrom, dueUntil = 3 * time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond
	// syncTimeout is how long the old master may take to follow the new one.
	syncTimeout = 15 * time.Second
	// requestDeadline limits the time from the last successful command to the master to the failover request.
	// No sentinel replaces a crashed master that quickly.
	requestDeadline = 200 * time.Millisecond
	// readyTimeout is how long to wait for the replicas before pausing writes.
	readyTimeout = 10 * time.Second
	// sendTimeout is the timeout for sending the failover request.
	sendTimeout = 500 * time.Millisecond
	// unpauseTimeout is the timeout for an unpause; the pause also expires.
	unpauseTimeout = 2 * time.Second
)

// Options is what moveMaster needs to know about a group that has passed the checks.
type Options struct {
	Target   switchover.Target
	Password secret.Password
	// Master is the current master. Ask is the only sentinel that gets the failover request (hazard
	// S18).
	Master, Ask fleet.Member
	// To is the node to promote, or empty for any. The failover is requested only if the replica
	// priorities select that node.
	To string
	// Via connects to the instances. The zero value uses the host's network.
	Via     redis.Network
	Effects effect.Runner
	// Progress reports progress to the user.
	Progress func(format string, args ...any)
	// record, if set, receives the outcome as soon as it is known.
	record func(Outcome, error)
}

// Outcome is what moveMaster observed.
type Outcome struct {
	// From and To are the old and new master. To is zero without a promotion.
	From, To fleet.Member
	// ReplID is the replication ID of the promotion that the switchover caused, if one was seen.
	ReplID string
	// Held is how long writes were paused. It is a lower bound if the demotion was not confirmed.
	Held time.Duration
	// HeldAt is when the pause began.
	HeldAt time.Time
	// Warnings lists problems that lost no writes.
	Warnings []string
	// slow is set if the old master was slow to answer.
	slow bool
}

// moveMaster pauses writes, requests the failover and demotes the old master. On return, writes are unpaused unless that would lose them, in which
// case the pause is left to expire. Errors wrap ErrUnchanged, ErrLeft, ErrLapsed or ErrAstray. Once
// the failover is requested, it ignores cancellation and finishes in bounded time.
func moveMaster(ctx context.Context, o Options) (Outcome, error) {
	r := newRun(o)
	out, err := r.execute(ctx)
	r.recordOnce(err)
	return out, err
}

func newRun(o Options) *run {
	e := announce.Open(o.Via, o.Target, o.Password)
	old := e.Server(o.Master.Addr)
	return &run{o: o, group: e, old: old, patient: old, out: Outcome{From: o.Master}, sleep: time.Sleep,
		params: switchover.Params{DownAfter: o.Target.DownAfter, Master: o.Master, Ask: o.Ask, To: o.To}}
}

func (r *run) execute(ctx context.Context) (Outcome, error) {
	defer r.group.Close()
	o := r.o
	if r.old == nil {
		return r.out, fmt.Errorf("%w: %s is not a server of group %q", ErrUnchanged, o.Master.Addr, o.Target.Group)
	}
	if o.Target.DownAfter < switchover.ShortestDownAfter {
		return r.out, fmt.Errorf("%w: down_after is %s; below %s, writes cannot be paused long enough for Sentinel to fail over",
			ErrUnchanged, o.Target.DownAfter, switchover.ShortestDownAfter)
	}
	r.stop = ctx.Done()
	defer r.connectPatiently()()
	owner := cmp.Or(o.Target.Owner, roles.Sentinel) // a caller of Run may have left it out
	err := owner.Guard(roles.Switchover, r.runSteps)(context.WithoutCancel(ctx))
	if err != nil || o.To == "" || r.out.To.Node == o.To {
		return r.out, err
	}
	why := "the sentinel promoted the replica on %s, which happens if it loses contact with %s at the last moment"
	if o.Target.Synchronous {
		why = "the agents promoted the replica on %s, which happens if the server or the agent on %s stalls"
	}
	return r.out, fmt.Errorf("%w: "+why+"; no write was lost", ErrAstray, r.out.To.Node, o.To)
}

// recordOnce reports the outcome, for which the new master's agent is waiting.
func (r *run) recordOnce(err error) {
	if record := r.o.record; record != nil {
		r.o.record = nil
		record(r.out, err)
	}
}

// run is the state of a switchover.
type run struct {
	o      Options
	group  *announce.Group
	old    *redis.Server
	params switchover.Params
	out    Outcome
	stop   <-chan struct{}
	// sleep waits between polls.
	sleep func(d time.Duration)
	// patient is the old master until it is paused. Its replies may take patience longer than usual.
	patient  *redis.Server
	patience time.Duration

	// first is when the prompt pause began, and until its earliest end.
	first, until time.Time
	askedAt      time.Time
	refused      string
	// late is set if a stall prevented the failover request.
	late bool
	seen switchover.Seen
}

func (r *run) runSteps(ctx context.Context) error {
	if r.o.Target.Synchronous {
		return r.stepDown(ctx)
	}
	if why := r.awaitReady(ctx); why != "" {
		return fmt.Errorf("%w: %s", ErrUnchanged, why)
	}
	defer r.holdProxies(ctx)()
	if err := r.begin(ctx); err != nil {
		return r.abort(ctx, err)
	}
	for {
		f := r.facts(ctx)
		step := switchover.Next(r.params, f)
		if step.Do == switchover.Done {
			r.announceToLeader(ctx, step.Master.Addr, f)
		}
		if end, err := r.executeStep(ctx, step); end {
			return err
		}
		if !r.renewAndAnnounce(ctx, step, f) {
			r.sleep(pollDelay(f))
		}
	}
}

// pollDelay returns the delay before the next poll. It is short around the expected promotion and
// demotion, because clients are waiting.
func pollDelay(f switchover.Facts) time.Duration {
	if f.SinceAsked > dueFrom && f.SinceAsked < dueUntil {
		return fastPollInterval
	}
	return pollInterval
}

// awaitReady waits until a failover can succeed, or returns what prevents it.
func (r *run) awaitReady(ctx context.Context) (why string) {
	for began := time.Now(); ; r.sleep(readyInterval) {
		var f switchover.Facts
		f.Servers, f.Sentinels = r.group.Poll(ctx)
		r.awaitMasterReply(ctx, f.Servers)
		for _, s := range f.Sentinels {
			r.params.Epoch = max(r.params.Epoch, s.Epoch)
		}
		last := why
		if why = switchover.WhyNotReady(r.params, f); why == "" || since(began) > readyTimeout {
			return why
		}
		if why != last {
			r.o.Progress("not ready yet: %s", why)
		}
		if wakeup.Received(r.stop) {
			return "the switchover was cancelled; " + why
		}
	}
}

// renewAndAnnounce renews the pause if due, and only then announces a promotion, which can be slow. It reports
// whether it announced anything.
func (r *run) renewAndAnnounce(ctx context.Context, step switchover.Step, f switchover.Facts) (announced bool) {
	f.Left = r.pauseRemaining()
	if switchover.ShouldRenewPause(r.params, f) {
		if err := r.renewPause(ctx); err != nil {
			r.o.Progress("extending the write pause: %v", err)
		}
	}
	return step.Do == switchover.Wait && f.Promoted && r.announce(ctx, f)
}

// begin pauses writes and records the master's final offset.
func (r *run) begin(ctx context.Context) error {
	r.out.HeldAt = time.Now()
	if err := r.firstPause(ctx); err != nil {
		return err
	}
	in, err := r.old.Observe(ctx)
	if err != nil {
		return err
	}
	r.params.ReplID, r.params.Offset = in.ReplID, in.Offset
	return nil
}

// abort ends the pause of a switchover that has changed no role.
func (r *run) abort(ctx context.Context, cause error) error {
	r.out.Held = since(r.out.HeldAt)
	return errors.Join(fmt.Errorf("%w: %w", ErrUnchanged, cause), r.unpause(ctx))
}

func (r *run) facts(ctx context.Context) switchover.Facts {
	servers, sentinels := r.group.Poll(ctx)
	f := switchover.Facts{Since: since(r.first), Left: r.pauseRemaining(), Asked: !r.askedAt.IsZero(), Refused: r.refused, Late: r.late,
		Servers: servers, Sentinels: sentinels}
	if f.Asked {
		f.SinceAsked = since(r.askedAt)
	}
	for _, s := range servers {
		// A replica also reveals the ID of a new master that has already failed.
		if f.Asked && f.Refused == "" && r.out.ReplID == "" && s.Addr != r.o.Master.Addr && s.ReplID2 == r.params.ReplID {
			r.out.ReplID = s.ReplID
		}
	}
	f.Stop = wakeup.Received(r.stop)
	return r.seen.Add(r.params, f)
}

// executeStep executes a step and reports whether it was the last.
func (r *run) executeStep(ctx context.Context, step switchover.Step) (end bool, err error) {
	if step.Master.Node != "" {
		r.out.To = step.Master
	}
	switch step.Do {
	case switchover.RequestFailover:
		r.requestFailover(ctx)
		return false, nil
	case switchover.Demote:
		if err := r.demote(ctx, step.Master.Addr); err != nil {
			r.o.Progress("%v", err)
		}
		return false, nil
	case switchover.Wait:
		return false, nil
	}
	r.out.Held = since(r.out.HeldAt)
	return true, r.executeLastStep(ctx, step)
}

// executeLastStep executes the last step. After a promotion, an old master that is not known to be demoted
// stays paused until the pause expires.
func (r *run) executeLastStep(ctx context.Context, step switchover.Step) error {
	switch step.Do {
	case switchover.Done:
		return r.finish(ctx)
	case switchover.OldMasterGone:
		r.out.Warnings = append(r.out.Warnings, step.Why)
		return r.lapsed()
	case switchover.DemotionFailed:
		return fmt.Errorf("%w: %s", ErrLapsed, step.Why)
	}
	what := ErrLeft
	if step.Do == switchover.Abort {
		what = ErrUnchanged
	}
	err := fmt.Errorf("%w: %s", what, step.Why)
	if step.Hold {
		return err
	}
	return errors.Join(err, r.unpause(ctx))
}

// requestFailover renews the pause and sends one failover request. If the renewal fails or the master is
// shutting down, it leaves the decision to the next poll. It also sends nothing after a stall: the
// master may have crashed and been replaced, and the sentinel would then fail over a master that is
// not paused.
func (r *run) requestFailover(ctx context.Context) {
	r.o.Progress("all replicas have caught up with %s; requesting a failover from the sentinel on %s", r.o.Master.Node, r.o.Ask.Node)
	held := time.Now()
	if err := r.pause(ctx); err != nil || r.seen.Lapsed {
		return
	}
	if in, err := r.old.Observe(ctx); err != nil || in.Ending { // its agent may be about to request a failover
		return
	}
	err := r.o.Effects.Do(ctx, LabelAsk, func(ctx context.Context) error {
		r.late = since(held) > requestDeadline
		if r.late {
			return nil
		}
		r.askedAt = time.Now()
		ctx, cancel := context.WithTimeout(ctx, sendTimeout)
		defer cancel()
		return r.o.Via.AskFailover(ctx, r.o.Ask.Addr, r.o.Target.SentinelPassword(r.o.Password.Reveal()), r.o.Target.MasterName)
	})
	switch {
	case r.askedAt.IsZero():
	case redis.Refused(err):
		r.refused = err.Error()
	case err != nil: // the failover may still happen
		r.o.Progress("%v; not trying another sentinel", err)
	}
}

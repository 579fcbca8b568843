package switchover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/herald"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/switchover"
)

const (
	// lookEvery is the pause between two looks, readyEvery before any write is held.
	lookEvery, readyEvery = 20 * time.Millisecond, 100 * time.Millisecond
	// lookDue is that pause between dueFrom and dueUntil after the asking: a sentinel promotes with the
	// third of its steps, which are 50 to 100 ms apart.
	lookDue, dueFrom, dueUntil = 3 * time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond
	// inStepIn is how long the old master may take to follow the new one.
	inStepIn = 15 * time.Second
	// askIn is how soon after the master was last asked, and answered, the sentinel has to be
	// asked for a failover. No sentinel names another master so soon after a crash.
	askIn = 200 * time.Millisecond
	// readyIn is how long the replicas may take until there is a use in holding the writes.
	readyIn = 10 * time.Second
	// sendIn is how long the request may take to be sent; later it is dropped.
	sendIn = 500 * time.Millisecond
	// releaseIn bounds each try to let the writes go on; the pause ends by itself too.
	releaseIn = 2 * time.Second
)

// Run switches the master. When it returns, no write is held any more, but for one that
// would be lost if it went on at once: such writes go on within a pause. An error says
// what stands: ErrUnchanged, ErrLeft, ErrLapsed, or ErrAstray. A context that ends stops it while
// nothing was changed yet; once the sentinel was asked it goes on to the end, which is
// bounded.
func Run(ctx context.Context, o Options) (Outcome, error) {
	return newRun(o).carryOut(ctx)
}

func newRun(o Options) *run {
	e := open(o.Via, o.Target, o.Password)
	return &run{o: o, eyes: e, old: e.Server(o.Master.Addr), out: Outcome{From: o.Master}, rest: time.Sleep,
		course: switchover.Course{DownAfter: o.Target.DownAfter, Master: o.Master, Ask: o.Ask, To: o.To}}
}

func (r *run) carryOut(ctx context.Context) (Outcome, error) {
	defer r.eyes.Close()
	o := r.o
	if r.old == nil {
		return r.out, fmt.Errorf("%w: %s is no server of group %q", ErrUnchanged, o.Master.Addr, o.Target.Group)
	}
	if o.Target.DownAfter < switchover.ShortestDownAfter {
		return r.out, fmt.Errorf("%w: down_after is %s, and writes cannot be held for as long as Sentinel needs below %s (hazard S13)",
			ErrUnchanged, o.Target.DownAfter, switchover.ShortestDownAfter)
	}
	r.stop = ctx.Done()
	err := r.all(context.WithoutCancel(ctx))
	if err == nil && o.To != "" && r.out.To.Node != o.To {
		err = fmt.Errorf("%w: the sentinel promoted the replica on %s, as it does where it loses that on %s in the last moment; no write was lost",
			ErrAstray, r.out.To.Node, o.To)
	}
	return r.out, err
}

// run is one planned failover.
type run struct {
	o      Options
	eyes   *herald.Group
	old    *redis.Server
	course switchover.Course
	out    Outcome
	stop   <-chan struct{}
	// rest is the pause between two looks.
	rest func(d time.Duration)

	// first is when the writes were first held, until when they are held at least.
	first, until time.Time
	askedAt      time.Time
	refused      string
	// late: it was held up when it was to ask, and asked nobody.
	late bool
	seen switchover.Seen
}

func (r *run) all(ctx context.Context) error {
	if why := r.ready(ctx); why != "" {
		return fmt.Errorf("%w: %s", ErrUnchanged, why)
	}
	defer r.holdProxies(ctx)()
	r.first = time.Now()
	r.out.HeldAt = r.first
	if err := r.begin(ctx); err != nil {
		r.out.Held = since(r.first)
		return errors.Join(fmt.Errorf("%w: %w", ErrUnchanged, err), r.release(ctx))
	}
	for {
		f := r.facts(ctx)
		step := switchover.Next(r.course, f)
		if step.Do == switchover.Done {
			r.greet(ctx, step.Master.Addr, f)
		}
		if end, err := r.do(ctx, step); end {
			return err
		}
		if !r.goOn(ctx, step, f) {
			r.rest(restAfter(f))
		}
	}
}

// restAfter is the pause after a look. It is short while the promotion is due and until the old master
// has given way, since clients wait for all of it.
func restAfter(f switchover.Facts) time.Duration {
	if f.SinceAsked > dueFrom && f.SinceAsked < dueUntil {
		return lookDue
	}
	return lookEvery
}

// ready waits until holding the writes can lead to a failover, and says what is in the way
// where it cannot.
func (r *run) ready(ctx context.Context) (why string) {
	for began := time.Now(); ; r.rest(readyEvery) {
		var f switchover.Facts
		f.Servers, f.Sentinels = r.eyes.Look(ctx)
		for _, s := range f.Sentinels {
			r.course.Epoch = max(r.course.Epoch, s.Report.ConfigEpoch)
		}
		last := why
		if why = switchover.InVain(r.course, f); why == "" || since(began) > readyIn {
			return why
		}
		if why != last {
			r.o.Tell("not yet: %s", why)
		}
		select {
		case <-r.stop:
			return "it was told to stop; " + why
		default:
		}
	}
}

// goOn holds the writes on, where it is time, and then spreads the word of a promotion,
// which can take as long as there is left. It tells whether any was spread.
func (r *run) goOn(ctx context.Context, step switchover.Step, f switchover.Facts) (spread bool) {
	if f.Left = r.left(); switchover.HoldOn(r.course, f) {
		if err := r.holdOn(ctx); err != nil {
			r.o.Tell("holding the writes on: %v", err)
		}
	}
	return step.Do == switchover.Wait && f.Promoted && r.spread(ctx, f)
}

// begin holds the writes, and keeps up to where the master acknowledged any.
func (r *run) begin(ctx context.Context) error {
	if err := r.pause(ctx); err != nil {
		return err
	}
	in, err := r.old.Observe(ctx)
	if err != nil {
		return err
	}
	r.course.ReplID, r.course.Offset = in.ReplID, in.Offset
	return nil
}

func (r *run) facts(ctx context.Context) switchover.Facts {
	servers, sentinels := r.eyes.Look(ctx)
	f := switchover.Facts{Since: since(r.first), Left: r.left(), Asked: !r.askedAt.IsZero(), Refused: r.refused, Late: r.late,
		Servers: servers, Sentinels: sentinels}
	if f.Asked {
		f.SinceAsked = since(r.askedAt)
	}
	select {
	case <-r.stop:
		f.Stop = true
	default:
	}
	return r.seen.Add(r.course, f)
}

// do carries a step out; end says that it was the last one.
func (r *run) do(ctx context.Context, step switchover.Step) (end bool, err error) {
	if step.Master.Node != "" {
		r.out.To = step.Master
	}
	switch step.Do {
	case switchover.Ask:
		r.ask(ctx)
		return false, nil
	case switchover.Demote:
		if err := r.demote(ctx, step.Master.Addr); err != nil {
			r.o.Tell("%v", err)
		}
		return false, nil
	case switchover.Wait:
		return false, nil
	}
	r.out.Held = since(r.first)
	return true, r.end(ctx, step)
}

// end carries the last step out. A server that is not known to be a replica goes on by
// itself when its pause ends, once another one was promoted.
func (r *run) end(ctx context.Context, step switchover.Step) error {
	switch step.Do {
	case switchover.Done:
		return r.finish(ctx)
	case switchover.Gone:
		r.out.Warnings = append(r.out.Warnings, step.Why)
		return r.lapsed()
	case switchover.Lapse:
		return fmt.Errorf("%w: %s", ErrLapsed, step.Why)
	}
	what := ErrLeft
	if step.Do == switchover.Back {
		what = ErrUnchanged
	}
	err := fmt.Errorf("%w: %s", what, step.Why)
	if step.Hold {
		return err
	}
	return errors.Join(err, r.release(ctx))
}

// ask holds the writes on for a whole pause and asks the one sentinel, once. Where they
// could not be held on, or the master was told to end, nobody is asked, and the next look
// decides. Whoever was held up there asks nobody either: the master may have crashed and been
// replaced meanwhile, and the sentinel would replace the new one, whose writes nobody holds.
func (r *run) ask(ctx context.Context) {
	r.o.Tell("every replica has what %s acknowledged; asking the sentinel on %s for a failover", r.o.Master.Node, r.o.Ask.Node)
	held := time.Now()
	if err := r.pause(ctx); err != nil || r.seen.Lapsed {
		return
	}
	if in, err := r.old.Observe(ctx); err != nil || in.Ending { // its agent may be about to ask
		return
	}
	err := r.o.Effects.Do(ctx, LabelAsk, func(ctx context.Context) error {
		if r.late = since(held) > askIn; r.late {
			return nil
		}
		r.askedAt = time.Now()
		ctx, cancel := context.WithTimeout(ctx, sendIn)
		defer cancel()
		return r.o.Via.AskFailover(ctx, r.o.Ask.Addr, sentinelWord(r.o.Target, r.o.Password), r.o.Target.MasterName)
	})
	switch {
	case r.askedAt.IsZero():
	case redis.Refused(err):
		r.refused = err.Error()
	case err != nil: // a failover may come of it all the same
		r.o.Tell("%v; no other sentinel is asked (hazard S18)", err)
	}
}

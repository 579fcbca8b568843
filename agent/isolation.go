package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// isolationWatch has the other nodes confirm a local master, and pauses it while they do not
// (docs/internals/failover.md, "A cut-off master").
type isolationWatch struct {
	pause      *writePause
	electorate evidence.Electorate
	// key identifies the arguments with which the watch was started.
	key string
	// confirmed is set while the master has a confirmation and is not isolated.
	confirmed atomic.Bool
	// stop returns once the watch no longer changes the pause.
	stop func()
}

// guardMasters starts, updates and stops the write pause and the isolation watch of each local master.
func (a *agent) guardMasters(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	for _, id := range slices.Sorted(maps.Keys(a.instances)) {
		in, s := a.instances[id], seen[id]
		g, assigned := a.instanceGoal(id)
		if assigned && in.masterTerm != nil && g.Monitor != nil && g.Assigned == fleet.Running {
			a.guardMaster(ctx, g, in, s)
		} else if in.pause != nil {
			in.pause.stop()
			in.stopIsolationWatch()
			in.pause = nil
		}
		if assigned && s.Info != nil {
			a.persistIsolation(ctx, g, in, &s)
		}
	}
}

func (a *agent) guardMaster(ctx context.Context, g fleet.InstanceGoal, in *instanceState, s observe.Seen) {
	access := a.accessTo(g)
	wasIsolated := in.isolated() || s.Facts.Memory.Isolation == converge.IsolationPaused // or under the previous agent
	if in.pause == nil {
		in.pause = a.startWritePause(ctx, access)
		in.pause.overridden.Store(s.Facts.Memory.Isolation == converge.IsolationOverridden)
	}
	in.pause.access.Store(access)
	electorate, wanted := evidence.ElectorateOf(&g, a.owner(g.ID))
	provisional := (s.Unmoved || g.Joining != nil || g.Shared != nil) && !wasIsolated
	key := fmt.Sprint(electorate, g.Joining != nil, g.Shared != nil)
	if wanted && in.isolation != nil && in.isolation.key == key {
		return
	}
	in.stopIsolationWatch()
	if !wanted {
		in.pause.set(&in.pause.isolated, false)
		return
	}
	confirmedAt := a.now()
	if wasIsolated {
		confirmedAt = time.Time{}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	w := &isolationWatch{pause: in.pause, electorate: electorate, key: key, stop: func() { cancel(); <-done }}
	in.isolation = w
	a.background.Go(func() {
		var queries sync.WaitGroup
		defer queries.Wait()
		defer close(done)
		w.run(ctx, evidence.NewIsolation(electorate, confirmedAt, provisional), &queries)
	})
}

func (in *instanceState) stopIsolationWatch() {
	if in.isolation != nil {
		in.isolation.stop()
		in.isolation = nil
	}
}

// isolated reports whether the instance is a master that is paused until the other nodes confirm it.
func (in *instanceState) isolated() bool {
	return in.pause != nil && in.pause.isolated.Load() && !in.pause.overridden.Load()
}

// persistIsolation stores whether a responding server is paused, for the next agent and for redfleet fence --force. It
// also applies that command's override, which lasts until the master is confirmed or demoted.
func (a *agent) persistIsolation(ctx context.Context, g fleet.InstanceGoal, in *instanceState, s *observe.Seen) {
	memory := s.Facts.Memory
	next := memory.Isolation
	switch {
	case s.Info.Role != fleet.RoleMaster, in.isolation != nil && in.isolation.confirmed.Load():
		next = ""
	case in.isolated() && memory.Override.Allows(fence.RuleNoMajority, a.now()):
		next = converge.IsolationOverridden
	case next == converge.IsolationOverridden:
	case in.isolated():
		next = converge.IsolationPaused
	case in.isolation == nil:
		next = ""
	}
	if in.pause != nil {
		in.pause.set(&in.pause.overridden, next == converge.IsolationOverridden)
	}
	if next != memory.Isolation {
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.Isolation = next })
	}
}

// run queries the electorate until ctx is canceled. A query uses a new connection if the others to that member still
// await replies, so that a lost packet delays only one.
func (w *isolationWatch) run(ctx context.Context, state *evidence.Isolation, queries *sync.WaitGroup) {
	a, members := w.pause.a, w.electorate.Members()
	idle, replies := make([]*confirmer, len(members)), make(chan confirmation)
	defer func() {
		for _, c := range idle {
			c.close()
		}
	}()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		now := a.now()
		due, next := state.Due(now)
		isolated := state.Isolated(now)
		w.confirmed.Store(state.Confirmed(now) && !isolated)
		if isolated || state.Confirmed(now) { // until then, the verdict of an earlier watch stands
			w.pause.set(&w.pause.isolated, isolated)
		}
		for i, c := range idle { // an unused connection would keep its protocol, and block a change of TLS
			if len(due) > 0 && !slices.Contains(due, i) {
				c.close()
			}
		}
		for _, i := range due {
			r := confirmation{member: i, sent: now, by: idle[i]}
			if idle[i] = nil; r.by == nil {
				r.by = &confirmer{Member: members[i]}
			}
			queries.Go(func() { w.query(ctx, r, replies) })
		}
		timer.Reset(next.Sub(a.now()))
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case r := <-replies:
			idle[r.member].close()
			idle[r.member] = r.by
			state.Record(r.member, r.sent, r.answer)
		}
	}
}

// confirmation is the answer to one query, with the connections that are now idle again.
type confirmation struct {
	member int
	sent   time.Time
	by     *confirmer
	answer evidence.Answer
}

// query sends one query, and passes on the answer or closes the connections.
func (w *isolationWatch) query(ctx context.Context, r confirmation, replies chan<- confirmation) {
	bounded, cancel := context.WithTimeout(ctx, evidence.IsolatedAfter)
	defer cancel()
	var err error
	if r.answer, err = r.by.ask(bounded, w.pause.access.Load(), w.pause.a.outside.Network); err == nil {
		select {
		case replies <- r:
			return
		case <-ctx.Done():
		}
	}
	r.by.close()
}

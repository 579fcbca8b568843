package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
)

// wholeIn is the default time for a group to become healthy after a switchover.
const wholeIn = 2 * time.Minute

// mover runs switchovers in the background, concurrently for different groups. It lasts one term;
// the next leader starts from the observed state.
type mover struct {
	running sync.WaitGroup
	// ended wakes the loop when a master has moved and when its group is healthy.
	ended chan struct{}
	mu    sync.Mutex
	// moves holds progress by operation ID until the operation is recorded as done.
	moves map[string]operation.Moved
	// at lists the operations with an active switchover, at most operation.AtOnce.
	at   []string
	lock *drill.Shared
}

// moved implements operation.Options.Moved.
func (m *mover) moved(id string) (_ *operation.Moved, busy bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now, mine := m.moves[id]; mine {
		return &now, false
	}
	return nil, len(m.at) >= operation.AtOnce
}

// say records a switchover's progress.
func (m *mover) say(id string, now operation.Moved) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moves[id] = now
}

// take marks a switchover as active until free is called.
func (m *mover) take(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.at = append(m.at, id)
}

func (m *mover) free(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.at = slices.DeleteFunc(m.at, func(at string) bool { return at == id })
	m.wake()
}

func (m *mover) wake() {
	select {
	case m.ended <- struct{}{}:
	default:
	}
}

// forget drops finished switchovers whose operations are closed.
func (m *mover) forget(open []fleet.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.moves, func(id string, now operation.Moved) bool {
		return now.Over && !slices.ContainsFunc(open, func(r fleet.Request) bool { return r.ID == id })
	})
}

// move starts a switchover. Once a sentinel has the request, the switchover completes in bounded
// time even if the term ends.
func (t *term) move(ctx context.Context, m operation.Move) {
	say := func(now operation.Moved) { t.mover.say(m.For.ID, now) }
	t.mover.take(m.For.ID)
	say(operation.Moved{Says: "checking that the group is ready for a switchover"})
	within := m.For.Within.Std()
	if within <= 0 {
		within = wholeIn
	}
	log := t.log.WithField("group", m.Group)
	t.mover.running.Go(func() {
		defer t.mover.free(m.For.ID)
		var at time.Time
		d, err := drill.Failover(ctx, drill.Options{Client: t.client, Fleet: t.fleet, Group: m.Group, From: m.From, To: m.For.To, Key: t.key, Timeout: within,
			Network: t.network, Random: t.random, Force: m.For.Force, Who: m.For.By, Drill: m.For.Drill, Lease: t.held.Session(), Effects: t.effects,
			Shared: t.mover.lock, Moved: func() { at = t.now(); t.mover.free(m.For.ID) },
			Tell: func(format string, args ...any) {
				said := fmt.Sprintf(format, args...)
				log.Info(said)
				say(operation.Moved{Says: said})
			}})
		r := failover.Result{Switched: d, At: at, Unchanged: errors.Is(err, switchover.ErrUnchanged),
			Lossy: errors.Is(err, switchover.ErrLeft) || errors.Is(err, switchover.ErrLapsed)}
		now := operation.Moved{Over: true, Failed: err != nil, Says: strings.Join(d.Summary(), "; ")}
		if m.For.Drill != "" { // the drill reports the rest
			now.Says = d.Summary()[0]
		}
		if err != nil {
			r.Error, now.Says = err.Error(), err.Error()
			log.WithError(err).Warn("the switchover did not complete as planned")
		}
		now.Result, _ = json.Marshal(r) // only strings and numbers
		say(now)
	})
}

// Package backups keeps the schedules of the spec in the coordinator that leads: it makes the backups that are due, follows the log,
// proves, and removes what is old. It runs beside the coordinator's loop, which never waits for it, and writes nothing to Consul itself.
//
// The store is the truth. So a new leader goes on where the last one was, and what a command has made or proven counts.
package backups

import (
	"context"
	"maps"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/shards"
	"github.com/redfleet/redfleet/internal/specfile"
)

// LabelNote is the coordinator's write of what Standing gives. All other effects are those of internal/backup.
const LabelNote effect.Label = "coordinator: note how backups stand"

// atOnce is how many groups have a backup made at a time. One is proven at a time: that takes as much memory as its data.
const atOnce = 2

// Options is what a schedule needs.
type Options struct {
	Fleet   string
	Config  specfile.BackupConfig
	Log     logrus.FieldLogger
	Effects effect.Runner
	// Wake says that there is news. It must not wait.
	Wake func()
	// Running counts all goroutines.
	Running *sync.WaitGroup
}

// Group is one that serves, and whose spec names a store.
type Group struct {
	Spec   fleet.GroupSpec
	Record fleet.Group
	Key    secret.Key
	// Servers is asked before each piece of work.
	Servers func() (shards.Servers, error)
	// Secure: they are spoken to by TLS. When that changes, no connection from before is kept.
	Secure bool
}

// Schedule is that of one term of a leader. Hand and Standing are for one goroutine.
type Schedule struct {
	o     Options
	turns map[task]chan struct{}

	workers map[string]*worker

	mu     sync.Mutex
	events []fleet.Event
}

// New starts nothing yet.
func New(o Options) *Schedule {
	return &Schedule{o: o, workers: map[string]*worker{},
		turns: map[task]chan struct{}{take: make(chan struct{}, atOnce), prove: make(chan struct{}, 1)}}
}

// Hand says which groups there are now, by name. The work for them ends with ctx.
func (s *Schedule) Hand(ctx context.Context, groups map[string]Group) {
	maps.DeleteFunc(s.workers, func(name string, w *worker) bool {
		g, was := groups[name], *w.group.Load()
		if g.Record.ID != was.Record.ID || g.Spec.Backup.To != was.Spec.Backup.To || g.Key.Recipient() != was.Key.Recipient() || g.Secure != was.Secure {
			w.stop()
			return true
		}
		if w.group.Store(&g); g.Spec.Backup != was.Spec.Backup {
			w.poke()
		}
		return false
	})
	for name, g := range groups {
		if s.workers[name] == nil {
			ctx, stop := context.WithCancel(ctx)
			w := newWorker(s, g, stop)
			s.workers[name] = w
			s.o.Running.Go(func() { w.run(ctx) })
		}
	}
}

// Standing is what a group's record is to say; nil for one without a store.
func (s *Schedule) Standing(group string) *fleet.Backups {
	if w := s.workers[group]; w != nil {
		return w.standing.Load()
	}
	return nil
}

// Events gives each once.
func (s *Schedule) Events() []fleet.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	events := s.events
	s.events = nil
	return events
}

func (s *Schedule) tell(e fleet.Event) {
	s.mu.Lock()
	s.events = append(s.events, e)
	s.mu.Unlock()
	s.o.Wake()
}

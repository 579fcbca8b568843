// Package groupview maintains the per-group key prefixes in Consul.
//
// Consul ACLs match key prefixes, but a node has one goal and one report for all its groups. The
// Publisher therefore copies each group's share of the records to its own prefix, and accepts
// submissions from the group's operators there. The copies are never used for decisions: write
// access to a prefix allows only operating that group and misleading its readers.
//
// Fleet operators and group admins have separate inboxes. A submission's location proves the
// submitter's role, and validate.go accepts only what that role allows.
//
// The Publisher also publishes each group's route, which is all that a proxy reads about the group. It
// never blocks the coordinator's loop.
package groupview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// The labels of the publisher's effects.
const (
	LabelFile effect.Label = "coordinator: file the groups' folders"
	LabelTake effect.Label = "coordinator: take over what was asked for in a folder"
)

const (
	// roundInterval is the minimum interval between rounds, which batches frequent reports.
	roundInterval = 500 * time.Millisecond
	// cutoverInterval replaces it during a cutover, whose clients wait for the new routes.
	cutoverInterval = 10 * time.Millisecond
	// deniedRetryDelay is the retry interval after a permission error.
	deniedRetryDelay = time.Minute
)

// Options configures a Publisher for one leadership term.
type Options struct {
	Client *consul.Client
	Held   *consul.Held
	Keys   fleet.Keys
	// Name is the coordinator's name.
	Name string
	// Key is the fleet key. It decrypts passwords submitted by group admins.
	Key     secret.Key
	Effects effect.Runner
	Log     logrus.FieldLogger
}

// Records is the coordinator's snapshot of the fleet.
type Records struct {
	State fleet.State
	// Entries are the raw records behind State, including events.
	Entries []consul.Entry
}

// Publisher maintains the per-group records. Only Update may be called concurrently with Run.
type Publisher struct {
	Options
	wake chan struct{}

	mu sync.Mutex
	// next is the newest snapshot. changed is set if names is outdated, and back if the watch index
	// decreased.
	next          *Records
	changed, back bool

	// names lists the existing keys. filed holds what this term wrote, by key.
	names     []string
	published map[string]any
	// forming holds the last publication time of each group that has never served.
	forming map[string]time.Time
	// answered holds the write time of each receipt that may still exist.
	answered map[string]time.Time
	// done is the last fully published snapshot.
	done *Records
	// mark is the index of the root key, or 0 until this term locks it. Each write updates the key
	// with check-and-set to detect a Consul restore.
	mark   uint64
	writes int
	events events
}

// New returns a Publisher configured by o.
func New(o Options) *Publisher {
	return &Publisher{Options: o, wake: make(chan struct{}, 1), changed: true, answered: map[string]time.Time{}}
}

// Update replaces the cached records with a newer snapshot, which the caller must not modify
// afterwards.
func (p *Publisher) Update(r Records) { p.note(func() { p.next = &r }) }

func (p *Publisher) note(edit func()) {
	p.mu.Lock()
	edit()
	p.mu.Unlock()
	wakeup.Send(p.wake)
}

// ErrShutOut means that the token lost access to the per-group records. The caller must destroy the
// lease's session, since readers trust the records while it lives.
var ErrShutOut = errors.New("the per-group records can no longer be updated")

// Run maintains the per-group records until ctx is done. Any error wraps ErrShutOut.
func (p *Publisher) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer func() { cancel(); watch.Wait() }()
	watchOnce := sync.OnceFunc(func() { watch.Go(func() { p.watch(ctx) }) })
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.wake:
		}
		err, wait := p.round(ctx), roundInterval
		if err == nil && p.done != nil && movesProxies(p.done.State) {
			wait = cutoverInterval
		}
		switch {
		case errors.Is(err, consul.ErrDenied) && p.writes > 0:
			return fmt.Errorf("%w: %w", ErrShutOut, err)
		case errors.Is(err, consul.ErrDenied):
			wait = deniedRetryDelay
		case p.mark != 0:
			watchOnce() // a watch on an empty prefix wakes on every Consul write (hazard K4)
		}
		if err != nil {
			if !failing && ctx.Err() == nil {
				p.Log.WithError(err).Warn("the per-group records are out of date, which affects group-scoped tokens; if a permission is " +
					"missing, `redfleet init --consul …` prints the current policies")
			}
			p.note(func() { p.changed = true })
		}
		failing = err != nil
		if ctxtime.Sleep(ctx, wait) != nil {
			return nil
		}
	}
}

func movesProxies(state fleet.State) bool {
	for _, g := range state.Groups {
		if g.Cutover.MoveProxies && g.Cutover.Phase == fleet.CutoverClosing {
			return true
		}
	}
	return false
}

// watch signals every write to the prefix, including the publisher's own, since Consul does not
// identify writers.
func (p *Publisher) watch(ctx context.Context) {
	var last uint64
	_ = p.Client.WatchIndex(ctx, p.Keys.GroupPrefixes(), func(index uint64) {
		back := index < last
		last = index
		p.note(func() { p.changed, p.back = true, p.back || back })
	})
}

// round publishes the newest snapshot and processes submissions.
func (p *Publisher) round(ctx context.Context) (err error) {
	p.mu.Lock()
	r, changed, back := p.next, p.changed, p.back
	p.changed, p.back = p.changed && r == nil, false
	p.mu.Unlock()
	if r == nil {
		return nil
	}
	if back && p.mark != 0 { // test for a restore; tombstone cleanup also lowers the index
		if err := p.write(ctx, LabelFile, nil); err != nil && p.mark != 0 {
			p.note(func() { p.back = true })
			return err
		}
	}
	if p.mark == 0 {
		if err := p.begin(ctx); err != nil {
			return err
		}
	}
	if changed {
		if err := p.readNames(ctx); err != nil {
			return err
		}
	}
	parts := r.State.Parts()
	groups := slices.DeleteFunc(parts.Groups(), func(name string) bool { return !fleet.ValidName(name) })
	if r != p.done {
		if err = p.publishGroups(ctx, *r, parts, groups); err == nil {
			p.done = r
		} else if failedAt(err) == "" || p.mark == 0 { // not specific to one group
			return err
		}
	}
	return errors.Join(err, p.processInboxes(ctx, r.State, groups))
}

// begin locks the root key and clears the cache, so that every key is rewritten.
func (p *Publisher) begin(ctx context.Context) error {
	p.mark, p.published, p.forming, p.done = 0, map[string]any{}, map[string]time.Time{}, nil
	return p.Effects.Do(ctx, LabelFile, func(ctx context.Context) error {
		results, err := p.Held.Txn(ctx, p.lockOps(p.Keys.GroupPrefixes(), nil)...)
		if err == nil {
			p.mark = results[len(results)-1].Index
		}
		return err
	})
}

// lockOps returns operations that write key and lock it with the lease's session, breaking any other
// session's lock.
func (p *Publisher) lockOps(key string, value []byte) []consul.Op {
	return []consul.Op{consul.Delete(key), consul.Lock(key, value, p.Held.Session())}
}

// readNames lists the existing keys and marks deleted ones for rewriting.
func (p *Publisher) readNames(ctx context.Context) (err error) {
	if p.names, err = p.Client.Keys(ctx, p.Keys.GroupPrefixes()); err != nil {
		return err
	}
	for key := range p.published {
		if _, there := slices.BinarySearch(p.names, key); !there {
			delete(p.published, key)
			p.done = nil
		}
	}
	return nil
}

// write runs ops in one transaction guarded by the lease.
func (p *Publisher) write(ctx context.Context, l effect.Label, ops []consul.Op) error {
	return p.Effects.Do(ctx, l, func(ctx context.Context) error {
		p.writes++
		results, err := p.Held.Txn(ctx, append([]consul.Op{consul.CAS(p.Keys.GroupPrefixes(), []byte(strconv.Itoa(p.writes)), p.mark)}, ops...)...)
		switch {
		case err == nil:
			p.mark = results[0].Index
		case failedAt(err) == p.Keys.GroupPrefixes():
			p.mark = 0
		}
		return err
	})
}

// failedAt returns the key that caused a transaction rollback, or "" for other errors.
func failedAt(err error) string {
	var conflict *consul.ConflictError
	if errors.As(err, &conflict) {
		return conflict.Op.Key()
	}
	return ""
}

// Package clerk keeps the groups' folders, each of which one rule of Consul's ACL opens.
//
// Consul's rules go by the beginning of a key, and a machine has one goal and one report for all its
// groups. So the coordinator files under each group what the records say of it, and takes over what
// the group's own operators ask for there. Nothing is decided by what lies in a folder: who may write
// one can mislead its readers, and operate that group, and no more.
//
// The fleet's operators and each group's admins have a desk beside the folders. Where an ask lies proves the
// role of who wrote it, and vet.go takes of it what that role may ask for.
//
// Beside the folders it files each group's route, which is all that a proxy reads of it.
//
// The clerk works beside the coordinator's loop, which it never holds up.
package clerk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
)

// The labels of the clerk's effects.
const (
	LabelFile effect.Label = "coordinator: file the groups' folders"
	LabelTake effect.Label = "coordinator: take over what was asked for in a folder"
)

const (
	// gap keeps a fleet whose groups all change from being filed with each report.
	gap = 500 * time.Millisecond
	// deniedGap is how long it takes until a right is tried again that the token lacked.
	deniedGap = time.Minute
)

// Options is what a clerk needs. It is one term's.
type Options struct {
	Client *consul.Client
	Held   *consul.Held
	Keys   fleet.Keys
	// Name is the coordinator's.
	Name string
	// Key opens the password that a group's admin has chosen.
	Key     secret.Key
	Effects effect.Runner
	Log     logrus.FieldLogger
}

// Records are the fleet's, as the coordinator has read them.
type Records struct {
	World fleet.World
	// Entries are those of the world, the events among them.
	Entries []consul.Entry
}

// Clerk is Run's, but for Hand.
type Clerk struct {
	Options
	wake chan struct{}

	mu sync.Mutex
	// next are the newest records. changed: something was written to the folders since their names
	// were read, and back: they went back in time.
	next          *Records
	changed, back bool

	// names are the keys in the folders, and filed what this term wrote there, by key.
	names []string
	filed map[string]any
	// forming is when each group that never served was filed last.
	forming map[string]time.Time
	// answered is when each answer was written that may still lie there.
	answered map[string]time.Time
	// done are the records by which all is filed.
	done *Records
	// mark is the index of the key that has the folders' name, 0 until this term holds it. Each write
	// counts it up, and so finds out where Consul went back in time.
	mark   uint64
	writes int
	events events
}

// New gives a clerk that has filed nothing.
func New(o Options) *Clerk {
	return &Clerk{Options: o, wake: make(chan struct{}, 1), changed: true, answered: map[string]time.Time{}}
}

// Hand gives it newer records, which nobody changes from then on.
func (c *Clerk) Hand(r Records) { c.note(func() { c.next = &r }) }

func (c *Clerk) note(edit func()) {
	c.mu.Lock()
	edit()
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// ErrShutOut: the token has lost its right to the folders. What lies there counts for as long as the lease's
// session lasts, so that has to end.
var ErrShutOut = errors.New("the groups' folders can no longer be kept")

// Run keeps the folders until ctx ends. The error is ErrShutOut.
func (c *Clerk) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer func() { cancel(); watch.Wait() }()
	watchOnce := sync.OnceFunc(func() { watch.Go(func() { c.watch(ctx) }) })
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.wake:
		}
		err, wait := c.round(ctx), gap
		switch {
		case errors.Is(err, consul.ErrDenied) && c.writes > 0:
			return fmt.Errorf("%w: %w", ErrShutOut, err)
		case errors.Is(err, consul.ErrDenied):
			wait = deniedGap
		case c.mark != 0:
			watchOnce() // the watch of a folder that is empty wakes with every write to Consul (hazard K4)
		}
		if err != nil {
			if !failing && ctx.Err() == nil {
				c.Log.WithError(err).Warn("the groups' folders are not up to date, which matters to tokens that open one group alone; " +
					"where a right is missing, `redfleet init --consul …` prints the policies as they are now")
			}
			c.note(func() { c.changed = true })
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(wait):
		}
	}
}

// watch tells of each write to the folders, the clerk's own too: Consul does not say whose it was.
func (c *Clerk) watch(ctx context.Context) {
	var last uint64
	_ = c.Client.WatchIndex(ctx, c.Keys.Folders(), func(index uint64) {
		back := index < last
		last = index
		c.note(func() { c.changed, c.back = true, c.back || back })
	})
}

// round brings the folders up to the newest records.
func (c *Clerk) round(ctx context.Context) (err error) {
	c.mu.Lock()
	r, changed, back := c.next, c.changed, c.back
	c.changed, c.back = c.changed && r == nil, false
	c.mu.Unlock()
	if r == nil {
		return nil
	}
	if back && c.mark != 0 { // or Consul has only forgotten a key that was removed
		if err := c.write(ctx, LabelFile, nil); err != nil && c.mark != 0 {
			c.note(func() { c.back = true })
			return err
		}
	}
	if c.mark == 0 {
		if err := c.begin(ctx); err != nil {
			return err
		}
	}
	if changed {
		if err := c.readNames(ctx); err != nil {
			return err
		}
	}
	parts := r.World.Parts()
	groups := slices.DeleteFunc(parts.Groups(), func(name string) bool { return !fleet.ValidName(name) })
	if r != c.done {
		if err = c.file(ctx, *r, parts, groups); err == nil {
			c.done = r
		} else if failedAt(err) == "" || c.mark == 0 { // it is not one group's
			return err
		}
	}
	return errors.Join(err, c.tidy(ctx, r.World, groups))
}

// begin takes the folders over, and believes nothing of what lies there.
func (c *Clerk) begin(ctx context.Context) error {
	c.mark, c.filed, c.forming, c.done = 0, map[string]any{}, map[string]time.Time{}, nil
	return c.Effects.Do(ctx, LabelFile, func(ctx context.Context) error {
		results, err := c.Held.Txn(ctx, c.hold(c.Keys.Folders(), nil)...)
		if err == nil {
			c.mark = results[len(results)-1].Index
		}
		return err
	})
}

// hold writes a key that the lease's session holds. Another one may hold it now: an earlier
// coordinator's, or one of somebody who may write there.
func (c *Clerk) hold(key string, value []byte) []consul.Op {
	return []consul.Op{consul.Delete(key), consul.Lock(key, value, c.Held.Session())}
}

// readNames reads which keys there are. One that somebody removed is filed again.
func (c *Clerk) readNames(ctx context.Context) (err error) {
	if c.names, err = c.Client.Keys(ctx, c.Keys.Folders()); err != nil {
		return err
	}
	for key := range c.filed {
		if _, there := slices.BinarySearch(c.names, key); !there {
			delete(c.filed, key)
			c.done = nil
		}
	}
	return nil
}

// write is one transaction under the lease.
func (c *Clerk) write(ctx context.Context, l effect.Label, ops []consul.Op) error {
	return c.Effects.Do(ctx, l, func(ctx context.Context) error {
		c.writes++
		results, err := c.Held.Txn(ctx, append([]consul.Op{consul.CAS(c.Keys.Folders(), []byte(strconv.Itoa(c.writes)), c.mark)}, ops...)...)
		switch {
		case err == nil:
			c.mark = results[0].Index
		case failedAt(err) == c.Keys.Folders():
			c.mark = 0
		}
		return err
	})
}

// failedAt is the key for which Consul rolled a transaction back; empty for any other error.
func failedAt(err error) string {
	var conflict *consul.ConflictError
	if errors.As(err, &conflict) {
		return conflict.Op.Key()
	}
	return ""
}

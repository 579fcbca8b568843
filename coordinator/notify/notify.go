// Package notify passes the fleet's events on: to webhooks, to commands and to the journal.
//
// Each coordinator watches the history and keeps a queue for each of its receivers. Of those that have a
// receiver of one name, the one that holds its lock sends, and notes in Consul how far it has come. The
// others shorten their queues by that, and so can take over with all that waits, also where the history has
// let go of it or Consul was restored.
//
// It shares nothing with the coordinator's loop, not even a connection.
package notify

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/specfile"
	"github.com/redfleet/redfleet/systemd"
)

// The labels of its effects.
const (
	labelLock     effect.Label = "notify: hold a receiver's lock"
	labelProgress effect.Label = "notify: note how far a receiver has come"
	labelCommand  effect.Label = "notify: run a command"
)

// Options is what the notifications of a coordinator need.
type Options struct {
	Config specfile.CoordinatorConfig
	Log    logrus.FieldLogger
	// Journal has each event go to this machine's journal too; see Journaled.
	Journal bool
	// Counts, where it is set, counts for the metrics.
	Counts *Counts

	// Tests make these smaller.
	limits *limits
}

type limits struct {
	// events and bytes bound what waits for one receiver.
	events, bytes int
	// firstWait doubles after each try that fails, up to longestWait.
	firstWait, longestWait time.Duration
	// doubt is how long an event is tried that the receiver says no to, where it may be its setup that is wrong.
	doubt time.Duration
	// noteGap is the least time between two notes of a receiver's progress.
	noteGap time.Duration
	// deniedGap is how long it takes until a right is asked for again that the token lacked.
	deniedGap time.Duration
}

func usualLimits() *limits {
	return &limits{events: 10_000, bytes: 16 << 20, firstWait: time.Second, longestWait: time.Minute, doubt: time.Hour,
		noteGap: time.Second, deniedGap: time.Minute}
}

// Journaled tells whether a coordinator with these settings, in this process, writes the events to the journal.
func Journaled(c specfile.CoordinatorConfig) bool {
	return (c.Journal == nil || *c.Journal) && systemd.LogsToJournal()
}

// Run tells the receivers until ctx ends; without any it returns at once. The error is one of the settings for Consul.
func Run(ctx context.Context, o Options) error {
	if o.limits == nil {
		o.limits = usualLimits()
	}
	receivers := receiversOf(o)
	if len(receivers) == 0 {
		return nil
	}
	began := time.Now()
	tell := consul.Once(func(what string, err error) {
		if err == nil {
			o.Log.Infof("notifications: %s works again", what)
			return
		}
		o.Log.WithError(err).Warnf("notifications: %s failed and is tried again", what)
	})
	access := o.Config.Consul.Options()
	access.OnError = func(what string, err error) {
		tell(what, err)
		if errors.Is(err, consul.ErrDenied) {
			for _, r := range receivers {
				nudge(r.denied)
			}
		}
	}
	client, err := consul.New(access)
	if err != nil {
		return err
	}
	defer client.Close()
	o.Counts.of(receivers)
	// The progress is read before the history, so that it names no event which is yet to be seen.
	for _, r := range receivers {
		r.client, r.onError = client, access.OnError
		if !r.recall(ctx, began) {
			return nil
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	start := sync.OnceFunc(func() {
		for _, r := range receivers {
			running.Go(func() { r.run(ctx) })
		}
	})
	history := feed{fleet: o.Config.Fleet}
	_ = client.WatchPrefix(ctx, fleet.KeysOf(o.Config.Fleet).Events(), func(entries []consul.Entry) {
		fresh, newest := history.read(entries, time.Now())
		for _, r := range receivers {
			r.queue.add(fresh, newest, time.Now())
		}
		start()
	})
	return nil
}

func receiversOf(o Options) (all []*receiver) {
	for _, c := range o.Config.Notify {
		r := newReceiver(o, c.Name, c.Name, targetOf(c), c.Wants)
		r.shared = true
		all = append(all, r)
	}
	if o.Journal { // each machine has one of its own, and no receiver's name has a dot
		all = append(all, newReceiver(o, ".journal", ".journal/"+o.Config.Name, journal{o.Config}, func(fleet.Event) bool { return true }))
	}
	return all
}

// nudge wakes who waits on a channel with room for one.
func nudge(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// sleep gives false where ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

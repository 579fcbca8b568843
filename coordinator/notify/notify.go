// Package notify delivers the fleet's events to webhooks, commands and the journal.
//
// Every coordinator watches the history and keeps a queue per receiver. The holder of a receiver's
// lock sends the events and records its progress in Consul. The others trim their queues to match,
// so they can take over even if the history has evicted pending events or Consul was restored.
//
// The package shares no state or connection with the coordinator's loop.
package notify

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
	"github.com/redfleet/redfleet/systemd"
)

const (
	labelLock     effect.Label = "notify: hold a receiver's lock"
	labelProgress effect.Label = "notify: note how far a receiver has come"
	labelCommand  effect.Label = "notify: run a command"
)

// Options configures Run.
type Options struct {
	Config specfile.CoordinatorConfig
	Log    logrus.FieldLogger
	// Journal also sends events to the local journal; see Journaled.
	Journal bool
	// Counts, if set, exposes metrics.
	Counts *Counts

	// Tests make these smaller.
	limits *limits
}

type limits struct {
	// events and bytes limit each receiver's queue.
	events, bytes int
	// firstWait doubles after each failure, up to maxWait.
	firstWait, maxWait time.Duration
	// doubt is how long to retry a rejection that may be a misconfiguration.
	doubt time.Duration
	// progressInterval is the minimum interval between progress writes.
	progressInterval time.Duration
	// deniedRetryDelay is the interval for rechecking a missing permission.
	deniedRetryDelay time.Duration
}

func defaultLimits() *limits {
	return &limits{events: 10_000, bytes: 16 << 20, firstWait: time.Second, maxWait: time.Minute, doubt: time.Hour,
		progressInterval: time.Second, deniedRetryDelay: time.Minute}
}

// Journaled reports whether this process should write events to the journal.
func Journaled(c specfile.CoordinatorConfig) bool {
	return (c.Journal == nil || *c.Journal) && systemd.LogsToJournal()
}

// Run delivers events until ctx is done, or returns immediately if there are no receivers. It fails
// only on invalid Consul settings.
func Run(ctx context.Context, o Options) error {
	if o.limits == nil {
		o.limits = defaultLimits()
	}
	receivers := receiversOf(o)
	if len(receivers) == 0 {
		return nil
	}
	began := time.Now()
	report := consul.SuppressRepeats(func(what string, err error) {
		if err == nil {
			o.Log.Infof("notifications: %s works again", what)
			return
		}
		o.Log.WithError(err).Warnf("notifications: %s failed and will be retried", what)
	})
	access := o.Config.Consul.Options()
	access.OnError = func(what string, err error) {
		report(what, err)
		if errors.Is(err, consul.ErrDenied) {
			for _, r := range receivers {
				wakeup.Send(r.denied)
			}
		}
	}
	client, err := consul.New(access)
	if err != nil {
		return err
	}
	defer client.Close()
	o.Counts.of(receivers)
	// Read progress before the history, so that it cannot refer to an unseen event.
	for _, r := range receivers {
		r.client, r.onError = client, access.OnError
		if !r.loadProgress(ctx, began) {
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
	if o.Journal { // one per host; receiver names cannot contain a dot
		all = append(all, newReceiver(o, ".journal", ".journal/"+o.Config.Name, journal{o.Config}, func(fleet.Event) bool { return true }))
	}
	return all
}

// target is a delivery method. Its errors must contain no secret, and only the host of a URL.
type target interface {
	// ready validates the configuration.
	ready() error
	send(ctx context.Context, m message) error
}

func targetOf(r specfile.Receiver) target {
	if len(r.Command) > 0 {
		return command{Receiver: r}
	}
	return newWebhook(r)
}

// Try sends one test event to a receiver, without retries or Consul.
func Try(ctx context.Context, fleetName, who string, r specfile.Receiver) error {
	return targetOf(r).send(ctx, message{ID: ulid.Make().String(), Fleet: fleetName,
		Event: fleet.Event{At: time.Now(), Who: who, Kind: kindTest, What: "this is a test of the receiver " + r.Name, Why: "redfleet notify test"}})
}

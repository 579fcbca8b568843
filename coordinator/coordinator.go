// Package coordinator implements the fleet daemon. Any number can run. The holder of the lease
// reads the records, plans, and writes decisions, goals and events, checking the lease in every
// transaction (promise fenced-leader).
package coordinator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/google/uuid"
	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// lockDelay is how long Consul withholds the lease after its holder's session expires. It can be
// short, because the holder stops before the TTL by its own clock (hazard K1).
const lockDelay = time.Second

// Options configures a coordinator.
type Options struct {
	Config specfile.CoordinatorConfig
	Log    logrus.FieldLogger
	// Journaled disables direct event logging, because coordinator/notify logs all events from
	// Consul.
	Journaled bool
	// Wake, if set, asks an agent to reread its goal, of which it has not reported the epoch. It is called concurrently.
	Wake func(ctx context.Context, agent fleet.Report, epoch uint64) error
	// EnginePaths locates the engines and modules that verify backups.
	EnginePaths engine.Paths
	// ConsulHealth, if set, returns the latest health of Consul, or nil. It must not block.
	ConsulHealth func() *fleet.ConsulHealth
	// Hook lets tests interrupt each labeled effect. It is nil in production.
	Hook effect.Hook
	// The simulation replaces these. Nil means the real network, crypto/rand and random jitter.
	Transport http.RoundTripper
	Dialer    redis.Dialer
	Random    io.Reader
	Jitter    consul.Jitter
	// ForgetGap replaces replace.ForgetGap, unless it is zero.
	ForgetGap time.Duration
	// Ephemeral is set if the nodes have no volumes. Groups then continue without files that are lost.
	Ephemeral bool
}

// Run campaigns for the lease and leads while holding it, until ctx is done. It returns only
// permanent errors, such as a bad configuration or an unusable key.
func Run(ctx context.Context, o Options) error {
	key, err := keystore.Fleet(ctx, o.Config.KeyFile)
	if err != nil {
		return err
	}
	random := o.Random
	if random == nil {
		random = rand.Reader
	}
	access := o.Config.Consul.Options()
	access.Transport, access.Jitter = o.Transport, o.Jitter
	access.OnError = consul.SuppressRepeats(func(what string, err error) {
		if err == nil {
			o.Log.Infof("%s works again", what)
			return
		}
		meanwhile := "nothing is written until it succeeds"
		if what == consul.WatchingSilent {
			meanwhile = "until it succeeds, health is based only on the agents' reports"
		}
		o.Log.WithError(err).Warnf("%s failed and will be retried; %s", what, meanwhile)
	})
	client, err := consul.New(access)
	if err != nil {
		return err
	}
	defer client.Close()
	d := &daemon{
		name: o.Config.Name, fleet: o.Config.Fleet, keys: fleet.KeysOf(o.Config.Fleet), client: client, key: key,
		effects: effect.New(o.Hook), log: o.Log, now: time.Now, random: random, ids: ulid.Monotonic(random, 0),
		journaled: o.Journaled, forgetGap: o.ForgetGap, ephemeral: o.Ephemeral,
		network: redis.Network{Dialer: o.Dialer}, stores: o.Config.Backup, https: o.Config.HTTPS,
		enginePaths: o.EnginePaths, consulHealth: o.ConsulHealth,
		wake:    o.Wake,
		newUUID: func() string { return uuid.Must(uuid.NewRandomFromReader(random)).String() },
	}
	defer d.background.Wait()
	defer d.notify.Stopping()
	d.notify.Ready()
	stop := d.feedWhileWaiting(ctx)
	defer stop()
	lease := client.Lease(d.keys.Lease(), o.Config.Name, o.Config.LeaseTTL.Std(), lockDelay)
	err = d.effects.Do(ctx, LabelLease, func(ctx context.Context) error {
		return lease.Run(ctx, func(ctx context.Context, held *consul.Held) error {
			if err := d.effects.Reached(ctx, LabelLease); err != nil {
				return err
			}
			d.log.Info("this coordinator is now the leader")
			defer d.log.Info("this coordinator is no longer the leader")
			d.isLeader.Store(true)
			defer d.isLeader.Store(false)
			return d.lead(ctx, held)
		})
	})
	if err == nil || errors.Is(err, context.Canceled) {
		return nil
	}
	return fmt.Errorf("coordinator: %w", err)
}

// Labels for the coordinator's side effects.
const (
	LabelLease    effect.Label = "coordinator: hold the lease"
	LabelDecision effect.Label = "coordinator: record the decision"
	LabelGoals    effect.Label = "coordinator: write goals"
	LabelCommit   effect.Label = "coordinator: commit the plan"
	LabelEvents   effect.Label = "coordinator: record events"
	LabelKeys     effect.Label = "coordinator: make keys to watch"
	LabelPrune    effect.Label = "coordinator: prune events and requests"
	LabelRequest  effect.Label = "coordinator: carry out a request"
	LabelOffered  effect.Label = "coordinator: remove what agents offered to an empty Consul"
)

// Labels returns the effect labels declared above.
func Labels() []effect.Label {
	return []effect.Label{LabelLease, LabelDecision, LabelGoals, LabelCommit, LabelEvents, LabelKeys, LabelPrune, LabelRequest, LabelOffered}
}

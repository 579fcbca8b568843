package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/binaries"
	"github.com/redfleet/redfleet/agent/directives"
	"github.com/redfleet/redfleet/agent/endpoints"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/platform"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/agent/watch"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/systemd"
	"github.com/redfleet/redfleet/templates"
)

// agent is the daemon's state. The main loop owns all fields not documented as shared.
type agent struct {
	environment
	duties

	applier  *apply.Applier
	observer *observe.Observer
	pub      *publish.Publisher

	// spareResults is fleet.Report.SpareChecks.
	spareResults map[string]string

	node      state.Node
	goal      *fleet.Goal
	problem   message
	instances instance.Map[instanceState]
	// owners holds each instance's roles.Owner, as of the last pass. It is shared.
	owners sync.Map
	// wake triggers a pass. It is shared.
	wake chan struct{}
	// background counts the tasks that run beside the main loop. It is shared.
	background sync.WaitGroup
	// purged lists the purge operations already executed.
	purged []string
	// lastStepAt is when a step was last executed.
	lastStepAt time.Time
}

// environment holds the agent's settings and dependencies. newAgent sets them, and all goroutines share them.
type environment struct {
	cfg      specfile.AgentConfig
	log      logrus.FieldLogger
	keys     fleet.Keys
	key      secret.Key
	client   *consul.Client
	store    *state.Store
	platform platform.Platform
	units    Supervisor
	notify   systemd.Notifier
	effects  effect.Runner
	now      func() time.Time
	boot     string
	version  string
	outside  Outside
	stopping stopSignal
}

// Run runs the agent until ctx is canceled. It returns only errors that retrying cannot fix:
// invalid configuration, an unusable key, or a name or address in use by another agent.
func Run(ctx context.Context, o Options) error {
	a, err := newAgent(ctx, o)
	if err != nil {
		return err
	}
	defer a.close()
	server, err := endpoints.Listen(ctx, a.outside.Network, a.cfg.HTTP, a.monitoring.HTTPSConfig(), &a.roleChecks)
	if err != nil {
		return err
	}
	a.probes.Handle(server.Mux)
	server.Mux.Handle(watch.WakeRoute, &watch.WakeHandler{Latest: a.goals.Latest, Restart: a.client.RestartWatches, Now: a.now, Log: a.log})
	a.monitoring.Handle(server.Mux)
	server.Mux.Handle("POST /directives/", directives.HandlerAt(a.key, a.cfg.EnginePaths()))
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return server.Serve(ctx) })
	group.Go(func() error { return a.pub.Run(ctx) })
	group.Go(func() error { return a.goals.Run(ctx) })
	group.Go(func() error { return a.loop(ctx) })
	group.Go(func() error { return a.unmanaged.Run(ctx) })
	if !a.outside.NoSampling {
		group.Go(func() error { return a.monitoring.SampleMasters(ctx) })
	}
	if daemons, ok := a.units.(binaries.Inspector); ok {
		group.Go(func() error { return a.binaries.Watch(ctx, daemons) })
	}
	group.Go(func() error { return a.wakeOnStop(ctx) })
	if err := group.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// newAgent builds the agent, so that setup errors occur before any instance is touched.
func newAgent(ctx context.Context, o Options) (*agent, error) {
	host := platform.For(o.Config)
	a := &agent{
		environment: environment{
			cfg: o.Config, log: o.Log, keys: fleet.KeysOf(o.Config.Fleet), effects: effect.New(o.Hook), now: time.Now,
			platform: host, outside: o.Outside.withDefaults(host), stopping: o.Stopping, version: o.Version,
		},
		wake: make(chan struct{}, 1),
	}
	boot, err := ulid.New(ulid.Timestamp(a.now()), a.outside.Random)
	if err != nil {
		return nil, err
	}
	a.boot = boot.String()
	if a.key, err = keystore.Node(ctx, a.cfg.KeyFile, a.cfg.Node); err != nil {
		return nil, err
	}
	set, err := templates.New(a.cfg.TemplatesDir)
	if err != nil {
		return nil, err
	}
	if a.store, err = state.Open(a.cfg.StateDir); err != nil {
		return nil, explainReadOnly(err, a.cfg.StateDir)
	}
	a.store.Clock = a.outside.Clock
	if err := a.loadState(ctx); err != nil {
		return nil, err
	}
	session, err := a.store.Session()
	if err != nil {
		return nil, err
	}
	access := a.cfg.Consul.Options()
	access.Transport, access.Jitter, access.AnyServer = a.outside.Consul, a.outside.Jitter, true
	access.OnError, access.OnBack = consul.SuppressRepeats(a.handleConsulError), func() { a.pub.Republish() }
	if a.client, err = consul.New(access); err != nil {
		return nil, err
	}
	if err := preflight.CheckNames(a.cfg.PreflightIgnore); err != nil {
		return nil, fmt.Errorf("preflight_ignore in agent.toml: %w", err)
	}
	a.applier = &apply.Applier{
		Node: a.cfg.Node, DataDir: a.cfg.DataDir, Bind: a.cfg.Bind, Hosts: []string{a.cfg.Address, a.cfg.AnnounceHostname},
		Templates: set, Store: a.store, Effects: a.effects, Network: redis.Network{Dialer: a.outside.Network},
		InContainer: a.cfg.Supervisor == specfile.SupervisorContainer, ModulesDir: a.cfg.ModulesDir,
	}
	if err := a.setUpSupervisor(o.ConfigFile); err != nil {
		return nil, err
	}
	a.applier.Starter = a.units
	a.applier.Adopter, _ = a.units.(apply.Adopter)
	if a.outside.Units != nil {
		a.applier.SharesAOF = a.outside.Units.SharesAOF
	}
	a.observer = observe.New(a.cfg.DataDir, a.store, a.stopping.mark(a.units), a.now)
	a.observer.OwnUsers = a.secrets.OwnUsers
	a.observer.Log = a.readLog
	a.observer.Address = a.cfg.Address
	a.observer.Hostname = a.cfg.AnnounceHostname
	a.observer.Bind = a.cfg.Bind
	a.observer.Network = a.outside.Network
	a.observer.StrandedFor = cmp.Or(o.StrandedFor, observe.StrandedFor)
	a.observer.Issuer = func(g fleet.InstanceGoal) *pki.Issuer { return a.secrets.Of(g).Issuer }
	a.pub = publish.New(publish.Options{
		Client: a.client, Keys: a.keys, Fleet: a.cfg.Fleet, Node: a.cfg.Node, Address: a.cfg.Address, Boot: a.boot,
		Session: session, Keep: a.store.SaveSession, Effects: a.effects, Log: a.log, Now: a.now,
		Random: a.outside.Random, Jitter: a.outside.Jitter,
	})
	a.setUpDuties()
	a.engines.Detect(ctx)
	return a, nil
}

// setUpSupervisor creates the supervisor, unless Outside has one, and configures the applier for it.
func (a *agent) setUpSupervisor(configFile string) (err error) {
	if a.outside.Supervisor != nil {
		a.units, a.applier.UnitsFence = a.outside.Supervisor, a.platform.RunsBootFence()
		return nil
	}
	if err := a.platform.ConfigureApplier(a.applier); err != nil {
		return err
	}
	a.units, err = a.platform.NewSupervisor(configFile, a.log)
	return err
}

// explainReadOnly adds advice to err if the agent's unit makes dir read-only.
func explainReadOnly(err error, dir string) error {
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w; the path is read-only in the agent's unit: run systemctl edit redfleet-agent, and under [Service] add "+
			"the line ReadWritePaths=%s", err, dir)
	}
	return err
}

// loadState loads the agent's identity and goal from disk, creating the identity if needed.
func (a *agent) loadState(ctx context.Context) error {
	n, err := a.store.Node()
	if err != nil {
		return err
	}
	a.node = n
	if n.Agent == "" {
		id, err := uuid.NewRandomFromReader(a.outside.Random)
		if err != nil {
			return err
		}
		n.Agent = id.String()
		if err := a.saveNode(ctx, n); err != nil {
			return err
		}
	}
	goal, found, err := a.store.Goal()
	if err != nil {
		a.rejectGoal(err.Error()) // wait for the goal from Consul
	} else if found {
		a.goal = &goal
	}
	return nil
}

// handleGoalAnswer records that Consul has answered the goal watch.
func (a *agent) handleGoalAnswer(found bool) {
	a.monitoring.SetConsulUp(true)
	if !found {
		a.pub.Recheck() // Consul may have lost its state, including the session (K5)
	}
}

// handleConsulError logs the failure or recovery of a watch. After a recovery it rechecks the node's
// session, because Consul drops a failed Consul server together with its sessions (hazard K5).
func (a *agent) handleConsulError(what string, err error) {
	if strings.HasSuffix(what, a.keys.Goal(a.cfg.Node)) { // the only permanent watch
		a.monitoring.SetConsulUp(err == nil)
	}
	if err == nil {
		a.log.Infof("%s is working again", what)
		a.pub.Recheck()
		return
	}
	a.pub.Out()
	a.log.WithError(err).Warnf("%s failed; retrying, and the node keeps running unchanged", what)
}

func (a *agent) close() {
	a.gate.Close()
	a.claims.Close()
	a.background.Wait()
	a.trace.Wait()
	a.observer.Close()
	a.monitoring.Disconnect()
	if err := a.units.Close(); err != nil {
		a.log.WithError(err).Warn("the supervisor did not close cleanly")
	}
	a.client.Close()
}

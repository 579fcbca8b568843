package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/httpd"
	"github.com/redfleet/redfleet/internal/sys/metrics"
	"github.com/redfleet/redfleet/systemd"
	"github.com/redfleet/redfleet/templates"
)

// agent is the daemon's state. The main loop owns all fields not documented as shared.
type agent struct {
	cfg     specfile.AgentConfig
	log     logrus.FieldLogger
	keys    fleet.Keys
	key     secret.Key
	client  *consul.Client
	store   *state.Store
	units   Supervisor
	notify  systemd.Notifier
	effects effect.Runner
	now     func() time.Time
	boot    string
	outside Outside

	engines  []fleet.EngineReport
	applier  *apply.Applier
	observer *observe.Observer
	pub      *publish.Publisher
	offers   *offers
	roles    *roles
	gate     *gate
	foreign  *foreign
	ears     *ears
	exported exported
	binaries deletedBinaries

	node      state.Node
	goal      *fleet.Goal
	problem   string
	passwords map[string]opened
	logins    map[fleet.InstanceID]logins
	failed    map[fleet.InstanceID]failure
	// expected caches each server's expected CONFIG GET values for the current goal.
	expected   map[fleet.InstanceID]expectation
	expectedAt time.Time
	// purged lists the purge operations already executed.
	purged []string
	// meters measure servers during a rollout.
	meters       map[fleet.InstanceID]meter
	byHand       map[fleet.InstanceID]byHand
	certificates map[fleet.InstanceID]certificate
	users        map[fleet.InstanceID]users
	// missedAt is the time of the last search for missing engines, and otherAt of the last version
	// check of all engines.
	missedAt, otherAt time.Time
	beside            beside
	lastRole          map[fleet.InstanceID]fleet.Role
	// troubles holds the server problems that were reported and are unresolved.
	troubles map[string]trouble
	// acted is when a step was last executed.
	acted time.Time
	// reigns tracks the servers last seen as masters, followed each replica's last master, and
	// succeeded the failover claims that affect each server.
	reigns    map[fleet.InstanceID]reign
	followed  map[fleet.InstanceID]fleet.Addr
	succeeded map[fleet.InstanceID]succeeded
	claims    *claims
	releaseAt time.Time
	// doubted rate-limits checking whether a master without a local sentinel was replaced.
	doubted map[fleet.InstanceID]doubted
	// gaveWay holds the reason for a demotion by this agent until the new role is reported.
	gaveWay map[fleet.InstanceID]string
	// held is the last reported reason why each instance stays down.
	held map[fleet.InstanceID]string
	// series marks the instances reported as crash-looping; said caches their last log output.
	series map[fleet.InstanceID]bool
	said   map[fleet.InstanceID]said
}

// Run runs the agent until ctx is canceled. It returns only errors that retrying cannot fix:
// invalid configuration, an unusable key, or a name or address in use by another agent.
func Run(ctx context.Context, o Options) error {
	a, err := prepare(ctx, o)
	if err != nil {
		return err
	}
	defer a.close()
	server, err := a.roles.listen(ctx, a.outside.Network, a.cfg.HTTP, httpd.Secure(metrics.Handler(a.collect)))
	if err != nil {
		return err
	}
	server.listener = httpd.Either(server.listener, a.https())
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return server.serve(ctx) })
	group.Go(func() error { return a.pub.Run(ctx) })
	group.Go(func() error { return a.watches(ctx) })
	group.Go(func() error { return a.loop(ctx) })
	group.Go(func() error { return a.survey(ctx) })
	group.Go(func() error { return a.binaries.watch(ctx, a.units) })
	if err := group.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// prepare builds the agent, so that setup errors occur before any instance is touched.
func prepare(ctx context.Context, o Options) (*agent, error) {
	a := &agent{
		cfg: o.Config, log: o.Log, keys: fleet.KeysOf(o.Config.Fleet), effects: effect.New(o.Hook), now: time.Now,
		outside: o.Outside.withDefaults(), offers: newOffers(), roles: &roles{}, foreign: &foreign{},
		passwords: map[string]opened{}, logins: map[fleet.InstanceID]logins{}, failed: map[fleet.InstanceID]failure{}, held: map[fleet.InstanceID]string{}, series: map[fleet.InstanceID]bool{}, said: map[fleet.InstanceID]said{}, troubles: map[string]trouble{}, lastRole: map[fleet.InstanceID]fleet.Role{},
		reigns: map[fleet.InstanceID]reign{}, followed: map[fleet.InstanceID]fleet.Addr{}, succeeded: map[fleet.InstanceID]succeeded{}, doubted: map[fleet.InstanceID]doubted{}, gaveWay: map[fleet.InstanceID]string{},
	}
	a.ears, a.certificates = newEars(a.cfg.Node), map[fleet.InstanceID]certificate{}
	a.claims, a.byHand = newClaims(a.offers.wakeUp), map[fleet.InstanceID]byHand{}
	a.exported.version, a.users = o.Version, map[fleet.InstanceID]users{}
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
		return nil, unwritable(err, a.cfg.StateDir)
	}
	a.store.Clock = a.outside.Clock
	if err := a.remembered(ctx); err != nil {
		return nil, err
	}
	session, err := a.store.Session()
	if err != nil {
		return nil, err
	}
	access := a.cfg.Consul.Options()
	access.Transport, access.Jitter, access.AnyServer = a.outside.Consul, a.outside.Jitter, true
	access.OnError, access.OnBack = consul.Once(a.hearConsul), func() { a.pub.Anew() }
	if a.client, err = consul.New(access); err != nil {
		return nil, err
	}
	if err := preflight.CheckNames(a.cfg.PreflightIgnore); err != nil {
		return nil, fmt.Errorf("preflight_ignore in agent.toml: %w", err)
	}
	a.gate = a.newGate()
	engines := a.findEngines(ctx, nil, true)
	a.missedAt = a.now()
	a.applier = &apply.Applier{
		Node: a.cfg.Node, DataDir: a.cfg.DataDir, Bind: a.cfg.Bind, Engines: engines, Hosts: []string{a.cfg.Address, a.cfg.AnnounceHostname},
		Templates: set, Store: a.store, Effects: a.effects, Network: redis.Network{Dialer: a.outside.Network},
	}
	if err := a.supervise(o.ConfigFile); err != nil {
		return nil, err
	}
	a.applier.Starter = a.units
	a.observer = observe.New(a.cfg.DataDir, a.store, a.units, a.now)
	a.observer.OwnUsers = a.ownUsers
	a.observer.Address, a.observer.Hostname, a.observer.Bind = a.cfg.Address, a.cfg.AnnounceHostname, a.cfg.Bind
	a.observer.Network, a.observer.StrandedFor = a.outside.Network, cmp.Or(o.StrandedFor, observe.StrandedFor)
	a.observer.Issuer = func(g fleet.InstanceGoal) *pki.Issuer { return a.passwords[g.GroupID].Issuer }
	a.pub = publish.New(publish.Options{
		Client: a.client, Keys: a.keys, Fleet: a.cfg.Fleet, Node: a.cfg.Node, Address: a.cfg.Address, Boot: a.boot,
		Session: session, Keep: a.store.SaveSession, Effects: a.effects, Log: a.log, Now: a.now,
		Random: a.outside.Random, Jitter: a.outside.Jitter,
	})
	return a, nil
}

// remembered loads the agent's identity and goal from disk, creating the identity if needed.
func (a *agent) remembered(ctx context.Context) error {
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
		if err := a.keepNode(ctx, n); err != nil {
			return err
		}
	}
	goal, found, err := a.store.Goal()
	if err != nil {
		a.refuse(err.Error()) // wait for the goal from Consul
	} else if found {
		a.goal, a.expected = &goal, map[fleet.InstanceID]expectation{}
	}
	return nil
}

// hearConsul logs the failure or recovery of a watch. After a recovery it rechecks the node's
// session, because Consul drops a failed Consul server together with its sessions (hazard K5).
func (a *agent) hearConsul(what string, err error) {
	if strings.HasSuffix(what, a.keys.Goal(a.cfg.Node)) { // the only permanent watch
		a.exported.hearsConsul.Store(err == nil)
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
	a.gate.close()
	a.claims.close()
	a.ears.work.Wait()
	a.observer.Close()
	a.exported.instances.Set(nil)
	if err := a.units.Close(); err != nil {
		a.log.WithError(err).Warn("the supervisor did not close cleanly")
	}
	a.client.Close()
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Result is the outcome of a run.
type Result struct {
	// Steps counts the traced events and Hash is their checksum. Both are deterministic for a
	// schedule.
	Steps int
	Hash  uint64
	// Violations are the promises that were broken.
	Violations []string
	// Virtual is the run's duration in virtual time.
	Virtual  time.Duration
	Coverage *Coverage
	// Trace holds all events and daemon logs, if requested.
	Trace []string
	// Cell is the result of a cell of the overlap table.
	Cell *Cell
}

// Run executes a schedule in the empty directory dir. It must be called in a testing/synctest
// bubble. Only setup failures are returned as errors.
func Run(s Schedule, dir string, keepTrace bool) (Result, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	w, err := newWorld(ctx, s, dir, keepTrace)
	if err != nil {
		return Result{}, err
	}
	w.start(ctx)
	var cell *Cell
	switch {
	case s.Overlap != nil:
		cell = w.playOverlap(ctx)
	case s.unattended():
		w.playUnattended(ctx)
	case s.Cluster > 0:
		w.play(ctx)
		w.settleCluster(ctx)
	case s.Synchronous > 0:
		w.play(ctx)
		w.synchronous.settle(ctx)
	default:
		w.play(ctx)
		w.settle(ctx)
		if s.Durable && len(s.Events) == 1 { // only the spec was applied
			w.consul.store.checkRest(ctx)
		}
	}
	cancel()
	w.waits.Wait()
	w.consul.close()
	for at, n := range w.labels {
		w.cover.label(at.label, at.at, n)
	}
	return Result{
		Steps: w.steps, Hash: w.hash, Violations: w.failures, Virtual: w.now(), Coverage: w.cover, Trace: w.lines, Cell: cell,
	}, nil
}

func newWorld(ctx context.Context, s Schedule, dir string, keepTrace bool) (*World, error) {
	w := &World{
		random: seededRand(s.Seed), schedule: s, dir: dir, keyFile: filepath.Join(dir, "fleet.key"), began: time.Now(), cover: NewCoverage(),
		systemd: map[string]*systemd{}, lives: map[string]int{}, processes: map[string]*process{}, hosts: map[string]*host{},
		bound: map[string]*process{}, keepTrace: keepTrace, labels: map[labelAt]int{}, cuts: map[string]int{},
	}
	w.membership, w.waiting = newMembership(), make(chan struct{}, 1)
	if s.Cluster > 0 {
		w.cluster = newClusterChecker(w)
	}
	w.checker, w.clients, w.ledger = newChecker(ctx, w), &clients{w: w}, newLedger(w)
	var err error
	if w.key, err = secret.GenerateKey(); err == nil && s.Overlap.includes(rotateKeyAction) {
		w.key, err = w.key.Renewed()
	}
	if err != nil {
		return nil, err
	}
	if err := w.key.WriteKey(w.keyFile); err != nil {
		return nil, err
	}
	var witness redismodel.Witness
	if s.Synchronous > 0 {
		w.synchronous = newSynchronousChecker(w)
	} else if s.Proxy != "" {
		w.proxyChecker = newProxyChecker(w)
		witness = w.proxyChecker
	}
	w.redis = redismodel.New(redismodel.Options{
		Seed: s.Seed, Witness: witness, Delay: w.delay, SaveTime: func(a fleet.Addr, _ int) time.Duration { return w.saveTime(a.Host) },
		LoadTime: w.withData(s.LoadTime), FinalSaveTime: w.withData(s.LoadTime), ForkTime: w.withData(s.ForkTime),
		SocketBuffer: s.SocketBuffer, Coalesce: s.Synchronous > 0,
		Trace: func(_ time.Time, who, what string) {
			w.trace(who, "%s", what)
			w.unannounced.handleEvent(who, what)
			w.promotions.handleEvent(what)
			w.checkLostMaster(who, what)
			w.ledger.observeModel(who, what)
		},
	})
	w.consul = newConsul(w)
	for i := range s.nodes() {
		n := &node{name: fmt.Sprintf("n%d", i+1), host: nodeHost(i + 1), dir: filepath.Join(dir, fmt.Sprintf("n%d", i+1)), process: s.Plain}
		if err := os.MkdirAll(n.dataDir(), 0o755); err != nil {
			return nil, err
		}
		w.nodes = append(w.nodes, n)
		w.systemd[n.host] = &systemd{w: w, node: n, ctx: ctx, units: map[fleet.InstanceID]*unit{}, supervisors: map[*supervisor]struct{}{}}
	}
	if s.Overlap.includes(upgradeAction) || s.has(Upgrade) {
		if err := w.installEngines(); err != nil {
			return nil, err
		}
	}
	if s.adopts() {
		if err := w.buildManually(); err != nil {
			return nil, err
		}
	}
	for _, e := range s.Events {
		if e.Label != "" {
			w.armed = append(w.armed, &armed{event: e})
		}
	}
	return w, nil
}

func nodeHost(i int) string        { return fmt.Sprintf("10.0.0.%d", i) }
func coordinatorHost(i int) string { return fmt.Sprintf("10.0.0.%d", 10+i) }

// delay returns the latency of a Redis message.
func (w *World) delay(_, _ string, at float64) time.Duration {
	d := 100*time.Microsecond + time.Duration(at*float64(300*time.Microsecond))
	d += time.Duration((1 + at) / 2 * float64(w.schedule.Latency))
	if w.slow.Load() > 0 {
		d += time.Duration(at * float64(350*time.Millisecond))
	}
	return d
}

// start launches the daemons at staggered times.
func (w *World) start(ctx context.Context) {
	w.waits.Go(func() { w.redis.Run(ctx) })
	switch {
	case w.synchronous != nil:
		w.watchMembers(ctx)
	case w.schedule.Cluster > 0:
		w.waits.Go(func() { w.watchCopies(ctx) })
		w.waits.Go(func() { w.clients.writeToCluster(ctx) })
	default:
		w.waits.Go(func() { w.watchCopies(ctx) })
		w.waits.Go(func() { w.clients.run(ctx) })
		w.watchMembers(ctx)
		w.watchMasters(ctx)
	}
	if w.schedule.Cluster == 0 {
		w.waits.Go(func() { w.watchIsolation(ctx) })
	}
	begin := func(name, at string, run func(ctx context.Context, p *process) error) {
		w.waits.Go(func() {
			pause(ctx, w.random.between(0, 700*time.Millisecond, "begin", name))
			w.keepRunning(ctx, name, at, run)
		})
	}
	for _, n := range w.nodes {
		begin(n.name+"/agent", n.host, func(ctx context.Context, p *process) error { return w.runAgent(ctx, p, n) })
	}
	for i := range coordinatorCount {
		begin(fmt.Sprintf("c%d", i+1), coordinatorHost(i+1), w.runCoordinator)
	}
	if w.schedule.Proxy == "" {
		return
	}
	w.proxies = w.newProxies()
	for _, pr := range w.proxies {
		begin(pr.name, pr.host, pr.run)
	}
	if w.proxyChecker != nil && w.schedule.Cluster == 0 {
		w.waits.Go(func() { w.proxyChecker.watch(ctx) })
	}
}

// play executes the schedule's timed events.
func (w *World) play(ctx context.Context) {
	for _, e := range w.schedule.Events {
		if e.Label != "" {
			continue
		}
		pause(ctx, e.At-w.now())
		w.execute(e, nil)
	}
	// Wait slightly past the end, so that the last faults are undone.
	pause(ctx, w.schedule.end()+time.Millisecond-w.now())
}

func (w *World) agentConfig(n *node) specfile.AgentConfig {
	c := specfile.AgentConfig{
		Fleet: fleetName, Node: n.name, Address: n.host, KeyFile: w.keyFile, DataDir: n.dataDir(), StateDir: n.stateDir(),
		Supervisor: specfile.SupervisorSystemd, EnginesDir: w.enginesDir(), Zone: w.zoneOf(n),
	}
	if own, err := user.Current(); err == nil { // only root could give the instances' files to another user
		c.User = own.Username
	}
	if n.process {
		c.Supervisor = specfile.SupervisorProcess
	}
	return c.WithDefaults()
}

func (w *World) runAgent(ctx context.Context, p *process, n *node) error {
	s := w.systemd[n.host]
	if s == nil {
		s = &systemd{w: w, node: n, ctx: ctx, units: map[fleet.InstanceID]*unit{}, supervisors: map[*supervisor]struct{}{}}
	}
	by := s.newSupervisor(p)
	var units distro.Units
	if w.schedule.adopts() { // otherwise the agent skips unit discovery
		units = by.Units
	}
	return agent.Run(ctx, agent.Options{
		Config: w.agentConfig(n), Log: w.logger(p), Hook: p.hook,
		Outside: agent.Outside{
			Network: p, FindEngine: redismodel.FindEngine, Consul: p, Supervisor: by, Units: units, Random: &p.stream, Jitter: p.jitter,
			MachineID: n.host, Clock: w.clockOf(n.host), Size: agent.Size{Cores: 8, Memory: 16 << 30},
			Preflight: w.passPreflight, NoSampling: true,
		},
	})
}

// passPreflight passes without taking any time, but last in its instant. Otherwise the goroutine scheduler would decide
// whether the agent's next pass absorbs the wake-up that follows.
func (w *World) passPreflight(context.Context, fleet.Goal) preflight.Document {
	w.waiting <- struct{}{}
	synctest.Wait()
	<-w.waiting
	return preflight.Document{OK: true}
}

func (w *World) runCoordinator(ctx context.Context, p *process) error {
	return coordinator.Run(ctx, coordinator.Options{
		Config: specfile.CoordinatorConfig{Fleet: fleetName, Name: p.name, KeyFile: w.keyFile, LeaseTTL: fleet.Duration(10 * time.Second)},
		Log:    w.logger(p), Hook: p.hook, Transport: p, Dialer: p, Random: &p.stream, Jitter: p.jitter,
	})
}

// duplicate runs a second agent under a node's name on another host, until the faults end (hazard
// M4).
func (w *World) duplicate(of *node) bool {
	if w.consul.sessionOf(keys.Report(of.name)) == "" {
		return false // the original has not registered yet
	}
	w.checker.mu.Lock()
	again := w.checker.duplicates[of.name]
	w.checker.duplicates[of.name] = true
	w.checker.mu.Unlock()
	if again {
		return false
	}
	twin := &node{name: of.name, host: of.twinHost(), dir: filepath.Join(w.dir, "twin-"+of.name), process: true, twin: true}
	if err := os.MkdirAll(twin.dataDir(), 0o755); err != nil {
		w.fail("simulation", "%v", err)
		return false
	}
	ctx, cancel := context.WithCancel(w.checker.ctx)
	w.waits.Go(func() {
		w.keepRunning(ctx, "twin-"+of.name+"/agent", twin.host, func(ctx context.Context, p *process) error { return w.runAgent(ctx, p, twin) })
	})
	w.waits.Go(func() {
		pause(ctx, w.schedule.end()-w.now())
		cancel()
		w.redis.PowerOff(twin.host) // the operator shuts down the clone
	})
	return true
}

// logger returns a logger that checks for secrets and adds to the trace.
func (w *World) logger(p *process) logrus.FieldLogger {
	x := logrus.New()
	x.SetOutput(io.Discard)
	x.SetLevel(logrus.InfoLevel)
	x.AddHook(logHook{w, p})
	return x
}

type logHook struct {
	w *World
	p *process
}

// Levels implements logrus.Hook.
func (logHook) Levels() []logrus.Level { return logrus.AllLevels }

// Fire implements logrus.Hook.
func (h logHook) Fire(e *logrus.Entry) error {
	line := e.Message
	if err, ok := e.Data[logrus.ErrorKey].(error); ok && !errors.Is(err, errKilled) {
		line += ": " + err.Error()
	}
	h.w.checker.checkNoSecrets("the log of "+h.p.name, []byte(line))
	h.w.note(h.p.name, line)
	h.w.checkPauseIsNeeded(h.p, line)
	return nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/harness/modelnode"
	"github.com/redfleet/redfleet/e2e/sim"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	modelFleetName = "bench"
	// perGroup is how many nodes a group has.
	perGroup = 3
	// modelDownAfter is the down-after, which is long because the models compete for CPU.
	modelDownAfter = fleet.Duration(time.Minute)
	// pollsPerCore limits all agents' polls per second and core. Above it the models respond late
	// and agents consider them down, which adds even more load.
	pollsPerCore = 300
)

// modelFleet is a fleet of modelNodes, all in this process, with a coordinator in a
// process of its own, on one real Consul.
type modelFleet struct {
	m     *machine
	dir   string
	keys  fleet.Keys
	nodes []*modelNode
	// agents and coordinators meter the daemons' Consul traffic. client bypasses both.
	agents, coordinators *meter
	client               *consul.Client
	proxy                *http.Server
	coordinator          *daemon
}

// modelSpec returns a spec with as many groups as the agents can fill.
func modelSpec(agents int) fleet.Spec {
	s := fleet.Spec{Fleet: fleet.FleetSpec{Name: modelFleetName}}
	for first := 1; first+perGroup-1 <= agents; first += perGroup {
		g := fleet.GroupSpec{Name: "g" + strconv.Itoa(len(s.Groups)+1), Sentinel: fleet.SentinelSpec{DownAfter: modelDownAfter}}
		for node := first; node < first+perGroup; node++ {
			g.Nodes = append(g.Nodes, nodeName(node))
		}
		s.Groups = append(s.Groups, g)
	}
	return s
}

// newModelFleet starts the coordinator. If metered, its requests pass through this process, where they queue behind
// the agents' work.
func (m *machine) newModelFleet(agents int, metered bool) (f *modelFleet, err error) {
	f = &modelFleet{m: m, keys: fleet.KeysOf(modelFleetName), agents: newMeter(), coordinators: newMeter()}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.close())
		}
	}()
	// Keep files in memory, because real nodes would not share one disk.
	if f.dir, err = os.MkdirTemp(sim.TempRoot(), "redfleet-bench-"); err != nil {
		return f, err
	}
	key, err := secret.GenerateKey()
	if err != nil {
		return f, err
	}
	if err := key.WriteKey(f.keyFile()); err != nil {
		return f, err
	}
	// Wait for a busy Consul, so a fleet that times out can still report its progress.
	if f.client, err = consul.New(consul.Options{Address: m.consul.addr, Timeout: time.Minute}); err != nil {
		return f, err
	}
	for node := 1; node <= agents; node++ {
		home := filepath.Join(f.dir, nodeName(node))
		c := specfile.AgentConfig{
			Fleet: modelFleetName, Node: nodeName(node), Address: modelHost(node), KeyFile: f.keyFile(),
			DataDir: filepath.Join(home, "data"), StateDir: filepath.Join(home, "state"),
			Supervisor: specfile.SupervisorProcess, Consul: specfile.ConsulConfig{Address: m.consul.addr},
		}
		if err := os.MkdirAll(c.DataDir, 0o755); err != nil {
			return f, err
		}
		f.nodes = append(f.nodes, &modelNode{config: c.WithDefaults(), consul: f.agents})
	}
	addr := m.consul.addr
	if metered {
		if addr, f.proxy, err = f.coordinators.serve(addr); err != nil {
			return f, err
		}
	}
	return f, f.startCoordinator(addr)
}

func (f *modelFleet) keyFile() string { return filepath.Join(f.dir, "fleet.key") }

// page returns the address of the web UI.
func (f *modelFleet) page() string { return fmt.Sprintf("%s.1:%d", f.m.net, fleet.PagePort) }

func (f *modelFleet) startCoordinator(addr string) (err error) {
	config := filepath.Join(f.dir, "coordinator.toml")
	text := fmt.Sprintf("fleet = %q\nname = \"c1\"\nkey_file = %q\nhttp = %q\n[consul]\naddress = %q\n", modelFleetName, f.keyFile(), f.page(), addr)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	f.coordinator, err = startDaemon(filepath.Join(f.dir, "coordinator.log"), f.m.redfleet, "coordinator", "--config", config)
	return err
}

// startAgents runs all agents until ctx is done. Groups are independent, so each has its own model
// world.
func (f *modelFleet) startAgents(ctx context.Context, daemons *errgroup.Group) {
	log := logrus.New()
	log.SetOutput(io.Discard)
	// The ticker drops late ticks, so polling slows down when the cores are busy.
	turns := time.NewTicker(time.Second / time.Duration(pollsPerCore*runtime.NumCPU()))
	var world *redismodel.World
	for i, n := range f.nodes {
		if i%perGroup == 0 {
			w := modelnode.NewWorld(i)
			daemons.Go(func() error { w.Run(ctx); return nil })
			world = w
		}
		n.model = modelnode.New(world, n.config.Address)
		if i >= perGroup { // do not throttle the group whose change is timed
			n.model.Turns.Store(turns)
		}
		daemons.Go(func() error { return n.run(ctx, agent.Options{Log: log}) })
	}
}

func (f *modelFleet) close() (err error) {
	if f.coordinator != nil {
		err = f.coordinator.stop()
	}
	if f.proxy != nil {
		err = errors.Join(err, f.proxy.Close())
	}
	if f.client != nil {
		f.client.Close()
	}
	f.agents.transport.CloseIdleConnections()
	return errors.Join(err, os.RemoveAll(f.dir))
}

// apply runs `redfleet apply` with s.
func (f *modelFleet) apply(ctx context.Context, s fleet.Spec) error {
	text, err := specfile.SpecText(s)
	if err != nil {
		return err
	}
	file := filepath.Join(f.dir, "fleet.toml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	_, err = command(ctx, f.m.redfleet, "apply", file, "--allow-open-consul", "--key", f.keyFile(), "--consul", f.m.consul.addr)
	return err
}

// migrate stores the spec per group, as a large fleet would.
func (f *modelFleet) migrate(ctx context.Context) error {
	_, err := command(ctx, f.m.redfleet, "fleet", "migrate", modelFleetName, "--yes", "--consul", f.m.consul.addr)
	return err
}

// ready returns an error unless there is a leader and every agent has reported.
func (f *modelFleet) ready(ctx context.Context) error {
	state, err := f.read(ctx, f.keys.Lease())
	if err != nil {
		return err
	}
	if state.Leader == nil || *state.Leader == "" {
		return errors.New("no coordinator is leader")
	}
	reports, err := f.client.Keys(ctx, f.keys.Reports())
	if err == nil && len(reports) < len(f.nodes) {
		err = fmt.Errorf("%d of %d have reported", len(reports), len(f.nodes))
	}
	return err
}

// serving returns when the last group began to serve, or an error if too few are serving.
func (f *modelFleet) serving(ctx context.Context, groups int) (last time.Time, err error) {
	state, err := f.read(ctx, f.keys.Groups())
	if err != nil {
		return last, err
	}
	serving := 0
	for _, g := range state.Groups {
		if g.Phase != fleet.PhaseServing {
			continue
		}
		if serving++; g.Since.After(last) {
			last = g.Since
		}
	}
	if serving < groups {
		err = fmt.Errorf("%d of %d are serving", serving, groups)
	}
	return last, err
}

// tracked returns an error unless every member of the groups has recorded its position.
func (f *modelFleet) tracked(groups int) error {
	for _, n := range f.nodes[:groups*perGroup] {
		if err := n.model.CheckTracked(); err != nil {
			return err
		}
	}
	return nil
}

// changed returns the duration of the only operation, or an error if it is not done.
func (f *modelFleet) changed(ctx context.Context) (time.Duration, error) {
	state, err := f.read(ctx, f.keys.Operations())
	if err != nil {
		return 0, err
	}
	for _, op := range state.Operations {
		if op.Phase != fleet.OperationDone {
			return 0, fmt.Errorf("the operation is %s: %s", op.Phase, op.Waits)
		}
		return op.Since.Sub(op.At), nil
	}
	return 0, errors.New("no operation found")
}

// read loads the records under prefix.
func (f *modelFleet) read(ctx context.Context, prefix string) (fleet.State, error) {
	if err := f.coordinator.checkRunning(); err != nil {
		return fleet.State{}, err
	}
	entries, err := f.client.List(ctx, prefix)
	return records.StateOf(modelFleetName, entries, time.Now()), err
}

//go:build long

package tls

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/engine/enginetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/pki"
	"github.com/redfleet/redfleet/internal/proxy"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/specfile"
)

// patience is a timeout that allows for a busy host.
const patience = 90 * time.Second

// rig is a three-node fleet with group main and a proxy.
type rig struct {
	*fleettest.Fleet
	t           *testing.T
	program     string
	topology    fleet.Topology
	engine      string
	agents      map[int]*fleettest.Daemon
	coordinator *fleettest.Daemon
	// stepwise pauses TLS operations after each stage.
	stepwise atomic.Bool
	step     atomic.Int64
}

// newRig starts the daemons without a spec. engine names an engine from .ci/engines, or is empty
// for the host's.
func newRig(t *testing.T, topology fleet.Topology, engine string) *rig {
	t.Helper()
	_, address := fleettest.StandIn(t)
	r := &rig{Fleet: fleettest.New(t, &fleettest.Nets{}, address), t: t, program: filepath.Join(t.TempDir(), "redfleet"), topology: topology,
		engine: strconv.Quote(enginetest.Installed(t).Name), agents: map[int]*fleettest.Daemon{}}
	if err := prebuilt.Install(r.program); err != nil {
		t.Fatal(err)
	}
	r.coordinator = r.StartCoordinator(1, r.pause)
	for i := 1; i <= 3; i++ {
		if name, version, named := strings.Cut(engine, "-"); named {
			r.PutEngine(i, engine)
			r.engine = fmt.Sprintf("{ name = %q, version = %q }", name, version)
		}
		r.agents[i] = r.StartAgent(i, nil)
	}
	r.startProxy()
	return r
}

func (r *rig) proxyAddr() string { return net.JoinHostPort(r.Host(9), "7379") }

func (r *rig) startProxy() {
	config := specfile.ProxyConfig{Fleet: r.Name, Name: "p1", Address: r.Host(9), StateDir: filepath.Join(r.Dir, "proxy"), KeyFile: r.KeyFile(), HTTPS: true,
		Consul: specfile.ConsulConfig{Address: r.Consul}}
	var running sync.WaitGroup
	running.Go(func() {
		left, err := proxy.Run(r.t.Context(), proxy.Options{Config: config.WithDefaults(), Log: r.Logger("proxy")})
		if err != nil {
			r.t.Errorf("the proxy ended: %v", err)
			return
		}
		_ = left.Close()
	})
	r.t.Cleanup(running.Wait)
}

// try runs a command and returns its combined output.
func (r *rig) try(args ...string) (string, error) {
	cmd := exec.CommandContext(r.t.Context(), r.program, append(args, "--fleet", r.Name, "--consul", r.Consul)...)
	cmd.Env = append(os.Environ(), "REDFLEET_KEY_FILE="+r.KeyFile())
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// run runs a command that must succeed.
func (r *rig) run(args ...string) string {
	r.t.Helper()
	out, err := r.try(args...)
	if err != nil {
		r.t.Fatalf("redfleet %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// spec writes a spec with more appended to the group and returns its path.
func (r *rig) spec(more string) string {
	r.t.Helper()
	times := map[fleet.Topology]string{fleet.Sentinel: `sentinel = { down_after = "3s", failover_timeout = "6s" }`, fleet.Cluster: `cluster = { node_timeout = "2s" }` + "\ninstances = 2"}
	text := fmt.Sprintf("[fleet]\nname = %q\n[[group]]\nname = \"main\"\ntopology = %q\nengine = %s\nnodes = [\"n1\", \"n2\", \"n3\"]\n%s\n%s\n",
		r.Name, r.topology, r.engine, times[r.topology], more)
	path := filepath.Join(r.Dir, "spec.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return path
}

// apply applies a spec with tls set to stage.
func (r *rig) apply(stage fleet.Stage, flags ...string) string {
	r.t.Helper()
	return r.run(append([]string{"apply", r.spec(fmt.Sprintf("tls = %q", stage)), "--yes"}, flags...)...)
}

func (r *rig) world() fleet.World {
	r.t.Helper()
	w, err := r.World(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return w
}

// until waits for the records to satisfy holds.
func (r *rig) until(what string, holds func(fleet.World) bool) {
	r.t.Helper()
	for until := time.Now().Add(patience); !holds(r.world()); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(until) {
			status, _ := r.try("status")
			r.t.Fatalf("%s: not within %s\n%s\n%s", what, patience, status, r.run("operations"))
		}
	}
}

// reach waits until every instance reports stage.
func (r *rig) reach(stage fleet.Stage) {
	r.t.Helper()
	r.until("all at the stage "+string(stage), func(w fleet.World) bool {
		way := w.Groups["main"].TLS
		return way.Stage == stage && reached(w, "n1", way) && reached(w, "n2", way) && reached(w, "n3", way)
	})
}

func reached(w fleet.World, node string, way fleet.Way) bool {
	for _, i := range w.Reports[node].Report.Instances {
		if i.TLS.Step != way.Step {
			return false
		}
	}
	return true
}

// pause is a coordinator hook that pauses TLS operations before their next stage can begin.
func (r *rig) pause(ctx context.Context, l effect.Label, at effect.Point) error {
	if l != coordinator.LabelRequest || at != effect.After {
		return nil
	}
	w, err := r.World(ctx)
	step := int64(w.Groups["main"].TLS.Step)
	if err != nil || r.step.Swap(step) == step || !r.stepwise.Load() {
		return err
	}
	for _, open := range moves(w) {
		open.Paused = "the test"
		value, errEncode := records.Encode(open)
		_, errWrite := r.Client.Txn(ctx, consul.Set(r.Keys.Request(open.ID), value))
		err = errors.Join(err, errEncode, errWrite)
	}
	return err
}

// byStage pauses later TLS operations after each stage.
func (r *rig) byStage() {
	r.step.Store(int64(r.world().Groups["main"].TLS.Step))
	r.stepwise.Store(true)
}

// moves returns the unfinished TLS operations.
func moves(w fleet.World) []fleet.Request {
	return slices.DeleteFunc(operation.Open(w), func(r fleet.Request) bool { return r.Kind != fleet.RequestTLS })
}

// resume resumes the paused TLS operation.
func (r *rig) resume() {
	r.t.Helper()
	r.run("operations", "resume", moves(r.world())[0].ID)
}

func (r *rig) issuer() *pki.Issuer {
	r.t.Helper()
	e, _, errGet := r.Client.Get(r.t.Context(), r.Keys.Secret("main"))
	sealed, errDecode := records.Decode[fleet.Secret](e.Key, e.Value)
	issuer, err := pki.Open(r.Key, sealed)
	if err := errors.Join(errGet, errDecode, err); err != nil || issuer == nil {
		r.t.Fatalf("the group's issuer: %v", err)
	}
	return issuer
}

// master returns the address and node number of the master of the group or its first shard.
func (r *rig) master() (fleet.Addr, int) {
	r.t.Helper()
	m := masterOf(r.WaitServing(patience))
	return m.Addr, int(m.Node[1] - '0')
}

// application starts writers of every kind served at stage.
func (r *rig) application(stage fleet.Stage) *application {
	r.t.Helper()
	master, _ := r.master()
	a := &application{t: r.t, password: r.Password(), dial: (&net.Dialer{}).DialContext, proxy: r.proxyAddr(), topology: r.topology, direct: []string{master.String()},
		config: func() *tls.Config { return r.issuer().ClientConfig() }}
	if port := map[fleet.Topology]string{fleet.Sentinel: "26379", fleet.Cluster: "6379"}[r.topology]; port != "" {
		a.direct = []string{net.JoinHostPort(r.Host(1), port), net.JoinHostPort(r.Host(2), port), net.JoinHostPort(r.Host(3), port)}
	}
	a.use(kindsAt(stage)...)
	return a
}

// kill stops a node's agent and sends SIGKILL to its instances.
func (r *rig) kill(node int) {
	r.t.Helper()
	_ = r.agents[node].Stop()
	units := r.Units(node)
	names, err := units.List()
	for _, name := range names {
		err = errors.Join(err, units.Kill(r.t.Context(), name))
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

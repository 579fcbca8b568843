//go:build long

package tls

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// waitLimit is a timeout that allows for a busy host.
const waitLimit = 90 * time.Second

// rig is a three-node fleet with group main and a proxy.
type rig struct {
	*fleettest.Rig
	t           *testing.T
	topology    fleet.Topology
	engine      string
	coordinator *fleettest.Daemon
	// stepwise pauses TLS operations after each stage.
	stepwise atomic.Bool
	step     atomic.Int64
	// crashes counts the failovers of a cluster.
	crashes int
}

// newRig starts the daemons without a spec. engine names an engine from .ci/engines, or is empty
// for the host's.
func newRig(t *testing.T, topology fleet.Topology, engine string) *rig {
	t.Helper()
	r := &rig{Rig: fleettest.NewRig(t), t: t, topology: topology, engine: strconv.Quote(enginetest.Installed(t).Name)}
	if name, version, named := strings.Cut(engine, "-"); named {
		r.engine = fmt.Sprintf("{ name = %q, version = %q }", name, version)
	}
	r.coordinator = r.StartCoordinator(1, r.pause)
	r.StartAgents(3, strings.Fields(engine)...)
	r.StartProxy(r.KeyFile(), func(c *specfile.ProxyConfig) { c.HTTPS = true })
	r.WaitProxies("p1")
	return r
}

func (r *rig) proxyAddr() string { return net.JoinHostPort(r.Host(9), "7379") }

// spec writes a spec with more appended to the group and returns its path.
func (r *rig) spec(more string) string {
	r.t.Helper()
	times := map[fleet.Topology]string{fleet.Sentinel: `sentinel = { down_after = "3s", failover_timeout = "6s" }`, fleet.Cluster: `cluster = { node_timeout = "2s" }` + "\ninstances = 2"}
	return r.WriteSpec("[[group]]\nname = \"main\"\ntopology = %q\nengine = %s\nnodes = [\"n1\", \"n2\", \"n3\"]\n%s\n%s\n",
		r.topology, r.engine, times[r.topology], fleettest.FastUnlessSet(more))
}

// apply applies a spec with tls set to stage.
func (r *rig) apply(stage fleet.TLSStage, flags ...string) string {
	r.t.Helper()
	return r.Run(append([]string{"apply", r.spec(fmt.Sprintf("tls = %q", stage)), "--yes"}, flags...)...)
}

// waitStage waits until every instance reports stage.
func (r *rig) waitStage(stage fleet.TLSStage) {
	r.t.Helper()
	r.WaitState("all at the stage "+string(stage), func(state fleet.State) bool {
		tlsMode := state.Groups["main"].TLS
		return tlsMode.Stage == stage && reached(state, "n1", tlsMode) && reached(state, "n2", tlsMode) && reached(state, "n3", tlsMode)
	})
}

func reached(state fleet.State, node string, tlsMode fleet.TLSMode) bool {
	for _, i := range state.Reports[node].Report.Instances {
		if i.TLS.Step != tlsMode.Step {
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
	state, err := r.World(ctx)
	step := int64(state.Groups["main"].TLS.Step)
	if err != nil || r.step.Swap(step) == step || !r.stepwise.Load() {
		return err
	}
	for _, open := range openMigrations(state) {
		open.Paused = "the test"
		value, errEncode := records.Encode(open)
		_, errWrite := r.Client.Txn(ctx, consul.Set(r.Keys.Operation(open.ID), value))
		err = errors.Join(err, errEncode, errWrite)
	}
	return err
}

// pauseAtEachStage pauses later TLS operations after each stage.
func (r *rig) pauseAtEachStage() {
	r.step.Store(int64(r.State().Groups["main"].TLS.Step))
	r.stepwise.Store(true)
}

// openMigrations returns the unfinished TLS operations.
func openMigrations(state fleet.State) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(state), func(op fleet.Operation) bool { return op.Kind != fleet.OperationTLS })
}

// resume resumes the paused TLS operation.
func (r *rig) resume() {
	r.t.Helper()
	r.Run("operations", "resume", openMigrations(r.State())[0].ID)
}

func (r *rig) issuer() *pki.Issuer {
	r.t.Helper()
	e, _, errGet := r.Client.Get(r.t.Context(), r.Keys.Secret("main"))
	sealed, errDecode := records.Decode[fleet.Secret](e.Key, e.Value)
	issuer, err := pki.DecryptIssuer(r.Key, sealed)
	if err := errors.Join(errGet, errDecode, err); err != nil || issuer == nil {
		r.t.Fatalf("the group's issuer: %v", err)
	}
	return issuer
}

// master returns the address and node number of the master of the group or its first shard.
func (r *rig) master() (fleet.Addr, int) {
	r.t.Helper()
	m := masterOf(r.WaitServing(waitLimit))
	return m.Addr, int(m.Node[1] - '0')
}

// application starts writers of every kind served at stage.
func (r *rig) application(stage fleet.TLSStage) *application {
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

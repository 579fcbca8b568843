//go:build e2e

package tls

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestMain(m *testing.M) { os.Exit(machinetest.Main(m)) }

// TestOnMachines turns TLS on and off again, powering off a master's node at each stage. The
// application has its own user. REDFLEET_FULL adds clusters and every Debian engine.
func TestOnMachines(t *testing.T) {
	all, topologies := map[string]machinetest.Options{"redis-7.0": {}}, []fleet.Topology{fleet.Sentinel}
	if fleettest.Full() {
		all["redis-8.0"] = machinetest.Options{Suite: "trixie"}
		all["valkey-8.1"] = machinetest.Options{Suite: "trixie", Engine: fleet.EngineValkey}
		all["valkey-9"] = machinetest.Options{Suite: "trixie", Engine: fleet.EngineValkey, Engines: machine.SidValkey}
		topologies = append(topologies, fleet.Cluster)
	}
	for name, o := range all {
		for _, topology := range topologies {
			t.Run(name+"-"+string(topology), func(t *testing.T) {
				t.Parallel()
				o := o
				o.Nodes = 4
				ctx := machinetest.Context(t, 15*time.Minute)
				newMachines(ctx, t, o, topology).migrateAndRevert(ctx)
			})
		}
	}
}

// machines is three nodes for the group and a fourth for the proxy and the CLI.
type machines struct {
	*machinetest.Fleet
	t            *testing.T
	operatorHost *machine.Node
	topology     fleet.Topology
	engine       string
	// operationID is the ID of the TLS operation.
	operationID string
}

func newMachines(ctx context.Context, t *testing.T, o machinetest.Options, topology fleet.Topology) *machines {
	f := machinetest.New(ctx, t, o)
	m := &machines{Fleet: f, t: t, operatorHost: f.Nodes[3], topology: topology, engine: cmp.Or(o.Engine, fleet.EngineRedis)}
	f.Install(ctx, t)
	f.Join(ctx, t)
	m.apply(ctx, fleet.TLSOff)
	f.WaitServing(ctx, t)
	m.run(ctx, "key", "proxy", "/etc/redfleet/proxy.key")
	m.run(ctx, "join", "--proxy", "--key", "/root/fleet.key", "--ignore", "hugepages")
	return m
}

func (m *machines) run(ctx context.Context, args ...string) string {
	m.t.Helper()
	r := m.Redfleet(ctx, m.t, m.operatorHost, args...)
	if r.Code != 0 {
		m.t.Fatalf("redfleet %s: exit status %d:\n%s%s", strings.Join(args, " "), r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

func (m *machines) apply(ctx context.Context, stage fleet.TLSStage) {
	m.t.Helper()
	times := map[fleet.Topology]string{fleet.Sentinel: `sentinel = { down_after = "3s", failover_timeout = "6s" }`, fleet.Cluster: `cluster = { node_timeout = "3s" }` + "\ninstances = 2"}
	spec := fmt.Sprintf(`[fleet]
name = %q
[[group]]
name = %q
topology = %q
engine = %q
nodes = ["n1", "n2", "n3"]
tls = %q
%s
[[group.user]]
name = "app"
commands = ["+set", "+exists", "+@connection", "+cluster|slots"]
keys = ["~written:*"]
`, machinetest.FleetName, machinetest.GroupName, m.topology, m.engine, stage, times[m.topology])
	errtest.Must(m.t, m.operatorHost.PutFile(ctx, "/root/fleet.toml", []byte(spec), 0o644))
	m.run(ctx, "apply", "/root/fleet.toml", "--yes")
}

func (m *machines) migrateAndRevert(ctx context.Context) {
	app := &application{t: m.t, user: "app", password: strings.TrimSpace(m.run(ctx, "credentials", "show", machinetest.GroupName, "--user", "app")),
		dial: m.Lab.Dial, topology: m.topology,
		proxy: fmt.Sprintf("%s:%d", m.operatorHost.Address, machinetest.RedisPort+fleet.ProxyOffset), config: sync.OnceValue(func() *tls.Config { return m.certificate(ctx) })}
	port := map[fleet.Topology]int{fleet.Sentinel: machinetest.SentinelPort, fleet.Cluster: machinetest.RedisPort}[m.topology]
	for _, n := range m.Nodes[:3] {
		app.direct = append(app.direct, fmt.Sprintf("%s:%d", n.Address, port))
	}
	at := fleet.TLSOff
	app.use(kindsAt(at)...)
	for _, end := range []fleet.TLSStage{fleet.TLSBoth, fleet.TLSOn, fleet.TLSBoth, fleet.TLSOff} {
		for first := true; at != end; first = false {
			next := at.Towards(end)
			if app.only(shared(at, next)...); first {
				m.apply(ctx, end)
				m.findOperation(ctx)
			} else {
				m.run(ctx, "operations", "resume", m.operationID)
			}
			m.waitStage(ctx, next, end)
			app.step(next, func() bool { return m.failOver(ctx, app) })
			at = next
		}
	}
}

func (m *machines) findOperation(ctx context.Context) {
	m.t.Helper()
	var status fleetstatus.Status
	errtest.Must(m.t, json.Unmarshal([]byte(m.Redfleet(ctx, m.t, m.operatorHost, "status", "-o", "json").Stdout), &status))
	for _, r := range status.Operations {
		if r.Kind == fleet.OperationTLS {
			m.operationID = r.ID
		}
	}
}

// waitStage pauses the operation at stage, which lasts two seconds, and waits for every instance to
// reach it.
func (m *machines) waitStage(ctx context.Context, stage, end fleet.TLSStage) {
	m.t.Helper()
	keys := fleet.KeysOf(machinetest.FleetName)
	read := func(key string, into any) bool {
		value, err := m.Consul(ctx, m.operatorHost, "GET", "/v1/kv/"+key+"?raw", nil)
		return err == nil && json.Unmarshal(value, into) == nil
	}
	var rec fleet.Group
	waittest.For(m.t, time.Minute, "the stage "+string(stage), func() bool {
		return read(keys.Group(machinetest.GroupName), &rec) && rec.TLS.Stage == stage
	})
	if stage != end {
		m.run(ctx, "operations", "pause", m.operationID)
	}
	for _, n := range m.Nodes[:3] {
		waittest.For(m.t, time.Minute, n.Name+" at the stage "+string(stage), func() bool {
			var r fleet.Report
			return read(keys.Report(n.Name), &r) && r.Instances[0].TLS.Step == rec.TLS.Step && r.Instances[1].TLS.Step == rec.TLS.Step
		})
	}
}

// failOver reports whether writes resume while a master's node is off. Consul may lose quorum
// meanwhile, because the node rebooted in the previous step takes ten seconds to vote again.
func (m *machines) failOver(ctx context.Context, app *application) bool {
	m.t.Helper()
	old := m.Node(m.t, masterOf(m.WaitServing(ctx, m.t)).Node)
	var err error
	if app.crash(func() { err = old.PowerOff(ctx) }); err != nil {
		m.t.Fatal(err)
	}
	served := app.keepsWriting()
	errtest.Must(m.t, old.BootAgain(ctx))
	m.WaitServing(ctx, m.t)
	return served
}

// certificate issues a client certificate for the application.
func (m *machines) certificate(ctx context.Context) *tls.Config {
	m.run(ctx, "tls", "issue", machinetest.GroupName, "app", "--out", "/root/app", "--wait")
	file := func(name string) []byte {
		return []byte(machinetest.Run(ctx, m.t, m.operatorHost, "cat", "/root/app/"+name))
	}
	own, err := tls.X509KeyPair(file("cert.pem"), file("key.pem"))
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(file("ca.pem")) {
		m.t.Fatalf("the application's files: %v", err)
	}
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: roots, MinVersion: tls.VersionTLS12}
}

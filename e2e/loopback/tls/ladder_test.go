//go:build long

package tls

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// eachEngine runs test on the host's engine and, with REDFLEET_FULL, on those of .ci/engines.
func eachEngine(t *testing.T, test func(t *testing.T, engine string)) {
	engines := []string{""}
	if fleettest.Full() {
		engines = append(engines, "redis-7.2.11", "redis-8.8.0", "valkey-9.1.0")
	}
	t.Parallel()
	for _, engine := range engines {
		t.Run(cmp.Or(engine, "own"), func(t *testing.T) { test(t, engine) })
	}
}

// TestLadderLong turns TLS on and off again, killing the master's node and the coordinator at each
// stage.
func TestLadderLong(t *testing.T) {
	eachEngine(t, func(t *testing.T, engine string) { newRig(t, fleet.Sentinel, engine).migrateAndRevert() })
}

func TestLadderOfClusterLong(t *testing.T) {
	eachEngine(t, func(t *testing.T, engine string) { newRig(t, fleet.Cluster, engine).migrateAndRevert() })
}

func (r *rig) migrateAndRevert() {
	r.apply(fleet.TLSOff, "--wait")
	r.pauseAtEachStage()
	app, at := r.application(fleet.TLSOff), fleet.TLSOff
	for _, end := range []fleet.TLSStage{fleet.TLSBoth, fleet.TLSOn, fleet.TLSBoth, fleet.TLSOff} {
		for first := true; at != end; first = false {
			next := at.Towards(end)
			app.only(shared(at, next)...)
			if first {
				r.apply(end)
			} else {
				r.resume()
			}
			r.waitStage(next)
			app.step(next, func() bool { return r.failOver(app) })
			at = next
		}
		r.resume()
		r.apply(end, "--wait")
		r.Run("plan", r.spec(fmt.Sprintf("tls = %q", end)), "--detailed-exitcode")
	}
}

// failOver kills the master's node and the coordinator, then restarts them as after a reboot.
func (r *rig) failOver(app *application) bool {
	r.t.Helper()
	old, node := r.master()
	_ = r.coordinator.Stop()
	app.crash(func() { r.PowerOff(node) })
	if !app.keepsWriting() {
		errs := app.takeErrors()
		r.t.Errorf("no writes without n%d: %v", node, errs[:min(len(errs), 1)])
		return false
	}
	start, err := boot.Fence(r.t.Context(), boot.Options{Config: r.AgentConfig(node), Instance: fleet.NewInstanceID(fleet.KindRedis, "main", old.Port), Wait: waitLimit})
	if err != nil || start.Follow == (fleet.Addr{}) {
		r.t.Errorf("the fence on n%d: %v, %v", node, start, err)
		return false
	}
	r.Agents[node], r.coordinator = r.StartAgent(node, nil), r.StartCoordinator(1, r.pause)
	r.WaitFor(waitLimit, "another master", func(a fleet.Assessment) bool { return masterOf(a) != nil && masterOf(a).Addr != old })
	if r.topology == fleet.Cluster {
		r.returnMaster(node)
		return true
	}
	now, _ := r.master()
	return now != old
}

// returnMaster moves the first shard's master back to a node. Automatic balancing does so after the first crash, in the middle
// of the TLS change. It would wait twice as long after each further crash there.
func (r *rig) returnMaster(node int) {
	r.t.Helper()
	if r.crashes++; r.crashes == 1 {
		r.WaitServing(waitLimit) // only with one master on each node
		return
	}
	r.WaitFor(waitLimit, "healthy apart from the balance", func(a fleet.Assessment) bool {
		return !slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return !c.OK && c.Name != cluster.CheckMasters })
	})
	r.Run("failover", "main", "--shard", "1", "--to", fmt.Sprint("n", node), "--yes")
	r.WaitServing(waitLimit)
}

// waitsFor waits until the newest TLS operation's wait reason contains text.
func (r *rig) waitsFor(text string) {
	r.t.Helper()
	r.WaitState("an operation that reports "+text, func(state fleet.State) bool {
		open := openMigrations(state)
		return len(open) > 0 && strings.Contains(open[len(open)-1].Waits, text)
	})
}

// TestPlaintextEndsLong checks that a plaintext client blocks the migration until --end-clear-clients
// is given, after which the kernel lists no plaintext connection.
func TestPlaintextEndsLong(t *testing.T) {
	eachEngine(t, func(t *testing.T, engine string) {
		for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Replication, fleet.Cluster} {
			t.Run(string(topology), func(t *testing.T) { newRig(t, topology, engine).plaintextEnds() })
		}
	})
}

func (r *rig) plaintextEnds() {
	r.apply(fleet.TLSBoth, "--wait")
	app := r.application(fleet.TLSBoth)
	r.apply(fleet.TLSOn)
	r.waitsFor("plaintext clients would be locked out")
	app.only(shared(fleet.TLSReady, fleet.TLSSwitched)...)
	master, _ := r.master()
	if err := r.At(master).Ping(r.t.Context()); err != nil { // this client stays connected
		r.t.Fatal(err)
	}
	before := r.connections()
	r.apply(fleet.TLSOn, "--end-clear-clients", "--wait")
	plaintextClosed := func() error {
		open := slices.DeleteFunc(r.connections(), func(c string) bool { return !slices.Contains(before, c) })
		return fleettest.Expect(len(open) == 0, "plaintext connections are still open: %q", open)
	}
	if err := plaintextClosed(); r.topology == fleet.Cluster && err != nil {
		r.t.Error("apply --wait has returned before the cluster bus has reconnected:", err)
	}
	waittest.NoError(r.t, waitLimit, plaintextClosed)
	for _, goal := range r.State().Goals {
		for _, g := range goal.Instances {
			plaintext, err := redis.Network{}.SpeaksClear(r.t.Context(), g.Addr)
			if _, second := (redis.Network{}).SpeaksClear(r.t.Context(), g.TLS.Second(g.Addr)); plaintext || err != nil || second == nil {
				r.t.Errorf("%s: accepts plaintext %t (%v); its second port: %v", g.Addr, plaintext, err, second)
			}
		}
	}
	app.use(kindsAt(fleet.TLSOn)...)
	if errs, lost := app.takeErrors(), app.lost(); len(errs)+lost > 0 || len(before) < 3 {
		r.t.Errorf("%d plaintext connections, %d writes lost, errors: %v", len(before), lost, errs)
	}
	if r.topology != fleet.Replication {
		r.Run(append([]string{"failover", "main", "--yes"}, map[fleet.Topology][]string{fleet.Cluster: {"--shard", "1"}}[r.topology]...)...)
	}
}

// TestProxyFollowsGroupLong checks that a plaintext client of the proxy alone holds up the change to TLS, and that the
// proxy refuses plaintext exactly while the group has tls = "on".
//
//suite:ci
func TestProxyFollowsGroupLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, fleet.Sentinel, "")
	r.apply(fleet.TLSBoth, "--wait")
	app := r.application(fleet.TLSBoth)
	app.only(kind{proxied: true, secure: true})
	client := app.client(kind{proxied: true})
	defer client.Close()
	idle := client.(*goredis.Client).Conn() // never reconnects
	errtest.Must(t, idle.Ping(t.Context()).Err())

	r.apply(fleet.TLSOn)
	r.waitsFor("connected to proxy p1 from 127.")
	errtest.Must(t, idle.Ping(t.Context()).Err())
	r.apply(fleet.TLSOn, "--end-clear-clients", "--wait")
	waittest.For(t, waitLimit, "the proxy closes the plaintext connection", func() bool { return idle.Ping(t.Context()).Err() != nil })
	if client.Ping(t.Context()).Err() == nil {
		t.Error("the proxy accepts a new plaintext client")
	}

	r.apply(fleet.TLSBoth, "--wait")
	app.use(kindsAt(fleet.TLSBoth)...)
	if errs, lost := app.takeErrors(), app.lost(); len(errs)+lost > 0 {
		t.Errorf("%d writes lost, errors: %v", lost, errs)
	}
}

// connections returns the established connections to the primary server, sentinel and bus ports.
func (r *rig) connections() (all []string) {
	table, err := os.ReadFile("/proc/net/tcp")
	errtest.Must(r.t, err)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		host, port, _ := strings.Cut(f[1], ":")
		ip, _ := strconv.ParseUint(host, 16, 32)
		number, _ := strconv.ParseUint(port, 16, 16)
		local := netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, uint32(ip)))).String()
		if f[3] == "01" && strings.HasPrefix(local, r.Net) && slices.Contains([]uint64{6379, 6380, 16379, 16380, 26379}, number) {
			all = append(all, f[1]+" "+f[2]+" "+f[9]) // with the inode, because a TLS connection can reuse the ports
		}
	}
	return all
}

// TestSwitchInterruptedLong checks agents that hang or exit while the primary ports change protocol.
func TestSwitchInterruptedLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, fleet.Sentinel, "")
	r.apply(fleet.TLSBoth, "--wait")
	app := r.application(fleet.TLSBoth)
	app.only(shared(fleet.TLSReady, fleet.TLSSwitched)...)
	r.pauseAtEachStage()
	r.apply(fleet.TLSOn)
	r.waitStage(fleet.TLSReady)

	// The master's agent hangs before switching: no other node switches or fails over.
	old, node := r.master()
	r.hangAgentAt(node, effect.Before)
	r.resume()
	r.WaitState("the others wait for the master", func(state fleet.State) bool {
		all := state.Reports[fmt.Sprint("n", node%3+1)].Report.Instances
		return !slices.ContainsFunc(all, func(i fleet.InstanceReport) bool { return i.TLS.Waits != fleet.WaitsForMaster })
	})
	time.Sleep(4 * time.Second) // more than down-after
	now, _ := r.master()
	if errs := app.takeErrors(); now != old || len(errs) > 0 {
		t.Fatalf("the master is %s, and was %s; errors: %v", now, old, errs)
	}
	// The master's node dies: the others switch and fail over.
	if !r.failOver(app) || !app.keepsWriting() {
		t.Fatal("no failover")
	}
	app.takeErrors()
	r.waitStage(fleet.TLSSwitched)
	r.stepwise.Store(false)
	r.resume()
	r.apply(fleet.TLSOn, "--wait")

	// When reverting, the master's agent exits right after switching.
	recorded, _, _ := r.Client.Get(t.Context(), r.Keys.Group("main"))
	_, node = r.master()
	r.hangAgentAt(node, effect.After)
	r.apply(fleet.TLSBoth)
	r.WaitState("the others have followed", func(state fleet.State) bool {
		tlsMode := state.Groups["main"].TLS
		return tlsMode.Stage == fleet.TLSReady && reached(state, fmt.Sprint("n", node%3+1), tlsMode)
	})
	_ = r.Agents[node].Stop()
	r.Agents[node] = r.StartAgent(node, nil)
	r.apply(fleet.TLSBoth, "--wait")
	if errs, lost := app.takeErrors(), app.lost(); len(errs)+lost > 0 {
		t.Errorf("%d writes lost, errors: %v", lost, errs)
	}

	// When enabling TLS, the agent exits before recording the last plaintext connection. The
	// migration must still finish.
	_, node = r.master()
	r.hangAgentAt(node, effect.After)
	r.apply(fleet.TLSOn)
	r.WaitState("the others have followed", func(state fleet.State) bool {
		tlsMode := state.Groups["main"].TLS
		return tlsMode.Stage == fleet.TLSSwitched && reached(state, fmt.Sprint("n", node%3+1), tlsMode)
	})
	_ = r.Agents[node].Stop()
	r.Agents[node] = r.StartAgent(node, nil)
	r.waitStage(fleet.TLSOn)
	r.apply(fleet.TLSOn, "--wait")
	app.takeErrors() // in this case TLS connections older than the agent's are closed too
	if !app.keepsWriting() || app.lost() > 0 {
		t.Errorf("%d writes lost, errors: %v", app.lost(), app.takeErrors())
	}
	r.apply(fleet.TLSBoth, "--wait")

	// Restore an old record whose stage differs from that of the instances.
	is := r.State().Groups["main"].TLS
	if was, err := records.Decode[fleet.Group](recorded.Key, recorded.Value); err != nil || was.TLS == is {
		t.Fatalf("%+v, %v", was.TLS, err)
	}
	if _, err := r.Client.Txn(t.Context(), consul.Set(recorded.Key, recorded.Value)); err != nil {
		t.Fatal(err)
	}
	r.WaitState("the record has the stage again", func(state fleet.State) bool { return state.Groups["main"].TLS == is })
}

// hangAgentAt restarts an agent so that it hangs before or after changing its server's listeners.
func (r *rig) hangAgentAt(node int, point effect.Point) {
	_ = r.Agents[node].Stop()
	r.Agents[node] = r.StartAgent(node, func(o *agent.Options) {
		o.Hook = func(ctx context.Context, l effect.Label, at effect.Point) error {
			if l == apply.LabelListen && at == point {
				<-ctx.Done()
			}
			return ctx.Err()
		}
	})
}

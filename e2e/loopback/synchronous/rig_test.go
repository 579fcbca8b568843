//go:build integration || long

package synchronous

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	// waitLimit allows for a busy host.
	waitLimit = 90 * time.Second
	// hostGates are the rollout gates that measure the host, which the tests keep busy.
	hostGates = "fsync,latency,disk,memory"
)

// rig is a fleet with a proxy, and group main on three of its nodes.
type rig struct {
	*fleettest.Rig
	t      *testing.T
	consul *devconsultest.Server
	// spec has the group's keys with their TOML values.
	spec map[string]string
	// user, password and tls configure new clients.
	user, password string
	tls            *tls.Config
	// load is that of the current step, and acknowledged has the writes of all earlier steps.
	load         *load
	acknowledged writetest.Writes
	// demoting is called once, before the next switchover detaches the master. Its error takes the place of that command.
	demoting atomic.Pointer[func() error]
	// moved is called once, when the next switchover has found its new master.
	moved atomic.Pointer[func()]
}

// newRig starts the daemons, with these engines installed alongside the host's.
func newRig(t *testing.T, nodes int, engines ...string) *rig {
	consul, address := fleettest.StandIn(t)
	r := &rig{Rig: fleettest.RigOf(fleettest.New(t, &fleettest.Nets{}, address)), t: t, consul: consul, spec: map[string]string{
		"engine":     fmt.Sprintf("%q", enginetest.Installed(t).Name),
		"nodes":      `["n1", "n2", "n3"]`,
		"durability": `"synchronous"`,
		// A stalled host must cause no failover. A process that exits is noticed immediately.
		"sentinel": `{ down_after = "30s", lost_after = "20s", failover_timeout = "5s" }`,
	}}
	r.ForgetGap = time.Second
	r.StartCoordinator(1, func(_ context.Context, l effect.Label, _ effect.Point) error {
		if l == switchover.LabelDemote && r.demoting.Load() != nil {
			return (*r.demoting.Swap(nil))()
		}
		if l == switchover.LabelClients && r.moved.Load() != nil {
			(*r.moved.Swap(nil))()
		}
		return nil
	})
	r.StartAgents(nodes, engines...)
	key := filepath.Join(r.Dir, "proxy.key")
	r.Run("key", "proxy", key)
	r.StartProxy(key, func(c *specfile.ProxyConfig) {
		c.Notice, c.Wait = fleet.Duration(time.Millisecond), fleet.Duration(waitLimit)
	})
	r.WaitState("the daemons report", func(s fleet.State) bool { return len(s.Reports) == nodes && s.Proxies["p1"].Alive })
	return r
}

// create applies the first spec.
func (r *rig) create() {
	r.t.Helper()
	r.Run("apply", r.writeSpec(), "--yes", "--wait", "--timeout", "3m")
	r.password = r.Password()
	c := r.client()
	waittest.NoError(r.t, waitLimit, func() error { return c.Ping(r.t.Context()).Err() })
}

func (r *rig) writeSpec() string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(r.spec)) {
		lines = append(lines, key+" = "+r.spec[key])
	}
	return r.WriteSpec("[[group]]\nname = \"main\"\n%s", strings.Join(lines, "\n"))
}

// set changes one key of the group, and waits until the change is complete.
func (r *rig) set(key, value string) {
	r.t.Helper()
	r.spec[key] = value
	r.Run("apply", r.writeSpec(), "--yes", "--wait", "--timeout", "3m", "--soak", "1s", "--skip-gate", hostGates)
}

// client connects to the proxy. It does not retry, so that every error is seen.
func (r *rig) client() *goredis.Client {
	c := goredis.NewClient(&goredis.Options{
		Addr: net.JoinHostPort(r.Host(9), "7379"), Username: r.user, Password: r.password, TLSConfig: r.tls,
		MaxRetries: -1, DialTimeout: waitLimit, ReadTimeout: 2 * waitLimit,
		Protocol: 2, // with RESP3, a maintenance notification replaces the timeout with a shorter one
	})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// direct connects to an instance of node n<i>.
func (r *rig) direct(i, port int) *goredis.Client {
	addr := fleet.Addr{Host: r.Host(i), Port: port}
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: r.Password(), ReadTimeout: time.Minute})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// keepsRoles checks that no server on n1 to n3 receives a command that changes its role during a step.
func (r *rig) keepsRoles(step func()) {
	r.t.Helper()
	calls := regexp.MustCompile(`\brole:\w+|master_replid:\w+|cmdstat_(replicaof|slaveof):calls=[1-9]\d*`)
	observe := func() (all []string) {
		for i := 1; i <= 3; i++ {
			info, err := r.direct(i, fleet.DefaultPort).Info(r.t.Context(), "replication", "commandstats").Result()
			errtest.Must(r.t, err)
			all = append(all, fmt.Sprintln(node(i), calls.FindAllString(info, -1)))
		}
		return all
	}
	before := observe()
	step()
	r.WaitServing(waitLimit)
	if after := observe(); !slices.Equal(after, before) {
		r.t.Errorf("the servers changed from\n%s\nto\n%s", before, after)
	}
}

func (r *rig) setLevel(level fleet.Durability) {
	r.keepsRoles(func() { r.set("durability", fmt.Sprintf("%q", level)) })
}

// roles waits until the group is healthy, and returns the node numbers of its servers.
func (r *rig) roles() (master int, replicas []int) {
	r.t.Helper()
	name := r.WaitServing(waitLimit).Master.Node
	state := r.State()
	for _, i := range slices.Sorted(maps.Keys(r.Agents)) {
		if g := state.InstanceGoal(node(i), "main", fleet.KindRedis); node(i) == name {
			master = i
		} else if g != nil && g.Assigned == fleet.Running {
			replicas = append(replicas, i)
		}
	}
	return master, replicas
}

func node(i int) string { return fmt.Sprint("n", i) }

// waitMaster waits until the status names one of these nodes as master.
func (r *rig) waitMaster(nodes ...int) {
	r.t.Helper()
	r.WaitFor(waitLimit, fmt.Sprint("the master is among ", nodes), func(a fleet.Assessment) bool {
		return a.Master != nil && slices.ContainsFunc(nodes, func(i int) bool { return a.Master.Node == node(i) })
	})
}

// waitInSync waits until the in-sync set consists of these nodes.
func (r *rig) waitInSync(nodes ...int) {
	r.t.Helper()
	var want []string
	for _, i := range slices.Sorted(slices.Values(nodes)) {
		want = append(want, node(i))
	}
	r.WaitFor(waitLimit, fmt.Sprint("the in-sync set is ", want), func(a fleet.Assessment) bool {
		return a.InSync != nil && slices.Equal(a.InSync.Members, want)
	})
}

// waitStalled waits until the status shows why writes are waiting.
func (r *rig) waitStalled() {
	r.t.Helper()
	r.WaitFor(waitLimit, "writes are waiting", func(a fleet.Assessment) bool { return a.InSync != nil && a.InSync.Waiting != "" })
}

func (r *rig) powerOn(nodes ...int) {
	for _, i := range nodes {
		r.Agents[i] = r.StartAgent(i, nil)
	}
}

func (r *rig) switchover() {
	_, replicas := r.roles()
	r.Run("failover", "main", "--yes")
	r.waitMaster(replicas...)
}

// crashMaster powers the master's node off until a replica has taken over.
func (r *rig) crashMaster() {
	master, replicas := r.roles()
	r.PowerOff(master)
	r.waitMaster(replicas...)
	r.waitInSync(replicas...)
	r.load.waitProgress()
	r.powerOn(master)
	r.waitInSync(append(replicas, master)...)
}

// stopBothReplicas kills the replicas, and checks that the group reports why it waits, and stays silent for a time.
func (r *rig) stopBothReplicas(silence time.Duration) (master int, replicas []int) {
	master, replicas = r.roles()
	for _, i := range replicas { // the sentinels keep running, since without them a proxy stops at any level
		errtest.Must(r.t, r.Agents[i].Stop())
		errtest.Must(r.t, r.Units(i).Kill(r.t.Context(), fleet.NewInstanceID(fleet.KindRedis, "main", fleet.DefaultPort)))
	}
	before := len(r.load.writer.Acknowledged())
	read, c := make(chan error, 1), r.client()
	go func() { read <- c.Exists(r.t.Context(), "w:any").Err() }()
	r.waitStalled()
	select {
	case err := <-read:
		r.t.Fatalf("a read was answered without any replica (error: %v)", err)
	case <-time.After(silence):
	}
	if n := len(r.load.writer.Acknowledged()) - before; n > 1 { // one may have been confirmed before
		r.t.Fatalf("%d writes were acknowledged without any replica", n)
	}
	return master, replicas
}

// planned is like fault, but no client may see an error.
func (r *rig) planned(name string, change func()) {
	r.t.Helper()
	r.fault(name, change)
	if failed := r.load.failed(); len(failed) > 0 {
		r.t.Errorf("%s: %d commands failed; the first at %v", name, len(failed), failed[0])
	}
}

// fault runs a step under load, waits until the group is healthy, and checks that nothing acknowledged is lost.
func (r *rig) fault(name string, step func()) {
	r.t.Helper()
	began := time.Now()
	r.load = startLoad(r.t, r.client)
	step()
	r.WaitServing(waitLimit)
	r.load.finish()
	written := r.load.writer.Acknowledged()
	r.acknowledged = append(r.acknowledged, written...)
	missing, err := r.acknowledged.Missing(r.t.Context(), r.client())
	errtest.Must(r.t, err)
	r.t.Logf("synchronous step=%s writes=%d lost=%d errors=%d pause_ms=%d took_s=%.0f",
		name, len(written), len(missing), len(r.load.failed()), written.Gap().Milliseconds(), time.Since(began).Seconds())
	if len(missing) > 0 {
		r.t.Fatalf("%s: %d acknowledged writes are lost; the first is %v", name, len(missing), missing[0])
	}
}

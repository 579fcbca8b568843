//go:build e2e

package deploy

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	// hungLimit bounds the pause after a master hangs. The goal is 8 s, and a master that is only busy gets 30 s.
	hungLimit = 20 * time.Second
	// directLossLimit bounds the writes that a direct client loses in a partition of longPartition.
	directLossLimit, longPartition = 3 * time.Second, time.Minute
)

const fastGroup = `
[[group]]
name = "fast"
nodes = ["n1", "n2", "n3"]
port = 6380
sentinel.port = 26380
tls = "on"
durability = "fast"
`

// TestDefaults, which `make test-defaults` runs, is described in the package comment.
func TestDefaults(t *testing.T) {
	s := deployAsInReadme(t, "")
	deployed := s.deploy("")
	app := s.newApplication(deployed, machinetest.GroupName)
	exposed := app.exposedSecrets(deployed)
	faults := []struct {
		name   string
		inject func(load, *machine.Node)
	}{
		{"crash", load.crashMaster},
		{"power-cut-one", load.cutMasterPower},
		{"power-cut-all", load.cutAllPower},
		{"partition", load.partitionMaster},
		{"hang", load.hangMaster},
	}
	var all writetest.Writes
	gaps := map[string]time.Duration{}
	for _, f := range faults {
		written := app.writeDuring(f.inject)
		all, gaps[f.name] = append(all, written...), written.Gap()
		t.Logf("%s: %d writes acknowledged, %d lost, longest pause %.1f s",
			f.name, len(written), len(app.lost(written)), gaps[f.name].Seconds())
	}

	s.must("cat >>shop/fleet.toml <<'END'" + fastGroup + "END")
	directLoss := s.newApplication(s.deploy(""), "fast").partitionDirectClient()

	lost := app.lost(all) // a fault may also lose the writes of an earlier one
	fmt.Printf("defaults events=%d lost=%d direct_lost_s=%.1f hung_s=%.1f plaintext=%d\n",
		len(faults)+1, len(lost), directLoss.Seconds(), gaps["hang"].Seconds(), len(exposed))
	if len(exposed) > 0 {
		t.Errorf("the network carries in plaintext: %q", exposed)
	}
	if len(lost) > 0 {
		t.Errorf("the default group lost %d of %d acknowledged writes: %.200s", len(lost), len(all), fmt.Sprint(lost))
	}
	if directLoss > directLossLimit {
		t.Errorf("the direct client lost %v of writes, want at most %v", directLoss, directLossLimit)
	}
	if gaps["hang"] > hungLimit {
		t.Errorf("a hung master stopped writes for %v, want at most %v", gaps["hang"], hungLimit)
	}
}

// TestDefaultsWithoutTLS shows that the search of TestDefaults finds what a fleet without TLS exposes.
func TestDefaultsWithoutTLS(t *testing.T) {
	s := deployAsInReadme(t, " --tls=false")
	deployed := s.deploy("")
	exposed := s.newApplication(deployed, machinetest.GroupName).exposedSecrets(deployed)
	t.Logf("without TLS, the network carries: %q", exposed)
	for _, want := range []string{"the application's password", "the group's password", "the operator's token", "a key name", "a value"} {
		if !slices.Contains(exposed, want) {
			t.Errorf("the search does not find %s, only %q", want, exposed)
		}
	}
}

// exposedSecrets captures the traffic of an application's first connections, a failover and a sign-in to the web UI. It
// returns the names of the secrets that the capture contains.
func (a *application) exposedSecrets(deployed deploy.Result) (exposed []string) {
	a.t.Helper()
	const key, value = "card:of:a:customer", "4111-1111-1111-1111"
	secrets := map[string]string{"a key name": key, "a value": value}
	for i, secret := range a.secrets() {
		secrets[fmt.Sprint("secret number ", i, " of the directory")] = secret
	}
	secrets["the group's password"], secrets["the application's password"] = a.password(), a.userPassword(a.group, "app")
	secrets["the operator's token"] = strings.TrimSpace(a.must("cat " + deployed.TokenFile))
	write := func() {
		for n, proxy := range a.proxies {
			errtest.Must(a.t, proxy.Set(a.ctx, key, value, 0).Err())
			errtest.Must(a.t, a.servers[n].Ping(a.ctx).Err()) // logs in with the group's password
		}
	}

	stop := a.capture()
	write()
	a.must(". shop/env; redfleet failover " + a.group + " --yes")
	write()
	a.must(fmt.Sprintf(`. shop/env; redfleet tls ca >ca.pem || true # without TLS, there is none
curl -fsS --cacert ca.pem -H "X-Consul-Token: $(cat %s)" %s{,v1/status}`, deployed.TokenFile, deployed.WebUI[0]))
	packets := stop()
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		if bytes.Contains(packets, []byte(secrets[name])) {
			exposed = append(exposed, name)
		}
	}
	return exposed
}

// deployAsInReadme types the README's two commands, with more flags for init. It changes the addresses, and supplies
// Consul because the hosts have no internet access. The data of Redis and Consul is on disks that lose unsynced writes
// in a power cut.
func deployAsInReadme(t *testing.T, flags string) *site {
	t.Helper()
	readme, err := os.ReadFile("../../../README.md")
	errtest.Must(t, err)
	commands := string(regexp.MustCompile(`bin/redfleet init (.*\\\n)?.*\n *bin/redfleet deploy shop\n`).Find(readme))
	const exampleNodes = "--nodes n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13"
	if !strings.Contains(commands, exampleNodes) {
		t.Fatalf("the README has no init with %s that is followed by deploy", exampleNodes)
	}
	s := newSite(t, 3, machinetest.Options{NoConsul: true, Create: func(_ string, o *machine.CreateOptions) {
		o.BlockDisks = map[string]int64{"/var/lib/redfleet": 1 << 30, "/var/lib/private/consul": 256 << 20}
	}})
	s.must(`ln -s /usr/bin bin; printf 'User admin\nStrictHostKeyChecking accept-new\n' >.ssh/config`)
	commands = strings.Replace(commands, " --virtual-address 10.0.0.10", "", 1) // the clients use each host's proxy
	t.Log(s.must(strings.Replace(commands, exampleNodes, nodesFlag(s.hosts)+" "+ownConsul+flags, 1)))
	return s
}

// writeDuring writes through every proxy from before a fault until the group has recovered, and returns the
// acknowledged writes.
func (a *application) writeDuring(fault func(l load, master *machine.Node)) writetest.Writes {
	a.t.Helper()
	master := a.waitHealthy()
	l := a.startLoad()
	fault(l, master)
	a.waitHealthy()
	l.waitWrites(a.hosts)
	return l.stop()
}

// waitFailover waits until the other hosts serve without the master.
func (l load) waitFailover(master *machine.Node) {
	l.t.Helper()
	l.waitSuccessor(master)
	l.waitWrites(without(l.hosts, master))
}

func signalServer(signal string) string {
	return "systemctl kill --kill-who=main --signal=" + signal + " " + machinetest.RedisUnit()
}

func (l load) crashMaster(master *machine.Node) {
	l.on(master, signalServer("KILL"))
	l.waitWrites(l.hosts)
}

func (l load) cutMasterPower(master *machine.Node) {
	errtest.Must(l.t, master.CutPower(l.ctx))
	l.waitFailover(master)
	errtest.Must(l.t, master.Boot(l.ctx))
}

func (l load) cutAllPower(*machine.Node) {
	l.Each(l.t, l.hosts, func(n *machine.Node) error { return n.CutPower(l.ctx) })
	l.Each(l.t, l.hosts, func(n *machine.Node) error { return n.Boot(l.ctx) })
}

// partitionMaster leaves one of the proxies, and its client, on the master's side.
func (l load) partitionMaster(master *machine.Node) {
	l.isolate(master)
	l.waitFailover(master)
	errtest.Must(l.t, master.Heal(l.ctx))
}

func (l load) hangMaster(master *machine.Node) {
	l.on(master, signalServer("STOP"))
	l.waitFailover(master)
	l.on(master, signalServer("CONT")+" || true") // the agent may have killed it
}

// partitionDirectClient isolates the master together with a client of its own port. It returns the time between the
// first and the last write that the master acknowledged and the group lost.
func (a *application) partitionDirectClient() time.Duration {
	a.t.Helper()
	master := a.waitHealthy()
	w := writetest.Start(a.t, writetest.Unique(), writePause, writetest.Set(a.servers[master]))
	w.WaitMore(a.t, servingWrites)
	a.isolate(master)
	end := time.Now().Add(longPartition)
	a.waitSuccessor(master)
	errtest.Must(a.t, ctxtime.Sleep(a.ctx, time.Until(end)))
	errtest.Must(a.t, master.Heal(a.ctx))
	a.waitHealthy()
	written := w.Stop().Acknowledged
	lost := a.lost(written)
	a.t.Logf("direct client: %d writes acknowledged, %d lost", len(written), len(lost))
	if len(lost) == 0 {
		return 0
	}
	return lost[len(lost)-1].At.Sub(lost[0].At)
}

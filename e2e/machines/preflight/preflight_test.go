//go:build e2e

package preflight

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// cloned is the machine-id that n1 and n2 share, as if cloned from one image.
const cloned = "0123456789abcdef0123456789abcdef"

// TestPreflight checks preflight at each stage from bare Debian to a serving group. The cases share
// the nodes and must run in order.
func TestPreflight(t *testing.T) {
	ctx := machinetest.Context(t, 6*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Create: func(node string, o *machine.CreateOptions) {
		if node != "n3" {
			o.Files = map[string]string{"/etc/machine-id": cloned + "\n"}
		}
	}})
	f.Install(ctx, t)
	spec := []byte(f.Spec(""))
	f.Each(t, f.Nodes, func(n *machine.Node) error { return n.PutFile(ctx, "/root/fleet.toml", spec, 0o644) })
	for _, c := range []struct {
		name string
		test func(context.Context, *testing.T, *machinetest.Fleet)
	}{
		{"all checks, before the machine has joined", testBefore}, {"a fix", testFix},
		{"a firewall that drops", testDrop}, {"a firewall that refuses", testRefuse},
		{"machines with one machine-id install nothing", testCloned}, {"instances stay up", testFailStatic},
	} {
		if !t.Run(c.name, func(t *testing.T) { c.test(ctx, t, f) }) {
			return // later cases depend on this one
		}
	}
}

func testBefore(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	n := f.Nodes[0]
	start := time.Now()
	p := f.PreflightUnjoined(ctx, t, n)
	fmt.Printf("preflight checks=%d took_s=%.2f\n", len(p.Checks), time.Since(start).Seconds())
	if len(p.Checks) != len(preflight.Names()) || p.Node != "n1" || p.Fleet != machinetest.FleetName {
		t.Errorf("%d checks of node %q, fleet %q", len(p.Checks), p.Node, p.Fleet)
	}
	for i, name := range preflight.Names() {
		if p.Checks[i].Name != name {
			t.Errorf("check %d is %s, want %s", i, p.Checks[i].Name, name)
		}
	}
	for name, found := range map[string]string{
		"spec": "redis-main-6379, sentinel-main-26379", "engine": "redis 7.0", "systemd": "systemd 252", "somaxconn": "4096",
		"nofile": "LimitNOFILE", "disk": "/var/lib/redfleet", "consul": ":8300", "ports": "free: " + n.Address.String() + ":6379",
		"reachable": "4 ports refuse", "fleet-id": "no redfleet state", "other-redis": "none", "other-config": "as shipped by the packages",
	} {
		p.Expect(t, name, preflight.OK, found)
	}
	p.Expect(t, "memory", preflight.OK, "chosen by redfleet")
	for _, name := range []string{"rights", "clock", "names", "needrestart"} {
		p.Expect(t, name, preflight.NotApplicable, "")
	}
	if r := f.Redfleet(ctx, t, n, "preflight", "--ignore", "machineid"); r.Code != 64 || !strings.Contains(r.Stderr, `did you mean "machine-id"?`) {
		t.Errorf("a slip in --ignore: %+v", r)
	}
	// Start an unmanaged Redis on the group's port.
	machinetest.Run(ctx, t, n, "systemctl", "start", "redis-server")
	p = f.PreflightUnjoined(ctx, t, n)
	p.Expect(t, "other-redis", preflight.Warning, "redis-server (pid ")
	machinetest.Run(ctx, t, n, "systemctl", "stop", "redis-server")
}

// testFix checks --fix with net.core.somaxconn, the only checked kernel setting that is per node
// here.
func testFix(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	n := f.Nodes[0]
	errtest.Must(t, n.Sysctl(ctx, "net.core.somaxconn", "128"))
	f.PreflightUnjoined(ctx, t, n).Expect(t, "somaxconn", preflight.Warning, "128")
	r := f.Redfleet(ctx, t, n, "preflight", "--fix") // the prompt gets no answer
	if !strings.Contains(r.Stderr, "sysctl -w net.core.somaxconn=4096") || !strings.Contains(r.Stderr, "nothing was changed") {
		t.Errorf("an unconfirmed fix: %+v", r)
	}
	f.PreflightUnjoined(ctx, t, n).Expect(t, "somaxconn", preflight.Warning, "128")

	// The package's sysctl file persists the setting, so no file is written.
	fixSomaxconn(ctx, t, f, n)
	machinetest.Run(ctx, t, n, "sh", "-c", "! ls /etc/sysctl.d/61-redfleet-preflight.conf 2>/dev/null")
	// Without that file, the fix writes its own.
	errtest.Must(t, n.Sysctl(ctx, "net.core.somaxconn", "128"))
	machinetest.Run(ctx, t, n, "mv", "/usr/lib/sysctl.d/60-redfleet.conf", "/root/")
	fixSomaxconn(ctx, t, f, n)
	text := machinetest.Run(ctx, t, n, "cat", "/etc/sysctl.d/61-redfleet-preflight.conf")
	if !strings.Contains(text, "net.core.somaxconn = 4096\n") {
		t.Errorf("the file contains %q", text)
	}
	errtest.Must(t, n.Sysctl(ctx, "net.core.somaxconn", "4096")) // what systemd-sysctl does at boot
	p := f.PreflightUnjoined(ctx, t, n)
	p.Expect(t, "somaxconn", preflight.OK, "4096")
	machinetest.Run(ctx, t, n, "rm", "/etc/sysctl.d/61-redfleet-preflight.conf")
	machinetest.Run(ctx, t, n, "mv", "/root/60-redfleet.conf", "/usr/lib/sysctl.d/")
}

// fixSomaxconn runs --fix without the host-wide settings. It must raise the kernel's value if the
// node may write it, and otherwise report the command that failed.
func fixSomaxconn(ctx context.Context, t *testing.T, f *machinetest.Fleet, n *machine.Node) {
	t.Helper()
	const path = "/proc/sys/net/core/somaxconn"
	want, message := "4096", "net.core.somaxconn is 4096"
	if machinetest.Try(ctx, n, "test", "-w", path) != nil {
		want, message = "128", "net.core.somaxconn is still 128: sysctl -w net.core.somaxconn=4096: "
	}
	r := f.Redfleet(ctx, t, n, "preflight", "--fix", "--yes", "--ignore", "overcommit", "--ignore", "hugepages")
	got := machinetest.Shell(ctx, t, n, "cat "+path)
	if t.Logf("somaxconn is %s after the fix", got); got != want || !strings.Contains(r.Stderr, message) {
		t.Errorf("want %s and %q in:\n%s", want, message, r.Stderr)
	}
}

// firewall adds a rule on n for one source node and port, and returns a function that removes it.
func firewall(ctx context.Context, t *testing.T, n, from *machine.Node, port int, verdict string) (remove func()) {
	t.Helper()
	errtest.Must(t, n.Nft(ctx, fmt.Sprintf("table ip firewall { chain in { type filter hook input priority 0; ip saddr %s tcp dport %d %s; }; }",
		from.Address, port, verdict)))
	return func() { errtest.Must(t, n.Nft(ctx, "delete table ip firewall")) }
}

func testDrop(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	n1, n2 := f.Nodes[0], f.Nodes[1]
	heal := firewall(ctx, t, n2, n1, machinetest.RedisPort, "drop")
	p := f.PreflightUnjoined(ctx, t, n1)
	p.Expect(t, "reachable", preflight.Error, "n2 ("+n2.Address.String()+") did not respond on TCP 6379 within 2s, but did on other ports")
	p = f.PreflightUnjoined(ctx, t, n1, "--ignore", "reachable")
	p.Expect(t, "reachable", preflight.Ignored, "")
	f.PreflightUnjoined(ctx, t, f.Nodes[2]).Expect(t, "reachable", preflight.OK, "")
	heal()
	f.PreflightUnjoined(ctx, t, n1).Expect(t, "reachable", preflight.OK, "4 ports refuse")
}

// testRefuse checks that a rejecting firewall is detected only if both sides run preflight
// --listen.
func testRefuse(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	n1, n2 := f.Nodes[0], f.Nodes[1]
	heal := firewall(ctx, t, n2, n1, machinetest.SentinelPort, "reject with tcp reset")
	f.PreflightUnjoined(ctx, t, n1).Expect(t, "reachable", preflight.OK, "to rule out a firewall that rejects")
	docs := listening(ctx, t, f)
	docs["n1"].Expect(t, "reachable", preflight.Error, "n2 refuses TCP 26379")
	docs["n3"].Expect(t, "reachable", preflight.OK, "preflight responded on 4 ports")
	heal()
	for _, p := range listening(ctx, t, f) {
		p.Expect(t, "reachable", preflight.OK, "preflight responded on 4 ports")
		p.Expect(t, "ports", preflight.OK, "free")
	}
}

// listening runs preflight --listen on all machines at the same time.
func listening(ctx context.Context, t *testing.T, f *machinetest.Fleet) map[string]machinetest.Preflight {
	t.Helper()
	var mu sync.Mutex
	docs := map[string]machinetest.Preflight{}
	f.Each(t, f.Nodes, func(n *machine.Node) error {
		p := f.PreflightUnjoined(ctx, t, n, "--listen", "6s")
		mu.Lock()
		defer mu.Unlock()
		docs[n.Name] = p
		return nil
	})
	return docs
}

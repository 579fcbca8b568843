//go:build integration

package join

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/systemd"
)

// TestAProxyAlone checks that a proxy-only join installs no key or agent, and that a second run
// needs no flags.
func TestAProxyAlone(t *testing.T) {
	t.Parallel()
	m := newMachine(t, consultest.StartACL(t)).withProxy(true)
	m.o.Address, m.o.Loopback, m.o.Proxy.Local, m.o.Proxy.Groups = "", false, true, []string{"main"}
	m.writes("proxy.token", "proxy.toml")
	if c := m.proxy(); c.Fleet != "shop" || c.Name != "n1" || c.Address != "127.0.0.1" || !c.Local || len(c.Groups) != 1 || filepath.Base(c.Consul.TokenFile) != "proxy.token" {
		t.Errorf("proxy.toml is %+v", c)
	}
	m.o = Options{Etc: m.o.Etc, Proxy: &ProxyOptions{}}
	m.writes()
	plan, err := Prepare(t.Context(), m.o)
	if err != nil || !slices.Equal(plan.Daemons(), []string{ProxyUnit}) || len(plan.Notes) != 2 ||
		!strings.Contains(plan.Notes[0], "no routes for fleet shop") || !strings.Contains(plan.Notes[1], "redfleet key proxy") {
		t.Errorf("it plans %+v, %v", plan, err)
	}
	m.o.Proxy.Groups = []string{"other"}
	m.refused("- groups = [main]")
}

// TestAProxyAlongsideAnAgent checks that the proxy gets its own token, even if it is added later
// without --key.
func TestAProxyAlongsideAnAgent(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	newMachine(t, acl).withProxy(false).writes("fleet.key", "consul.token", "proxy.token", "agent.toml", "proxy.key", "proxy.toml")
	m := newMachine(t, acl)
	m.join()
	m.o = Options{Etc: m.o.Etc, Proxy: &ProxyOptions{}, Loopback: true}
	m.refused("no token was given for the proxy")
	m.withProxy(false).writes("proxy.token", "proxy.key", "proxy.toml")
	if c := m.proxy(); c.Fleet != "shop" || c.Name != "n1" || c.Consul.Address != acl.Addr || filepath.Base(c.Consul.TokenFile) != "proxy.token" {
		t.Errorf("proxy.toml is %+v", c)
	}
}

// TestAProxyGetsItsHostsZone checks that the zone stays out of proxy.toml, which 0.6.0 must still accept.
func TestAProxyGetsItsHostsZone(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	zoneIs := func(m *machine, want string) {
		t.Helper()
		if got, _ := os.ReadFile(filepath.Join(m.o.Etc, "proxy.zone")); string(got) != want+"\n" || m.proxy().Zone != "" {
			t.Errorf("proxy.zone has %q and proxy.toml %q, want %q and none", got, m.proxy().Zone, want)
		}
	}
	alone := newMachine(t, acl).withProxy(true)
	alone.join()
	for _, alone.o.Zone = range []string{"a", "b"} {
		alone.writes("proxy.zone")
		zoneIs(alone, alone.o.Zone)
	}
	alone.o.Zone = ""
	alone.writes()

	node := newMachine(t, acl)
	node.o.Zone = "c"
	node.join()
	node.o = Options{Etc: node.o.Etc, Proxy: &ProxyOptions{}, Loopback: true}
	node.withProxy(false).join()
	zoneIs(node, "c")
}

// TestOnlyANewProxyClosesInDoubt checks that the package's commented file counts as a new
// installation, and a file with settings does not.
func TestOnlyANewProxyClosesInDoubt(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	for closes, before := range map[bool]specfile.ProxyConfig{true: {}, false: {Fleet: "shop", Name: "n1"}} {
		m := newMachine(t, acl).withProxy(true)
		path := filepath.Join(m.o.Etc, "proxy.toml")
		err := errors.Join(os.MkdirAll(m.o.Etc, 0o755), os.WriteFile(path, []byte(specfile.CommentedProxy(before)), 0o644))
		errtest.Must(t, err)
		m.writes("proxy.token", "proxy.toml")
		m.o.Force = true
		m.writes()
		if got := m.proxy().ClosesInDoubt("main"); got != closes {
			t.Errorf("joining with %+v: closes = %v", before, got)
		}
	}
}

func TestAProxyIsRefused(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	for want, change := range map[string]func(*machine){
		"specify it with --fleet": func(m *machine) { m.o.Fleet = "" },
		"redfleet proxy policy n2 --fleet shop --consul-node " + consultest.NodeName: func(m *machine) { m.o.Node = "n2" },
		`groups[0]: "Main" is not a valid name`:                                      func(m *machine) { m.o.Proxy.Groups = []string{"Main"} },
		"without a prefix length":                                                    func(m *machine) { m.o.Proxy.Virtual = "127.0.0.9/8" },
		"is this proxy's own address":                                                func(m *machine) { m.o.Proxy.Virtual = "127.0.0.1" },
		"is not in any network of this host":                                         func(m *machine) { m.o.Proxy.Virtual = "203.0.113.9" },
	} {
		m := newMachine(t, acl).withProxy(true)
		change(m)
		m.refused(want)
	}
}

// TestAVirtualAddress checks that join writes keepalived.conf once and keeps later edits.
func TestAVirtualAddress(t *testing.T) {
	t.Parallel()
	m := newMachine(t, consultest.StartACL(t)).withProxy(true)
	m.o.Proxy.Virtual = "127.0.0.9"
	m.writes("proxy.token", "proxy.toml", "keepalived.conf")
	path := filepath.Join(m.o.Etc, "keepalived.conf")
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), "interface lo\n") || !strings.Contains(string(text), "virtual_router_id 9\n") {
		t.Fatalf("%v in:\n%s", err, text)
	}
	errtest.Must(t, os.WriteFile(path, []byte(strings.Replace(string(text), "router_id 9", "router_id 77", 1)), 0o644))
	m.writes()
	plan, err := Prepare(t.Context(), m.o)
	u := &units{}
	if err != nil || plan.Start(t.Context(), u) != nil || !slices.Equal(u.asked, []string{ProxyUnit, "reload " + AddressUnit}) {
		t.Errorf("it asked for %v (%v)", u.asked, err)
	}
	m.o.Force = true // as deploy runs it
	m.writes()
	m.o.Force, m.o.Proxy.Virtual = false, "127.0.0.90"
	m.refused("- virtual_address = 127.0.0.9")
	m.o.Force = true
	m.writes("proxy.toml", "keepalived.conf")
}

// TestAProxysReport checks that another proxy's report blocks the name, and that join waits for a
// new process to report its groups.
func TestAProxysReport(t *testing.T) {
	t.Parallel()
	m := newMachine(t, consultest.StartACL(t)).withProxy(true)
	keys := fleet.KeysOf("shop")
	session, err := m.root.CreateSession(t.Context(), "n1", time.Minute, 0)
	errtest.Must(t, err)
	r := fleet.ProxyReport{Format: fleet.Format, Name: "n1", State: fleet.ProxyServing, Started: time.Now(), Endpoints: fleet.Endpoints{Address: "10.0.0.7"}}
	report := func() {
		t.Helper()
		if _, err := m.root.Txn(t.Context(), consul.Lock(keys.Proxy("n1"), encode(t, r), session), consul.Set(keys.Route("main"), nil)); err != nil {
			t.Fatal(err)
		}
	}
	report()
	if err := m.refused("a proxy at 10.0.0.7"); !errors.Is(err, ErrTaken) {
		t.Errorf("%v is not of a name that is taken", err)
	}
	r.Address = "127.0.0.1"
	report()
	plan, err := Prepare(t.Context(), m.o)
	if err != nil || plan.Write(t.Context()) != nil {
		t.Fatal(err)
	}
	waits := func(want string) {
		t.Helper()
		report()
		if got, err := plan.proxyMissing(t.Context(), m.root); err != nil || !strings.Contains(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	waits("the proxy's report")
	r.Started = r.Started.Add(time.Second)
	waits("group main")
	r.Groups = []fleet.ProxyGroup{{Group: "main", Why: "it has no route yet"}}
	waits("group main")
	r.Groups[0].Port = 7379
	report()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit)
	defer cancel()
	if err := plan.Await(ctx, &units{state: systemd.Daemon{Active: "active"}}, func(string) {}); err != nil || len(plan.Served) != 1 {
		t.Errorf("it serves %v (%v)", plan.Served, err)
	}
}

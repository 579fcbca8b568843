package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// deployed returns a directory and its only host, as a successful run leaves them.
func deployed(t *testing.T) (*directory, *host) {
	t.Helper()
	h := specfile.Host{Name: "n1", Address: "10.0.0.11", Roles: []string{specfile.RoleNode, specfile.RoleCoordinator, specfile.RoleProxy, specfile.RoleConsulServer}}
	d := &directory{Plan: setup.Plan{Fleet: "shop", Dir: t.TempDir()}, hosts: specfile.Hosts{Hosts: []specfile.Host{h}},
		key: errtest.Value(secret.GenerateKey()).ForFleet("shop"), secrets: map[string][]byte{},
		packages: []packageFile{errtest.Value(parsePackage("redfleet_1.0-1_amd64.deb")), errtest.Value(parsePackage("redis-server_5%3a7.0.15-1_amd64.deb"))}}
	errtest.Must(t, d.loadConsulSecrets(time.Now()))
	d.unsaved = nil
	f := facts{arch: "amd64", format: "deb", systemd: 252, installed: map[string]string{"redfleet": "1.0-1", "redis-server": "5:6.2.0-1"},
		active: []string{consulUnit, join.AgentUnit, join.CoordinatorUnit, join.ProxyUnit}, exists: []string{consulUnitFile, consulDataFile},
		agent: specfile.AgentConfig{Fleet: "shop", Node: h.Name, Address: h.Address},
		files: map[string][]byte{fleetKeyFile: d.key.FileContent()}}
	all, sum := d.consulFiles(h, f.arch)
	maps.Copy(all, d.serverLists(h))
	for path, file := range all {
		f.files[path] = file.content
	}
	f.files[consulSumFile], f.files[joinSumFile] = []byte(sum), []byte(errtest.Value(d.joinInput(h, f)).sum())
	return d, &host{Host: h, facts: f}
}

func remove(list []string, item string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return s == item })
}

func TestPlanHost(t *testing.T) {
	const rejoin = "update the settings for node, coordinator, proxy and consul-server"
	for name, c := range map[string]struct {
		edit func(*directory, *host)
		// want is the list of changes, or a part of the error after "!".
		want string
	}{
		"up to date, with an older engine": {func(*directory, *host) {}, ""},
		"empty": {func(_ *directory, h *host) { h.facts = facts{arch: "amd64", format: "deb", systemd: 252} },
			"install redfleet 1.0-1, with 1 other package; start a Consul server; join as node, coordinator, proxy and consul-server"},
		"older redfleet":   {func(_ *directory, h *host) { h.facts.installed["redfleet"] = "0.9-1" }, "upgrade redfleet from 0.9-1 to 1.0-1"},
		"interrupted join": {func(_ *directory, h *host) { delete(h.facts.files, joinSumFile) }, rejoin},
		"stopped daemon":   {func(_ *directory, h *host) { h.facts.active = remove(h.facts.active, join.ProxyUnit) }, rejoin},
		"new Consul binary": {func(d *directory, _ *host) { d.binaries = map[string]consulBinary{"amd64": {sum: "1"}} },
			"update and restart Consul; " + rejoin},
		"another Consul server": {func(d *directory, _ *host) {
			d.hosts.Hosts = append(d.hosts.Hosts, specfile.Host{Address: "10.0.0.12", Roles: []string{specfile.RoleConsulServer}})
		}, changeConsulServers},
		"no longer a coordinator": {func(_ *directory, h *host) { h.Roles = remove(h.Roles, specfile.RoleCoordinator) },
			"stop the coordinator; " + changeNodeKey + "; update the settings for node, proxy and consul-server"},
		"new gossip key":              {func(d *directory, _ *host) { d.setSecret(gossipSecret, newGossipKey()) }, ""},
		"new CA":                      {func(d *directory, _ *host) { _ = d.addCA(d.secrets[caCertificate]) }, "update and restart Consul; " + rejoin},
		"second key":                  {func(d *directory, _ *host) { d.key = errtest.Value(d.key.Renewed()) }, rejoin},
		"new zone":                    {func(_ *directory, h *host) { h.Zone = "a" }, rejoin},
		"proxy lacks the node's zone": {func(_ *directory, h *host) { h.facts.agent.Zone = "a" }, rejoin},
		"proxy has the node's zone": {func(_ *directory, h *host) {
			h.Zone, h.facts.agent.Zone, h.facts.files[proxyZoneFile] = "a", "a", []byte("a\n")
		}, ""},
		"secure": {func(d *directory, _ *host) { d.hosts.Secure = true }, rejoin},
		"joins itself, as in 0.3.0": {func(_ *directory, h *host) {
			h.facts.files[consulServersFile] = jsonFile(object{"retry_join": []string{h.Address}}).content
		}, changeConsulServers},
		"key in Vault": {func(_ *directory, h *host) {
			h.facts.files[fleetKeyFile], h.facts.files[joinSumFile] = []byte("[vault]"), nil
		}, ""},

		"old systemd":        {func(_ *directory, h *host) { h.facts.systemd = 239 }, "!needs 247 or later"},
		"other architecture": {func(_ *directory, h *host) { h.facts.arch = "arm64" }, "!needs an arm64 .deb package"},
		"other format":       {func(_ *directory, h *host) { h.facts.format = "rpm" }, "!needs an amd64 .rpm package"},
		"other fleet":        {func(_ *directory, h *host) { h.facts.agent.Fleet = "lab" }, `!belongs to fleet "lab"`},
		"other name":         {func(_ *directory, h *host) { h.facts.agent.Node = "n2" }, `!has joined as "n2"`},
		"other key":          {func(d *directory, _ *host) { d.key = errtest.Value(secret.GenerateKey()) }, "!does not match"},
		"foreign Consul":     {func(_ *directory, h *host) { delete(h.facts.files, consulCAFile) }, "!deploy did not set up"},
		"lost token":         {func(d *directory, _ *host) { d.unsaved = []string{managementSecret} }, "!redfleet pull"},
		"newer CA on the host": {func(_ *directory, h *host) {
			h.facts.files[consulCAFile] = append(h.facts.files[consulCAFile], certificateOf(errtest.Value(pki.NewConsulCA("shop", time.Now())))...)
		}, "!redfleet pull"},
		"moved data":     {func(_ *directory, h *host) { h.DataDir = "/srv/redis" }, "!cannot move it"},
		"demoted server": {func(_ *directory, h *host) { h.Roles = remove(h.Roles, specfile.RoleConsulServer) }, "!is a Consul server"},
	} {
		t.Run(name, func(t *testing.T) {
			d, h := deployed(t)
			c.edit(d, h)
			var err error
			h.plan, err = d.planHost(h.Host, h.facts)
			if part, refused := strings.CutPrefix(c.want, "!"); refused {
				if err == nil || !strings.Contains(err.Error(), part) {
					t.Errorf("got the error %v, want %q", err, part)
				}
			} else if got := strings.Join(h.changes(), "; "); got != c.want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, c.want)
			}
		})
	}
}

func TestZoneOfAProxyHost(t *testing.T) {
	h := specfile.Host{Name: "app1", Roles: []string{specfile.RoleProxy}, Zone: "b"}
	zone, differs := proxyZone(h, facts{})
	if _, writesAgent := agentSettings(h, facts{}); string(zone) != "b\n" || !differs || writesAgent {
		t.Errorf("zone %q, differs %t, writes agent.toml %t", zone, differs, writesAgent)
	}
}

// TestRestrictedProxy checks that an application host gets only its group's key, from the first run on, and keeps
// listening on loopback.
func TestRestrictedProxy(t *testing.T) {
	d, _ := deployed(t)
	h := specfile.Host{Name: "app", Address: "10.0.0.20", Roles: []string{specfile.RoleProxy}, JoinFlags: []string{"--local", "--group", "carts"}}
	joined := facts{proxy: specfile.ProxyConfig{Local: true, Groups: []string{"carts"}}}
	first := errtest.Value(d.joinInput(h, facts{}))
	if first.sum() != errtest.Value(d.joinInput(h, joined)).sum() {
		t.Error("the second run would join again")
	}
	key := errtest.Value(secret.ParseKey("proxy.key", first.files["proxy-key"].content))
	errtest.Value(key.ForProxy("carts"))
	if _, err := key.ForProxy("sessions"); err == nil || first.files["key"].content != nil {
		t.Errorf("the host can decrypt another group; its files are %v", slices.Collect(maps.Keys(first.files)))
	}
	h.JoinFlags = nil
	if command := errtest.Value(d.joinInput(h, joined)).command; slices.Contains(command, "--address") {
		t.Errorf("a local proxy that was joined manually would move to the network: %v", command)
	}
}

func TestLiveHostIsNotReplaced(t *testing.T) {
	for name, edit := range map[string]func(*run){
		"alive in Consul": func(r *run) { r.members["n0"] = consul.Member{Alive: true} },
		"no leader":       func(r *run) { r.formed = false },
		"alive in an existing Consul": func(r *run) {
			r.hosts.Consul.Address, r.state.Reports = "127.0.0.1:8500", map[string]fleet.ReportRecord{"n0": {Alive: true}}
		},
	} {
		d, h := deployed(t)
		h.Replaces = "n0"
		r := &run{session: &session{directory: d}, formed: true, members: map[string]consul.Member{"n0": {}}}
		if err := r.checkNames(h); err != nil {
			t.Fatalf("a dead host is not replaced: %v", err)
		}
		if edit(r); r.checkNames(h) == nil {
			t.Errorf("%s: the host would be replaced", name)
		}
	}
}

func TestParsePackage(t *testing.T) {
	for path, want := range map[string]packageFile{
		"redfleet_0.2.0+git1.2.abc-1_arm64.deb":  {name: "redfleet", version: "0.2.0+git1.2.abc-1", arch: "arm64", format: "deb"},
		"redis-tools_5%3a7.0.15-1~deb12_all.deb": {name: "redis-tools", version: "5:7.0.15-1~deb12", arch: "all", format: "deb"},
		"valkey-compat-8.0.1-3.el9.x86_64.rpm":   {name: "valkey-compat", version: "8.0.1-3.el9", arch: "amd64", format: "rpm"},
		"redfleet.deb":                           {},
	} {
		got, err := parsePackage(path)
		if got.path = ""; got != want || (err != nil) != (want.name == "") {
			t.Errorf("%s: got %+v, %v", path, got, err)
		}
	}
}

// TestPullDoesNotRestoreARevokedCA pulls into a copy that has missed a rotation.
func TestPullDoesNotRestoreARevokedCA(t *testing.T) {
	old, _ := deployed(t)
	old.unsaved = slices.Collect(maps.Keys(old.secrets))
	errtest.Must(t, old.saveSecrets())
	_, rotated := deployed(t)
	d := newDirectory(old.Dir)
	d.hosts = old.hosts
	errtest.Must(t, (&puller{session: &session{directory: d, all: []*host{rotated}}}).pullSecrets())
	trusted := d.secrets[caCertificate]
	if trustsNewest(trusted, old.secrets[caSecret]) {
		t.Error("the next deployment would trust the revoked CA")
	}
	if !trustsNewest(trusted, rotated.facts.files[consulCAFile]) || !trustsNewest(trusted, d.secrets[caSecret]) {
		t.Error("the next deployment would not trust the hosts' CA and its own")
	}
}

func TestRevertedConsulBinary(t *testing.T) {
	values := func(sum string) map[string]string {
		return (&directory{binaries: map[string]consulBinary{"amd64": {sum: sum}}}).values()
	}
	upgraded := record{}.next("", values("old"), "ana", time.Time{}).next("", values("new"), "ana", time.Time{})
	if got := upgraded.reverted(1, values("old")); len(got) != 1 {
		t.Errorf("an old copy would downgrade Consul: %q", got)
	}
}

func TestRevertedHosts(t *testing.T) {
	values := func(secure bool, roles ...string) map[string]string {
		hosts := specfile.Hosts{Secure: secure}
		for i, role := range roles {
			hosts.Hosts = append(hosts.Hosts, specfile.Host{Name: fmt.Sprint("n", i+1), Address: fmt.Sprint("10.0.0.", i+1), Roles: []string{role}})
		}
		return valuesOf(hosts)
	}
	var deployed record
	for _, v := range []map[string]string{values(false, "node"), values(false, "node"), values(false, "node", "proxy"), values(true, "node", "proxy")} {
		deployed = deployed.next("", v, "ana", time.Time{})
	}
	for name, c := range map[string]struct {
		seen   int
		values map[string]string
		want   []string
	}{
		"an old copy":                    {1, values(false, "node"), []string{"host n2 would be absent", "secure would be absent"}},
		"it has seen the first change":   {2, values(false, "node"), []string{"secure would be absent"}},
		"it has seen all":                {3, values(false, "node"), nil},
		"a fresh checkout with a change": {0, values(true, "proxy", "proxy", "node"), nil},
	} {
		if got := deployed.reverted(c.seen, c.values); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

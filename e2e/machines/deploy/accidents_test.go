//go:build e2e

package deploy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// runCase runs a part of a test, and prints its line.
func (s *site) runCase(name string, do func()) {
	s.t.Helper()
	began := time.Now()
	if do(); s.t.Failed() {
		s.t.FailNow()
	}
	fmt.Printf("deploy case=%s seconds=%.0f\n", name, time.Since(began).Seconds())
}

// eventually repeats commands on the laptop until they succeed.
func (s *site) eventually(script string) {
	s.t.Helper()
	waittest.NoError(s.t, 2*time.Minute, func() error {
		if r := s.try(script); r.Code != 0 {
			return fmt.Errorf("exit status %d of: %s\n%s%s", r.Code, script, r.Stderr, r.Stdout)
		}
		return nil
	})
}

func (s *site) filter(n *machine.Node, hook, rules string) (undo func()) {
	s.t.Helper()
	errtest.Must(s.t, n.Nft(s.ctx, fmt.Sprintf("table inet test { chain test { type filter hook %s priority 0; %s; }; }", hook, rules)))
	return func() { errtest.Must(s.t, n.Nft(s.ctx, "delete table inet test")) }
}

// TestDeployDirectories deploys through a firewall, and then from an outdated and from a lost directory.
func TestDeployDirectories(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	s.must("! command -v redis-server")
	s.initFleet(s.hosts, ownConsul)
	s.must(`sed -i 's|^name = "n2"|&\nzone = "b"\nlabels = { rack = "12" }\ndata_dir = "/srv/my redis"|' shop/hosts.toml`)
	s.on(s.hosts[0], `sed -i '1i printf "Welcome {"; echo noise >&2' ~admin/.bashrc`)
	s.runCase("firewall", s.firewall)
	s.on(s.hosts[1], `test -e "/srv/my redis/redis-main-6379/redis.conf"; grep -x 'zone = "b"' /etc/redfleet/agent.toml`)
	waittest.For(t, time.Minute, "Consul DNS names the master", func() bool {
		return s.on(s.hosts[2], "dig +short -p 8600 @127.0.0.1 master.shop-main.service.consul") == s.master().Address.String()
	})
	s.on(s.hosts[2], "redfleet status && redfleet failover main --yes")
	s.must("PATH=/nowhere /usr/bin/redfleet deploy shop") // without OpenSSH
	s.runCase("stale-copy", s.staleCopy)
	s.runCase("lost-directory", s.lostDirectory)
}

func (s *site) firewall() {
	empty := s.snapshot(s.hosts)
	undo := s.filter(s.hosts[2], "input", "tcp dport { 6379, 8301, 7379 } drop; tcp dport 8300 reject")
	s.refused("redfleet deploy shop --accept-new-host-keys", admin.ExitCheckFailed, "nothing was changed",
		"n3: reachable: n1 and n2 cannot connect to TCP port 8301 (Consul, also UDP), 8300 (Consul) and 6379 (group main)", "7379 (the proxy)")
	s.unchanged(empty, s.hosts)
	undo()
	defer s.filter(s.hosts[2], "input", "tcp dport 7379 reject")()
	if notes := fmt.Sprint(s.deploy("").Notes); !strings.Contains(notes, "7379 (the proxy)") {
		s.t.Errorf("the notes should name the proxy's port: %s", notes)
	}
}

func (s *site) staleCopy() {
	s.on(s.hosts[1], `echo 'admin:pass word' | chpasswd; sed -i s/NOPASSWD:// /etc/sudoers.d/admin`)
	s.refused("redfleet deploy shop", admin.ExitFailed, "n2: user admin cannot run commands as root")
	s.must(`cp -a shop old
sed -i 's/^zone = "b"/zone = "c"/' shop/hosts.toml
grep -q '^\[group.config\]' shop/fleet.toml || printf '\n[group.config]\n' >>shop/fleet.toml
sed -i 's/^\[group.config\]/&\nmaxmemory = "300mb"/' shop/fleet.toml
echo 'pass word' | redfleet deploy shop --yes`)
	s.on(s.hosts[1], `echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin`)
	before := s.snapshot(s.hosts)
	s.refused("redfleet deploy old", admin.ExitFailed, "host n2: zone would be b instead of c", "maxmemory", "--revert-changes")
	s.unchanged(before, s.hosts)

	// A checkout has no secrets and no revision.
	s.must(`mkdir checkout; cp old/*.toml checkout; redfleet pull checkout
mv checkout moved; . moved/env; redfleet spec show | grep 300mb; grep 'zone = "c"' moved/hosts.toml
redfleet deploy old --revert-changes --yes; rm -r moved shop; mv old shop
. shop/env; redfleet spec show >shown; ! grep 300mb shown`)
}

func (s *site) lostDirectory() {
	before := machinetest.Units(s.ctx, s.t, s.hosts, machinetest.RedisUnit(), machinetest.SentinelUnit())
	password := s.password()
	s.must("rm -r shop")
	s.initFleet(s.hosts, ownConsul)
	s.refused("redfleet uninstall shop --yes", admin.ExitFailed, "redfleet pull shop")
	s.must(fmt.Sprintf("rm -r shop; redfleet pull shop admin@%s; . shop/env; redfleet verify", s.hosts[1].Address))
	s.deploy("")
	s.checkIdle(s.hosts)
	if s.password() != password {
		s.t.Error("the rebuilt directory shows another password")
	}
	machinetest.SameRuns(s.t, before, machinetest.Units(s.ctx, s.t, s.hosts, machinetest.RedisUnit(), machinetest.SentinelUnit()))
}

// TestDeployOutages cuts the power, and then loses the first host and the one that replaced it.
func TestDeployOutages(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	s.initFleet(s.hosts[:3], ownConsul)
	s.deploy("")
	s.runCase("slow-network", func() {
		s.bootWithoutNetwork(s.hosts[:3])
		s.eventually(". shop/env; redfleet verify")
		for _, n := range s.hosts[:3] { // as 0.3.0 wrote it
			s.on(n, fmt.Sprintf(`sed -i 's/\[$/["%s",/' /etc/consul.d/redfleet-servers.json; sync`, n.Address))
		}
		s.bootWithoutNetwork(s.hosts[:3])
		if plan := fmt.Sprint(s.deploy("--dry-run").Hosts); !strings.Contains(plan, "not connected to a leader") {
			t.Errorf("a dry run does not notice that Consul is split: %s", plan)
		}
		s.deploy("")
	})
	s.runCase("copies-without-consul", func() {
		s.must(`. shop/env; redfleet spec show | sed 's/^on_crash = .*/on_crash = "restart"/' >changed.toml
redfleet apply changed.toml --yes --wait`)
		for _, n := range s.hosts[:3] {
			s.on(n, "systemctl stop consul")
		}
		s.must(fmt.Sprintf("redfleet pull other admin@%s; cmp other/fleet.toml shop/fleet.toml", s.hosts[1].Address))
		s.must("grep fleet.key other/.gitignore")
		// The unseen change of the spec can be found only after Consul has been started.
		s.refused("redfleet deploy shop", admin.ExitFailed, "on_crash", "--revert-changes")
		s.deploy("--revert-changes")
	})
	dead, spare := s.hosts[0], s.hosts[3]
	s.runCase("first-host-dead", func() {
		errtest.Must(t, dead.PowerOff(s.ctx))
		s.eventually(". shop/env; redfleet status | grep degraded")
	})
	s.runCase("replaced-host-returns", func() {
		s.must("rm -r shop/consul shop/tokens; redfleet pull shop") // as in a colleague's checkout
		s.dropHost(dead)
		s.addHost(spare, "roles = [\"node\", \"consul-server\"]\nreplaces = \"n1\"")
		s.must(`sed -i 's/"n1"/"n4"/' shop/fleet.toml`)
		s.eventually("redfleet deploy shop --accept-new-host-keys --dry-run")
		s.deploy("--yes")
		s.on(spare, "redfleet status")
		errtest.Must(t, dead.Boot(s.ctx))
		waittest.For(t, time.Minute, "the old host stops itself", func() bool {
			return machinetest.Try(s.ctx, dead, "sh", "-ec", "journalctl -b -u redfleet-retired | grep 'no longer part'; ! pgrep 'redis|redfleet|^consul'") == nil
		})
		s.on(dead, "systemctl start consul; ! journalctl -b -u 'redfleet-redis@*' | grep 'MASTER <-> REPLICA'")
		waittest.For(t, time.Minute, "its Consul is refused", func() bool {
			return strings.Contains(machinetest.BootJournal(s.ctx, t, dead, "consul"), "could decrypt")
		})
		s.must(". shop/env; redfleet verify; ! consul members -token-file shop/tokens/management.token | grep n1")
	})

	errtest.Must(t, spare.PowerOff(s.ctx))
	s.dropHost(spare)
	s.eventually("redfleet uninstall shop n4 2>&1 | grep 'seems to be dead'")
	s.must("mkdir elsewhere; mv shop/tokens/*-n4.token elsewhere; redfleet uninstall shop n4 --yes")
	s.must(". shop/env; for token in elsewhere/*; do if consul acl token read -self -token-file $token; then exit 1; fi; done")
	s.must(". shop/env; consul members -token-file shop/tokens/management.token >left; ls shop/*/ >>left; ! grep n4 left")
}

// bootWithoutNetwork cuts the power of the hosts, and starts them well before their network.
func (s *site) bootWithoutNetwork(hosts []*machine.Node) {
	s.Each(s.t, hosts, func(n *machine.Node) error { return n.PowerOff(s.ctx) })
	for _, n := range hosts {
		errtest.Must(s.t, n.Cut(s.ctx))
	}
	s.Each(s.t, hosts, func(n *machine.Node) error { return n.Boot(s.ctx) })
	time.Sleep(35 * time.Second) // Consul tries each address for 10 s
	for _, n := range hosts {
		errtest.Must(s.t, n.Heal(s.ctx))
	}
}

// TestDeploySecures works behind a jump host, turns on secure, and then rotates the secrets.
func TestDeploySecures(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	s.initFleet(s.hosts, ownConsul)
	// The group has TLS, but the proxies and the web UI do not require it.
	s.must(`sed -i 's/^secure = true/# &/; /^optional_client_certs/d; 1i plaintext_groups = ["main"]' shop/hosts.toml`)
	s.runCase("jump-host", func() {
		defer s.filter(s.laptop, "output", fmt.Sprintf("ip daddr %s tcp dport 22 accept; oif != lo tcp flags == syn drop", s.hosts[0].Address))()
		s.must(fmt.Sprintf(`printf 'Host * !jump\n  ProxyCommand ssh -o StrictHostKeyChecking=accept-new -W %%%%h:%%%%p jump\nHost jump\n  HostName %s\n  User admin\n' >.ssh/config`,
			s.hosts[0].Address))
		s.deploy("")
		before := s.master()
		if s.must(". shop/env; redfleet failover main --yes; ! ls /tmp | grep redfleet-ssh"); s.master() == before {
			t.Error("the master has not moved")
		}
	})
	s.must("rm .ssh/config")
	s.runCase("secure", s.secure)

	before, old := machinetest.Units(s.ctx, t, s.hosts, machinetest.RedisUnit()), s.secrets()
	s.must("cp -a shop stolen")
	if notes := fmt.Sprint(s.deploy("--rotate-secrets --yes").Notes); strings.Contains(notes, "failed") {
		t.Error(notes)
	}
	s.checkNoSecret("the directory or the password", []byte(strings.Join(s.secrets(), "\n")), old)
	machinetest.SameRuns(t, before, machinetest.Units(s.ctx, t, s.hosts, machinetest.RedisUnit()))
	s.refused("redfleet deploy stolen", admin.ExitFailed, "redfleet pull stolen")
	s.must(". shop/env; for token in stolen/tokens/*; do if consul acl token read -self -token-file $token; then exit 1; fi; done")
	s.must(". stolen/env; ! consul operator raft list-peers -token-file shop/tokens/management.token")
}

// secure checks that a client and the web UI reveal their secrets before the option is set, and not afterwards.
func (s *site) secure() {
	password, token := s.password(), strings.TrimSpace(s.must("cat shop/tokens/operator.token"))
	proxy := s.hosts[1]
	s.must(". shop/env; redfleet tls issue main app --wait; redfleet tls ca >ca.pem")
	openWebUI := func(url string) {
		s.must(fmt.Sprintf(`. shop/env; redfleet status; curl -fsS --cacert ca.pem -H "X-Consul-Token: %s" %sv1/status`, token, url))
	}
	before := s.deploy("")
	if notes := fmt.Sprint(before.Notes); !strings.Contains(notes, "tokens over HTTP") || !strings.Contains(notes, "accept plaintext") {
		s.t.Errorf("the notes should say what accepts plaintext: %s", notes)
	}
	url, stop := before.WebUI[0], s.capture()
	errtest.Must(s.t, s.Connect(s.t, proxy, proxyPort, password).Set(s.ctx, "key", "value", 0).Err())
	openWebUI(url)
	if packets := string(stop()); !strings.Contains(packets, token) || !strings.Contains(packets, password) {
		s.t.Fatal("the capture does not show the secrets of a plaintext session")
	}

	s.must("sed -i 's/^# secure = true/secure = true/; /^plaintext_groups/d' shop/hosts.toml")
	s.refused("redfleet deploy shop", admin.ExitPending, "will refuse clients without TLS")
	result := s.deploy("--yes")
	if s.Connect(s.t, proxy, proxyPort, password).Ping(s.ctx).Err() == nil || strings.Contains(fmt.Sprint(result.Notes), "plaintext") {
		s.t.Errorf("the proxy accepts plaintext, or the notes say so: %q", result.Notes)
	}
	stop = s.capture()
	s.must(fmt.Sprintf(`cd main-app; printf 'AUTH %%s\r\nGET key\r\nQUIT\r\n' %s | openssl s_client -quiet -cert cert.pem -key key.pem -CAfile ca.pem -verify_return_error %s:%d | grep value`,
		password, proxy.Address, proxyPort))
	openWebUI(result.WebUI[0])
	s.checkNoSecret("the capture", stop(), []string{password, token})
}

//go:build e2e

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const proxyPort = 7379

// site is a set of empty hosts and a laptop that can log in to them as admin. Its SSH key is only in an agent.
type site struct {
	*machinetest.Fleet
	t      *testing.T
	ctx    context.Context //nolint:containedctx // lives as long as the test
	hosts  []*machine.Node
	laptop *machine.Node
}

// newSite boots the machines. Unless o has Consul's configuration, the hosts have nothing of Consul.
func newSite(t *testing.T, hosts int, o machinetest.Options) *site {
	t.Helper()
	ctx := machinetest.Context(t, 20*time.Minute)
	o.Nodes, o.Engines, o.NoConsul = hosts+1, machine.NoEngines, o.NoConsul || o.Create == nil
	f := machinetest.New(ctx, t, o)
	s := &site{Fleet: f, t: t, ctx: ctx, hosts: f.Nodes[:hosts], laptop: f.Nodes[hosts]}
	path := machinetest.Package(ctx, t)
	deb, err := os.ReadFile(path)
	errtest.Must(t, err)
	errtest.Must(t, s.laptop.PutFile(ctx, "/root/dist/"+filepath.Base(path), deb, 0o644))
	key := s.must(`dpkg-deb --fsys-tarfile dist/*.deb | tar -xC / ./usr/bin/redfleet
mkdir -p -m 700 .ssh
ssh-keygen -q -t ed25519 -N '' -f .ssh/in-agent
systemd-run --quiet --unit=test-ssh-agent ssh-agent -D -a "$SSH_AUTH_SOCK"
until ssh-add -q .ssh/in-agent 2>/dev/null; do sleep 0.05; done
rm .ssh/in-agent
cat .ssh/in-agent.pub`)
	f.Each(t, f.Nodes, func(n *machine.Node) error {
		script := `useradd -m -s /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
install -d -o admin -m 700 ~admin/.ssh
echo "$0" >~admin/.ssh/authorized_keys`
		if o.NoConsul && n != s.laptop {
			script += "\nuserdel consul; rm -r /usr/bin/consul /etc/consul.d /var/lib/consul /etc/systemd/system/consul.service"
		}
		return machinetest.Try(ctx, n, "sh", "-ec", script, strings.TrimSpace(key))
	})
	return s
}

// try runs commands in the laptop's home directory.
func (s *site) try(script string) machine.Result {
	s.t.Helper()
	errtest.Must(s.t, s.laptop.PutFile(s.ctx, "/run/typed", []byte("cd\n"+script), 0o600))
	r, err := s.laptop.Run(s.ctx, "env", "HOME=/root", "SSH_AUTH_SOCK=/run/ssh-agent.socket", "bash", "-e", "/run/typed")
	errtest.Must(s.t, err)
	if os.Getenv("REDFLEET_SHOW") != "" && strings.HasPrefix(script, "redfleet") {
		s.t.Logf("$ %s\n%s%s", script, r.Stderr, r.Stdout)
	}
	return r
}

func (s *site) must(script string) string {
	s.t.Helper()
	r := s.try(script)
	if r.Code != 0 {
		s.t.Fatalf("exit status %d of: %s\n%s%s", r.Code, script, r.Stderr, r.Stdout)
	}
	return r.Stdout
}

// refused checks that a command exits with code and prints each of the texts.
func (s *site) refused(script string, code int, texts ...string) {
	s.t.Helper()
	r := s.try(script)
	for _, text := range texts {
		if r.Code != code || !strings.Contains(r.Stderr, text) {
			s.t.Fatalf("%s: want exit status %d and %q, got %d:\n%s%s", script, code, text, r.Code, r.Stderr, r.Stdout)
		}
	}
}

func (s *site) on(n *machine.Node, script string) string {
	s.t.Helper()
	return machinetest.Shell(s.ctx, s.t, n, script)
}

func nodesFlag(nodes []*machine.Node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, fmt.Sprintf("%s=%s", n.Name, n.Address))
	}
	return "--nodes " + strings.Join(all, ",")
}

// initFleet runs init for a fleet named shop.
func (s *site) initFleet(nodes []*machine.Node, flags string) {
	s.t.Helper()
	s.must("redfleet init --fleet shop " + nodesFlag(nodes) + " --package 'dist/redfleet_*.deb' --ssh-user admin " + flags)
}

const ownConsul = "--consul-binary /usr/bin/consul"

func (s *site) deploy(flags string) (result deploy.Result) {
	s.t.Helper()
	errtest.Must(s.t, json.Unmarshal([]byte(s.must("redfleet deploy shop --accept-new-host-keys -o json "+flags)), &result))
	if !result.Verified && !result.DryRun {
		s.t.Fatalf("deploy succeeded without a verified fleet: %+v", result)
	}
	return result
}

// addHost appends a host to hosts.toml.
func (s *site) addHost(n *machine.Node, settings string) {
	s.t.Helper()
	s.must(fmt.Sprintf("cat >>shop/hosts.toml <<'END'\n\n[[host]]\nname = %q\naddress = \"%s\"\n%s\nEND", n.Name, n.Address, settings))
}

// dropHost deletes a host from hosts.toml.
func (s *site) dropHost(n *machine.Node) {
	s.t.Helper()
	s.must(fmt.Sprintf(`sed -i -z 's/\[\[host\]\]\nname = "%s"\n\([a-z][^\n]*\n\)*//' shop/hosts.toml`, n.Name))
}

func (s *site) password() string {
	s.t.Helper()
	return s.userPassword("main", "")
}

// userPassword returns the password of a named user or, if user is empty, of the group.
func (s *site) userPassword(group, user string) string {
	s.t.Helper()
	if user != "" {
		group += " --user " + user
	}
	return strings.TrimSpace(s.must(". shop/env; redfleet credentials show " + group))
}

// proxyClient returns a client of group main that has TLS and the group's password, and no certificate.
func (s *site) proxyClient(proxy *machine.Node) *goredis.Client {
	s.t.Helper()
	return s.ConnectTLS(s.t, proxy, proxyPort, s.password(), s.must(". shop/env; redfleet tls ca"))
}

// snapshot describes what deploy could change on the hosts: packages, processes of services, and files.
func (s *site) snapshot(hosts []*machine.Node) (all string) {
	s.t.Helper()
	for _, n := range hosts {
		all += n.Name + "\n" + s.on(n, `stat -c '%n %y' /var/lib/dpkg/status
systemctl show --property=Id,InvocationID consul.service 'redfleet-[acprs]*.service' | sort | paste -s
find /etc/redfleet /etc/consul.d /etc/systemd/system /usr/local/bin /var/cache/redfleet-deploy /run/redfleet-deploy.* \
  -type f -printf '%p %T@\n' 2>/dev/null | sort`) + "\n"
	}
	return all
}

func (s *site) unchanged(before string, hosts []*machine.Node) {
	s.t.Helper()
	if after := s.snapshot(hosts); after != before {
		s.t.Errorf("the hosts were changed; before:\n%s\nafter:\n%s", before, after)
	}
}

// checkIdle checks that another run reports no change and makes none. It returns how long that run took.
func (s *site) checkIdle(hosts []*machine.Node) time.Duration {
	s.t.Helper()
	before, began := s.snapshot(hosts), time.Now()
	again := s.deploy("")
	took := time.Since(began)
	if again.Changed {
		s.t.Errorf("a repeated run reports changes: %+v", again)
	}
	s.unchanged(before, hosts)
	return took
}

// repack replaces the laptop's package by one with another version, after running edit in its files.
func (s *site) repack(version, edit string) {
	s.t.Helper()
	s.must(`[ -d unpacked ] || dpkg-deb --raw-extract dist/*.deb unpacked
rm -rf edited dist/*.deb; cp -a unpacked edited
sed -i 's/^Version: .*/Version: ` + version + `/' edited/DEBIAN/control
(cd edited; ` + edit + `)
dpkg-deb -Znone --build edited dist`)
}

//go:build e2e

package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDeployTakesOver deploys onto a fleet that was joined manually, on an existing Consul with ACLs.
func TestDeployTakesOver(t *testing.T) {
	const management = "5e0c3a0e-51a4-4d0b-9f57-0c1f6f6d7a11"
	s := newSite(t, 4, machinetest.Options{Create: func(_ string, o *machine.CreateOptions) {
		o.Files = map[string]string{"/etc/consul.d/20-acl.json": machinetest.DenyingACLs(management)}
	}})
	access := " --consul 127.0.0.1:8500 --token-file management.token"
	s.must("(umask 077; echo " + management + " >management.token)")
	printed := s.must("redfleet init --fleet shop " + nodesFlag(s.hosts) + access)
	s.Install(s.ctx, t, s.hosts...)
	for _, n := range s.hosts {
		for _, file := range []string{"fleet.key", "tokens/agent-" + n.Name + ".token", "tokens/coordinator.token"} {
			errtest.Must(t, n.PutFile(s.ctx, "/root/"+strings.TrimPrefix(file, "tokens/"), []byte(s.must("cat shop/"+file)), 0o600))
		}
	}
	s.Each(t, s.hosts, func(n *machine.Node) error {
		for line := range strings.Lines(printed) {
			if strings.HasPrefix(line, "  redfleet join") && strings.Contains(line, "--node "+n.Name) {
				return machinetest.Try(s.ctx, n, "sh", "-c", "cd /root; "+line)
			}
		}
		return fmt.Errorf("init printed no join for %s:\n%s", n.Name, printed)
	})
	s.must("redfleet apply shop/fleet.toml --key shop/fleet.key --wait" + access)
	runs := func() map[string]machinetest.Instance {
		return machinetest.Units(s.ctx, t, s.hosts, machinetest.RedisUnit(), "consul.service")
	}
	consulFiles := func() string {
		return s.on(s.hosts[0], "find /etc/consul.d /etc/systemd/system/consul* -printf '%p %T@\n'")
	}
	before, files := runs(), consulFiles()

	s.must("redfleet init --fleet shop --dir other " + nodesFlag(s.hosts) + " --package 'dist/*.deb' --ssh-user admin")
	s.refused("redfleet deploy other --accept-new-host-keys", admin.ExitFailed, "n1: /etc/redfleet/fleet.key does not match other/fleet.key")
	s.must("cp shop/fleet.key other/")
	s.refused("redfleet deploy other", admin.ExitFailed, "n1: the host has a Consul that deploy did not set up")

	s.must(`sed -i 's/^# user = /user = /' shop/hosts.toml`)
	result := s.deploy("")
	if len(result.Groups[0].Proxies) != 3 || !strings.Contains(fmt.Sprint(result.Notes), "n1, n2, n3, n4: /root/fleet.key") {
		t.Errorf("deploy should add three proxies, and point out the copies of the key: %+v", result)
	}
	s.on(s.hosts[3], "rm /root/*.key /root/*.token")
	s.checkNoSecret("/etc/redfleet on n4", []byte(s.on(s.hosts[3], "cat /etc/redfleet/*")), strings.Fields(s.must("grep ^AGE-SECRET shop/fleet.key")))
	machinetest.SameRuns(t, before, runs())
	s.checkIdle(s.hosts)
	s.must("redfleet uninstall shop --yes --delete-data")
	if after := consulFiles(); after != files || machinetest.Systemctl(s.ctx, s.hosts[0], "is-active", "consul") != "active" {
		t.Errorf("the existing Consul was changed or stopped; its files were:\n%s\nand are:\n%s", files, after)
	}
}

// TestDeployFromPackages installs the engine from files on hosts without any apt source, and Consul from a local
// source that stands in for HashiCorp's. It also covers a cluster, and a host with only a proxy.
func TestDeployFromPackages(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	s.must(`mkdir -p consul/DEBIAN consul/usr/bin source engine/partial
cp /usr/bin/consul consul/usr/bin/
printf 'Package: consul\nVersion: 1.20.1-1\nArchitecture: %s\nMaintainer: tests\nDescription: Consul\n' "$(dpkg --print-architecture)" >consul/DEBIAN/control
dpkg-deb -Znone --build consul source/consul.deb
(cat consul/DEBIAN/control; echo "Filename: ./consul.deb"; echo "Size: $(stat -c %s source/consul.deb)"
  echo "SHA256: $(sha256sum source/consul.deb | cut -d ' ' -f 1)") >source/Packages
apt-get -q update
apt-get -qq --print-uris --no-install-recommends install redis-server | while read -r uri name _; do
  uri=${uri#\'file:}; uri=${uri%\'}; cp "$(printf '%b' "${uri//%/\\x}")" "engine/$name"
done`)
	for _, n := range s.hosts {
		s.must(fmt.Sprintf(`tar -c source | ssh -o StrictHostKeyChecking=accept-new admin@%s sudo tar -xC /srv`, n.Address))
		s.on(n, "rm /etc/apt/sources.list; echo 'deb [trusted=yes] file:/srv/source ./' >/etc/apt/sources.list.d/hashicorp.list")
	}
	s.initFleet(s.hosts[:3], "--package 'engine/*.deb' --topology cluster")
	s.addHost(s.hosts[3], `roles = ["proxy"]`)
	if proxies := s.deploy("").Groups[0].Proxies; len(proxies) != 4 {
		t.Errorf("the cluster has the proxies %v, want four", proxies)
	}
	errtest.Must(t, s.proxyClient(s.hosts[3]).Set(s.ctx, "key", "value", 0).Err())
	if !machinetest.Masked(s.ctx, s.hosts[0], "redis-server.service") {
		t.Error("the distribution's redis-server is not masked")
	}
	s.on(s.hosts[3], "! test -e /etc/redfleet/fleet.key")
	s.checkIdle(s.hosts)
}

//go:build e2e

package deploy

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestDeployNewAddress refuses a clone, and changes the address of the running master's host.
func TestDeployNewAddress(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	hosts, clone := s.hosts[:3], s.hosts[3]
	s.initFleet(hosts, ownConsul)
	s.deploy("")
	s.writeKey(hosts[0])
	s.runCase("running-clone", func() {
		settings := s.on(hosts[2], "tar -cPh /etc/redfleet /etc/consul.d /var/lib/consul/node-id | base64")
		errtest.Must(t, clone.PutFile(s.ctx, "/root/settings", []byte(settings), 0o600))
		s.on(clone, "base64 -d /root/settings | tar -xP")
		before := s.snapshot(s.hosts)
		s.editAddress(hosts[2], clone.Address)
		s.refused("redfleet deploy shop --accept-new-host-keys --yes", admin.ExitFailed,
			fmt.Sprintf("n3: it is still serving at %s:", hosts[2].Address), "clone")
		s.unchanged(before, s.hosts)
		s.editAddress(hosts[2], hosts[2].Address)
	})
	s.runCase("new-address", func() {
		moved := s.master()
		s.on(moved, fmt.Sprintf(`cd /etc/redfleet
sed -i '1i bind = ["%s", "127.0.0.1"]' agent.toml proxy.toml
sed -i '1i http = "%[1]s:6481"' proxy.toml`, moved.Address))
		s.move(moved, "198.51.100.101")
		s.deploy("")
		s.checkKey(moved)
		s.checkIdle(hosts)
	})
}

// TestDeployAllAddresses boots all hosts of a synchronous group at new addresses, so that Consul has no leader.
func TestDeployAllAddresses(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	hosts := s.hosts
	s.initFleet(hosts, ownConsul)
	s.deploy("")
	s.writeKey(hosts[0])
	s.runCase("all-new-addresses", func() {
		s.Each(t, hosts, func(n *machine.Node) error { return n.PowerOff(s.ctx) })
		for i, n := range hosts {
			s.move(n, fmt.Sprint("198.51.100.", 111+i))
		}
		s.Each(t, hosts, func(n *machine.Node) error { return n.Boot(s.ctx) })
		s.eventually("redfleet deploy shop --accept-new-host-keys --dry-run")
		s.deploy("")
		s.checkKey(hosts[0])
	})
	s.runCase("late-self-check", func() { s.lateSelfCheck(without(hosts, s.master())[0], hosts) })
}

// TestDeployAddressWithExistingConsul moves a replica whose old connection its master still has. The operator
// updates Consul.
func TestDeployAddressWithExistingConsul(t *testing.T) {
	const management = "5e0c3a0e-51a4-4d0b-9f57-0c1f6f6d7a11"
	s := newSite(t, 4, machinetest.Options{Create: func(_ string, o *machine.CreateOptions) {
		o.Files = map[string]string{"/etc/consul.d/20-acl.json": machinetest.DenyingACLs(management)}
	}})
	s.must("(umask 077; echo " + management + " >management.token)")
	s.initFleet(s.hosts[1:], "--consul 127.0.0.1:8500 --token-file management.token")
	s.deploy("")
	moved, old := s.hosts[3], s.hosts[3].Address
	s.writeKey(moved)
	s.move(moved, "198.51.100.101")
	s.on(moved, fmt.Sprintf("sed -i s/%s/%s/ /etc/consul.d/*.json; systemctl restart consul", old, moved.Address))
	errtest.Value(moved.WaitConsulLeader(s.ctx))
	s.deploy("")
	s.checkKey(moved)
}

// lateSelfCheck boots a retired host that cannot reach Consul's API until its Redis has started.
func (s *site) lateSelfCheck(retired *machine.Node, hosts []*machine.Node) {
	s.on(retired, "systemctl disable consul") // as if the gossip key had changed
	errtest.Must(s.t, retired.PowerOff(s.ctx))
	others := without(hosts, retired)
	s.eventually(fmt.Sprintf(`. shop/env; consul kv put -http-addr https://%s:8501 \
  -token-file shop/tokens/management.token redfleet-retired/%s address=none`, others[0].Address, retired.Name))
	rule := fmt.Sprintf("ip saddr %s tcp dport 8501 drop", retired.Address)
	defer s.filter(others[0], "input", rule)()
	open := s.filter(others[1], "input", rule)
	errtest.Must(s.t, retired.Boot(s.ctx))
	await := func(script string) {
		waittest.NoError(s.t, 2*time.Minute, func() error { return machinetest.Try(s.ctx, retired, "sh", "-ec", script) })
	}
	await("systemctl is-active " + machinetest.RedisUnit())
	open()
	await("journalctl -b -u redfleet-retired | grep 'no longer part'; ! pgrep 'redis|redfleet'")
}

// move gives a host another address, also in hosts.toml.
func (s *site) move(n *machine.Node, address string) {
	errtest.Must(s.t, n.SetAddress(s.ctx, netip.MustParseAddr(address)))
	s.editAddress(n, n.Address)
}

func (s *site) editAddress(n *machine.Node, address netip.Addr) {
	s.must(fmt.Sprintf(`sed -i '/^name = "%s"/,/^address/ s/^address.*/address = "%s"/' shop/hosts.toml`,
		n.Name, address))
}

func (s *site) writeKey(proxy *machine.Node) {
	errtest.Must(s.t, s.proxyClient(proxy).Set(s.ctx, "key", "value", 0).Err())
}

func (s *site) checkKey(proxy *machine.Node) {
	s.t.Helper()
	if value, err := s.proxyClient(proxy).Get(s.ctx, "key").Result(); value != "value" {
		s.t.Errorf("the proxy at %s returns %q, %v", proxy.Address, value, err)
	}
}

//go:build e2e

package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDeployProduction deploys the synchronous job queue of the manual, and then upgrades it, drills it and loses a disk.
func TestDeployProduction(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{NoConsul: true, Create: func(_ string, o *machine.CreateOptions) { o.NetAdmin = true }})
	hosts := s.hosts[:3]
	s.runCase("production", func() {
		s.initFleet(hosts, ownConsul+" --secure")
		errtest.Must(t, s.laptop.PutFile(s.ctx, "/root/shop/fleet.toml", []byte(productionSpec(t)), 0o600))
		s.deploy("")
		s.must(". shop/env; redfleet credentials show jobs --user worker >worker.password; redfleet tls issue jobs worker --wait")
		s.queueJob(hosts[0], 1)
		s.must(". shop/env; consul snapshot save -token-file shop/tokens/management.token shop.snap")
	})
	s.runCase("synchronous-upgrade", func() {
		s.repack("99.0-1", "true")
		s.deploy("")
		s.queueJob(hosts[1], 2)
	})
	s.runCase("synchronous-drill", func() {
		s.must(". shop/env; redfleet drill isolate jobs --for 10s --yes --via 'ssh admin@{address} sudo'; redfleet verify --wait")
	})
	s.runCase("power-and-disk-lost", func() {
		dead := s.master()
		survivors := without(hosts, dead)
		errtest.Must(t, survivors[0].PowerOff(s.ctx))
		s.eventually(". shop/env; redfleet status | grep -E 'in-sync set: n., n.$'")
		s.queueJob(dead, 3) // only one survivor has it
		s.Each(t, without(hosts, survivors[0]), func(n *machine.Node) error { return n.PowerOff(s.ctx) })
		s.Each(t, survivors, func(n *machine.Node) error { return n.Boot(s.ctx) })
		s.eventually(". shop/env; redfleet status | grep 'known to have every confirmed write'")

		s.must(fmt.Sprintf(`sed -i 's/"%s"/"%s"/' shop/hosts.toml`, dead.Address, s.hosts[3].Address))
		s.eventually("! redfleet deploy shop --accept-new-host-keys --dry-run 2>&1 | grep 'try again'")
		s.deploy("")
		s.queueJob(s.hosts[3], 4)
	})
}

// productionSpec returns the manual's complete spec, with less memory and without its backup store.
func productionSpec(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/getting-started/production.md")
	errtest.Must(t, err)
	_, spec, _ := strings.Cut(string(page), "```toml\n")
	spec, _, _ = strings.Cut(spec, "[group.backup]")
	return strings.Replace(spec, "12gb", "1gb", 1)
}

// queueJob adds a job through a proxy as the application's user, and checks the length of the queue.
func (s *site) queueJob(proxy *machine.Node, length int) {
	s.t.Helper()
	replies := s.must(fmt.Sprintf(`cd jobs-worker
printf 'AUTH worker %%s\r\nRPUSH {jobs}:wait job\r\nQUIT\r\n' "$(cat ../worker.password)" |
  openssl s_client -quiet -cert cert.pem -key key.pem -CAfile ca.pem -verify_return_error %s:%d`, proxy.Address, proxyPort))
	if want := fmt.Sprintf("+OK\r\n:%d\r\n+OK\r\n", length); replies != want {
		s.t.Fatalf("the proxy on %s replied %q, want %q", proxy.Name, replies, want)
	}
}

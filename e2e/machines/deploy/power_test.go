//go:build e2e

package deploy

import (
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
)

// TestPowerCutAfterDeploy cuts the power while the kernel may still be caching the files of Consul's first start.
func TestPowerCutAfterDeploy(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{NoConsul: true, Create: func(_ string, o *machine.CreateOptions) {
		o.BlockDisks = map[string]int64{"/var/lib/private/consul": 256 << 20}
	}})
	s.initFleet(s.hosts, ownConsul)
	s.deploy("")
	s.Each(t, s.hosts, func(n *machine.Node) error { return n.CutPower(s.ctx) })
	s.Each(t, s.hosts, func(n *machine.Node) error { return n.Boot(s.ctx) })
	s.eventually(". shop/env; redfleet verify")
}

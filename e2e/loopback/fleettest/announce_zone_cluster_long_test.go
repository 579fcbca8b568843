//go:build long

package fleettest

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestUnstorableZoneLong checks that a cluster does not announce a zone that nodes.conf cannot hold, and withdraws it if
// an earlier release has announced it.
func TestUnstorableZoneLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(3, func(g *fleet.GroupSpec) {
		*g = g.WithEngine(fleet.EngineSpec{Name: "valkey", Version: "9.1"})
		g.AnnounceZone = true
		slowDetection(g)
	})})
	start := func(i int, zone string) *Daemon {
		return f.StartAgent(i, func(o *agent.Options) { o.Config.Zone = zone })
	}
	waitForFile := func(i int, name, text string, has bool) {
		t.Helper()
		waittest.For(t, waittest.Limit, text+" to appear in or leave "+name, func() bool {
			return strings.Contains(ReadFile(t, filepath.Join(instanceDir(f, i, fleet.KindRedis), name)), text) == has
		})
	}
	f.StartCoordinator(1, nil)
	var last *Daemon
	for i, zone := range []string{"eu:1/é", "rack,2", "rack 3"} {
		f.PutEngine(i+1, "valkey-9.1.0")
		last = start(i+1, zone)
	}
	f.WaitFor(servingTimeout, "verified", assess.Verified)
	waitForFile(2, nodesconf.File, "eu:1/é", true)
	if nodes := ReadFile(t, filepath.Join(instanceDir(f, 2, fleet.KindRedis), nodesconf.File)); strings.Contains(nodes, "rack") {
		t.Errorf("an unstorable zone was announced:\n%s", nodes)
	}

	last.Stop()
	cli(t, f, 3, redisPort, `CONFIG SET availability-zone "rack 3"`, "CONFIG REWRITE")
	waitForFile(1, nodesconf.File, "rack 3", true)
	start(3, "rack 3")
	for i := 1; i <= 3; i++ {
		waitForFile(i, nodesconf.File, "rack", false)
	}
	waitForFile(3, "redis.conf", "rack 3", false)
	f.WaitFor(servingTimeout, "verified, without drift", assess.Verified)
}

//go:build long

package fleettest

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestClusterZonesLong kills a master of a cluster in three zones whose spec does not set instances, and checks that each
// zone gets one master again.
//
//suite:ci
func TestClusterZonesLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(6, func(g *fleet.GroupSpec) { g.Instances = 0 })})
	f.StartCoordinator(1, nil)
	for i, zone := range strings.Split("abcabc", "") {
		f.StartAgent(i+1, func(o *agent.Options) { o.Config.Zone = zone })
	}
	f.WaitServing(servingTimeout)
	kept := fillCluster(t, f, 1000)

	killClusterInstance(t, f, f.Cluster().Shards[2].Master)
	waitDone(t, f, "a switchover", func(op fleet.Operation) bool { return op.ByCode() == fleet.CodeSpreadMasters && !op.Refused })
	f.WaitFor(failoverTimeout, "able to lose any zone", func(a fleet.Assessment) bool {
		return assess.Verified(a) && len(a.Indispensable) == 0 && len(operation.Open(f.state(t))) == 0
	})
	var zones []string
	for _, s := range f.Cluster().Shards {
		zones = append(zones, s.Master.Zone)
	}
	if slices.Sort(zones); strings.Join(zones, "") != "abc" {
		t.Errorf("the masters are in zones %v", zones)
	}
	kept()
}

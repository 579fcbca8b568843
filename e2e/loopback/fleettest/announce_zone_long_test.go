//go:build long

package fleettest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestAnnounceZoneLong turns announce_zone on and off in a Valkey group, and changes a node's zone, without a restart.
//
//suite:ci
func TestAnnounceZoneLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	announce := func(on bool) {
		f.Apply(fleet.SpecRecord{Spec: f.Spec(3, func(g *fleet.GroupSpec) {
			*g = g.WithEngine(fleet.EngineSpec{Name: "valkey", Version: "9.1"})
			g.AnnounceZone, g.OnDrift = on, fleet.OnDriftRevert
		})})
	}
	start := func(i int, zone string) *Daemon {
		return f.StartAgent(i, func(o *agent.Options) { o.Config.Zone = zone })
	}
	announces := func(zones ...string) {
		t.Helper()
		for i, zone := range zones {
			waittest.For(t, waittest.Limit, fmt.Sprintf("n%d announces %q", i+1, zone), func() bool {
				return strings.Contains(cli(t, f, i+1, redisPort, "INFO server"), "availability_zone:"+zone+"\r")
			})
			if hello := cli(t, f, i+1, redisPort, "HELLO 2"); zone != "" && !strings.Contains(hello, zone) {
				t.Errorf("HELLO on n%d lacks %q: %s", i+1, zone, hello)
			}
		}
		f.WaitFor(servingTimeout, "verified, without drift", assess.Verified)
	}
	announce(false)
	f.StartCoordinator(1, nil)
	var last *Daemon
	for i, zone := range []string{"zone-a", "rack 7 é", "bad\r\nrole:master"} {
		f.PutEngine(i+1, "valkey-9.1.0")
		last = start(i+1, zone)
	}
	f.WaitServing(servingTimeout)
	before := invocations(t, f, 3)
	announces("", "", "")

	announce(true)
	announces("zone-a", "rack 7 é", "")
	last.Stop()
	start(3, "zone-c")
	cli(t, f, 1, redisPort, "CONFIG SET availability-zone manual")
	announces("zone-a", "rack 7 é", "zone-c")

	cli(t, f, 1, redisPort, "CONFIG REWRITE")
	announce(false)
	announces("", "", "")
	waittest.For(t, waittest.Limit, "redis.conf lacks the zone", func() bool {
		return !strings.Contains(ReadFile(t, filepath.Join(instanceDir(f, 1, fleet.KindRedis), "redis.conf")), "zone-a")
	})
	if n := countRestarted(before, invocations(t, f, 3)); n != 0 {
		t.Errorf("%d processes were restarted", n)
	}
	if strings.Contains(f.Log.String(), "reverted "+fleet.ZoneDirective) {
		t.Error("the zone was reverted as drift")
	}
}

// TestAnnounceZoneAcrossEnginesLong checks that Redis starts again on a node whose Valkey has saved its zone.
func TestAnnounceZoneAcrossEnginesLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	spec := func(e fleet.EngineSpec) fleet.Spec {
		return f.Spec(3, func(g *fleet.GroupSpec) { g.AnnounceZone = true; *g = g.WithEngine(e) })
	}
	f.Apply(fleet.SpecRecord{Spec: spec(fleet.EngineSpec{Name: "redis"})})
	f.StartCoordinator(1, nil)
	for i := 1; i <= 3; i++ {
		f.PutEngine(i, "valkey-9.1.0")
		f.StartAgent(i, func(o *agent.Options) { o.Config.Zone = "zone-a" })
	}
	f.WaitServing(servingTimeout)
	id := applySpec(t, f, spec(fleet.EngineSpec{Name: "valkey", Version: "9.1"}), newRollout(time.Hour, rolloutTimeout))
	waittest.For(t, rolloutTimeout, "the canary soaks", func() bool { return f.state(t).Operations[id].Canary.Node != "" })
	canary := nodeNumber(t, f.state(t).Operations[id].Canary.Node)
	if hello := cli(t, f, canary, redisPort, "HELLO 2"); !strings.Contains(hello, "zone-a") {
		t.Errorf("the canary announces no zone: %s", hello)
	}
	cli(t, f, canary, redisPort, "CONFIG REWRITE")
	id = applySpec(t, f, spec(fleet.EngineSpec{Name: "redis"}), newRollout(time.Second, rolloutTimeout))
	waitDone(t, f, "the rollback", func(op fleet.Operation) bool { return op.ID == id && !op.Refused })
	f.WaitServing(servingTimeout)
	if info := cli(t, f, canary, redisPort, "INFO server"); strings.Contains(info, "valkey_version") {
		t.Errorf("the canary still runs Valkey: %s", info)
	}
}

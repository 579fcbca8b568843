//go:build long

package zones

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	zoneCount   = 3
	returnAfter = 15 * time.Second
	returnLimit = 20 * time.Second
	// steady is how long the group runs undisturbed before, between and after the faults.
	steady = 10 * time.Second
)

// rig is group main. Node, proxy and zone share a number from 1 to zoneCount, and zone 1 is preferred.
type rig struct {
	*fleettest.Rig
	t *testing.T
}

func zoneName(zone int) string { return fmt.Sprintf("eu-1%c", 'a'+zone-1) }

func newRig(t *testing.T, durability fleet.Durability) rig {
	r := rig{fleettest.NewRig(t), t}
	r.StartCoordinator(1, nil)
	for zone := 1; zone <= zoneCount; zone++ {
		r.startNode(zone)
		r.Spawn("proxy", fmt.Sprint("p", zone), fmt.Sprintf(`name = "p%d"
			address = %q
			zone = %q
			prefer_local_reads = true
			state_dir = %q
			consul.address = %q`, zone, r.proxyHost(zone), zoneName(zone), t.TempDir(), r.Consul))
	}
	r.WaitProxies("p1", "p2", "p3")
	r.Run("apply", "--yes", "--wait", r.WriteSpec(`[[group]]
		name = "main"
		nodes = ["n1", "n2", "n3"]
		prefer = "n1"
		durability = %q
		sentinel.down_after = "5s"
		[group.preferred_master]
		zone = %q
		return_after = %q`, durability, zoneName(1), returnAfter))
	return r
}

func (r rig) proxyHost(zone int) string { return r.Host(10 + zone) }

func (r rig) startNode(zone int) {
	r.Agents[zone] = r.StartAgent(zone, func(o *agent.Options) { o.Config.Zone = zoneName(zone) })
}

// connect returns a client that never retries.
func (r rig) connect(host string, port int) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", host, port), Password: r.Password(),
		MaxRetries: -1, ReadTimeout: time.Minute})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// awaitReplication waits until INFO replication of one of the servers contains text, and returns the time.
func (r rig) awaitReplication(text string, limit time.Duration, servers ...*goredis.Client) time.Time {
	r.t.Helper()
	waittest.For(r.t, limit, fmt.Sprint(text, " on one of ", servers), func() bool {
		for _, s := range servers {
			if strings.Contains(s.Info(r.t.Context(), "replication").Val(), text) {
				return true
			}
		}
		return false
	})
	return time.Now()
}

// period is a span of time.
type period struct{ from, to time.Time }

func (p period) overlaps(w writetest.Write) bool {
	return w.At.After(p.from) && w.At.Add(-w.Waited).Before(p.to)
}

// crash kills everything on a node, and returns when its server died.
func (r rig) crash(zone int) period {
	_ = r.Agents[zone].Stop()
	from := time.Now()
	r.PowerOff(zone)
	return period{from, time.Now()}
}

// TestZonesLong is described in the package comment.
func TestZonesLong(t *testing.T) {
	for _, durability := range []fleet.Durability{"fast", "synchronous"} {
		t.Run(string(durability), func(t *testing.T) {
			t.Parallel()
			testZones(t, durability)
		})
	}
}

func testZones(t *testing.T, durability fleet.Durability) {
	const inSync, isMaster = "master_link_status:up", "role:master"
	r := newRig(t, durability)
	reads := startReaders(r)
	servers, writePort := reads.servers, r.connect(r.proxyHost(1), 7379)
	writer := writetest.Start(t, writetest.Unique(), 5*time.Millisecond, writetest.Set(writePort))
	time.Sleep(steady)

	reads.beginOutage(1)
	crash := r.crash(1)
	failedOver := r.awaitReplication(isMaster, 2*time.Minute, servers[2], servers[3])
	r.startNode(1)
	r.awaitReplication(inSync, time.Minute, servers[1])
	reads.endPeriod()
	r.checkAway()
	returned := r.awaitReplication(isMaster, returnAfter+2*returnLimit, servers[1])
	r.Run("verify", "--wait")
	time.Sleep(steady)

	reads.beginOutage(2)
	r.crash(2)
	time.Sleep(steady / 2)
	r.startNode(2)
	r.awaitReplication(inSync, time.Minute, servers[2])
	reads.endPeriod()
	r.Run("verify", "--wait")
	time.Sleep(steady)

	local, failedReads := reads.finish()
	written := writer.Stop()
	failed := written.Failed.Where(func(w writetest.Write) bool {
		return !crash.overlaps(w) || !strings.HasPrefix(w.Err.Error(), "INDOUBT")
	})
	promised := written.Acknowledged.Where(func(w writetest.Write) bool {
		return durability == "synchronous" || !crash.overlaps(w)
	})
	lost, err := promised.Missing(context.Background(), writePort)
	errtest.Must(t, err)
	late := returned.Sub(failedOver) - returnAfter

	t.Logf("%d writes were acknowledged, and %d in doubt at the crash",
		len(written.Acknowledged), len(written.Failed)-len(failed))
	fmt.Printf("zones local_reads=%.2f%% return_s=%.1f errors=%d lost=%d durability=%s\n",
		100*local, late.Seconds(), len(failed)+len(failedReads), len(lost), durability)
	if local < 0.99 {
		t.Error("fewer than 99 % of the reads were local")
	}
	if late > returnLimit || returned.Sub(crash.from) < returnAfter {
		t.Errorf("the master returned %v after its wait, want at most %v", late, returnLimit)
	}
	if len(promised) == 0 || len(failed)+len(failedReads)+len(lost) > 0 {
		t.Errorf("failed writes: %.500s\nfailed reads: %.500s\nlost writes: %.500s",
			fmt.Sprint(failed), fmt.Sprint(failedReads), fmt.Sprint(lost))
	}
}

// checkAway checks that status shows the preferred zone's server, and that the master will return.
func (r rig) checkAway() {
	var status fleettest.Result
	for end := time.Now().Add(returnAfter); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		if status = r.Try("status"); status.Contains(zoneName(1)+" link up") && status.Contains("it returns to n1") {
			return
		}
	}
	r.t.Errorf("status does not announce the return: %s", status)
}

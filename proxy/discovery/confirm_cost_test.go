package discovery

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

// TestClusterViewIsReusedUntilItChanges checks that a confirmation normally costs no CLUSTER NODES.
//
//suite:engines
func TestClusterViewIsReusedUntilItChanges(t *testing.T) {
	t.Parallel()
	server := proxytest.Start(t, "cluster-enabled yes", fmt.Sprint("cluster-port ", redistest.FreePort(t, proxytest.Host)))
	w := New(Options{Dialer: new(net.Dialer), Timeout: waittest.Limit}, fleet.Route{})
	po := poller{w: w, key: pollerKey{kind: queryRole, addr: server.Addr, cluster: true}, password: proxytest.Password}
	defer po.disconnect()
	poll := func(wantReads int) {
		t.Helper()
		began := time.Now()
		if r := po.query(t.Context()); r.witness.SentAt.Before(began) {
			t.Errorf("the view is from %s: %s", r.witness.SentAt, r.Error)
		}
		if stats := fmt.Sprint(server.Do("INFO", "commandstats")); !strings.Contains(stats, fmt.Sprintf("cluster|nodes:calls=%d,", wantReads)) {
			t.Errorf("want %d calls of CLUSTER NODES:\n%s", wantReads, stats)
		}
		po.cache.expiresAt = began.Add(time.Hour)
	}
	poll(1)
	poll(1)
	server.Do("CLUSTER", "BUMPEPOCH")
	poll(2)
	po.cache.expiresAt = time.Now()
	poll(3)
}

// TestConfirmers checks that all servers of a cluster are polled only after a majority has failed to renew a lease.
func TestConfirmers(t *testing.T) {
	t.Parallel()
	start := time.Now()
	master, other, failed := fleet.Addr{Port: 1}, fleet.Addr{Port: 2}, fleet.Addr{Port: 3}
	w := &Watcher{route: relay.Route{Shards: []relay.Shard{{Master: master}, {Master: other}, {}}}}
	w.slotMap.members, w.confirmedAt = make([]fleet.Addr, 6), start
	w.leases = routing.Leases{Quorum: []fleet.Addr{master, other},
		Until: map[fleet.Addr]time.Time{master: start.Add(routing.Lease), failed: start}}
	for _, step := range []struct {
		after time.Duration
		want  int
	}{{fastInterval, 0}, {activeInterval, 2}, {activeInterval + fastInterval, 0}, {2 * activeInterval, 6}} {
		if got := len(w.confirmers(start.Add(step.after))); got != step.want {
			t.Errorf("after %s, %d servers are polled, want %d", step.after, got, step.want)
		}
	}
}

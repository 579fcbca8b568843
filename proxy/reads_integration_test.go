//go:build integration || long

package proxy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	sites "github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestReadPortDropsSilentReplica freezes a master, and reads on connections that were open before. Its cases share one
// wait of fleet.MaxReplicaSilence.
func TestReadPortDropsSilentReplica(t *testing.T) {
	t.Parallel()
	master := proxytest.Start(t)
	master.Do("SET", "k", "old")
	replica, standby := proxytest.Start(t).Follow(t, master), proxytest.Start(t).Follow(t, master)
	standby.Do("ACL", "SETUSER", sites.Mark{Epoch: 1, State: fleet.SiteStandby}.User("main"))
	unreachable, witness := proxytest.Sentinel(t, master), proxytest.Sentinel(t, master)
	reader := func(server proxytest.Server, serveStale bool, sentinels ...proxytest.Server) *proxytest.Client {
		s, topology := newSite(t), fleet.Sentinel
		if len(sentinels) == 0 {
			topology = fleet.Replication
		}
		s.publish(proxytest.RouteOf(topology, []proxytest.Server{master, server}, sentinels))
		config := s.config("p1")
		config.Wait, config.ServeStaleReads = fleet.Duration(3*time.Second), serveStale
		s.run(config, nil)
		c := s.reader(config)
		awaitReadsFrom(t, c, "missing", server, "the replica")
		return c
	}
	exempt := map[string]*proxytest.Client{
		"at a standby site":            reader(standby, false, unreachable),
		"in a replication group":       reader(replica, false),
		"with serve_stale_reads":       reader(replica, true, unreachable),
		"a majority misses the master": reader(replica, false, witness),
	}
	cutOff := reader(replica, false, unreachable)
	served := cutOff.Do("GET k")

	lastContact := time.Now()
	master.Do("PUBLISH", "contact", "")
	t.Cleanup(unreachable.Freeze())
	t.Cleanup(master.Freeze())
	waittest.For(t, fleet.MaxReplicaSilence+waittest.Limit, "the read port refuses", func() bool {
		return strings.HasPrefix(cutOff.Do("GET k"), "-MASTERDOWN")
	})
	if after := time.Since(lastContact); after < fleet.MaxReplicaSilence {
		t.Errorf("the replica was dropped after only %s", after)
	}
	for name, c := range exempt {
		if got := c.Do("GET k"); got != served {
			t.Errorf("%s: the reply is %s, want %s", name, got, served)
		}
	}
}

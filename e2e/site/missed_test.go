//go:build long

package site

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestSiteMissedLong: a node of the standby misses the promotion, and home's master misses the whole way there and back.
func TestSiteMissedLong(t *testing.T) {
	t.Parallel()
	p := newPair(t, 3, withSentinels, nil)
	home, away := p.home, p.away
	away.apply()
	old := home.master()
	home.kill(old)
	away.kill(3)
	p.until("a failover at home", func() bool { return home.master() > 0 })
	l := p.load(home, away)
	p.more(l, 100)
	p.inStep(home, away, 1, 2)
	// A replica that Sentinel has not led to the new master yet would be two histories behind, and need a full sync.
	p.inStep(home, home, slices.DeleteFunc(home.all(), func(n int) bool { return n == old })...)
	p.fullSyncs(home)
	p.fullSyncs(away)

	away.switches("promote")
	away.start(3)
	away.is(fleet.SiteActive)
	home.is(fleet.SiteFenced)
	home.switches("demote", "--discard", "main") // one does not tell what it holds
	p.more(l, 100)
	home.switches("promote")
	master := home.master()
	home.start(old)
	home.is(fleet.SiteActive)
	p.more(l, 100)
	writes := l.stop()
	p.inStep(home, home, home.all()...)
	if now := home.master(); now != master {
		t.Errorf("the master has moved from n%d to n%d", master, now)
	}
	p.step("nodes-miss-the-switches", len(home.lacks(old, writes)), 0, 2, "")
}

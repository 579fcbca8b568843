//go:build long

package site

import (
	"strings"
	"testing"
)

// TestCompareBothSitesLong compares under writes. A standby has no master, and the active site has a further replica.
func TestCompareBothSitesLong(t *testing.T) {
	t.Parallel()
	p := newPair(t, 3, withSentinels+withTLS+withUser, nil)
	p.away.apply()
	p.load(p.home, p.away).WaitMore(t, 100)
	p.awaitSync(p.home, p.away, p.away.all()...)
	for _, l := range []*location{p.home, p.away} {
		if out := l.Run("compare", "main"); strings.Count(out, "no differences") != 2 {
			t.Errorf("want two equal replicas:\n%s", out)
		}
	}
}

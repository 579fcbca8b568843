package shardfailover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestMastersAreSpreadOverZones checks the switchover and the warning after shard 3 has failed over from n3 to n6. The
// other shards are on n1 and n4, and on n2 and n5. Each letter is a node's zone, and a dot is a node without one.
func TestMastersAreSpreadOverZones(t *testing.T) {
	const back, chain, advice = "new [3] >n3", "new [2] >n5", "run redfleet failover main --shard 3 --to n3"
	unchanged := func(*fixture) {}
	chose := func(ago time.Duration) func(*fixture) {
		return func(f *fixture) { f.was("ann", false, ago, Move{Shard: 3, ID: f.member(3, 1).ID}) }
	}
	for name, c := range map[string]struct {
		zones         string
		edit          func(*fixture)
		want, warning string
	}{
		"three zones":                 {"abcbca", unchanged, back, advice},
		"instances = 1":               {"abcbca", func(f *fixture) { f.Spec.Spec.Groups[0].Instances = 1 }, back, advice},
		"instances = 2":               {"abcbca", func(f *fixture) { f.Spec.Spec.Groups[0].Instances = 2 }, back, advice},
		"no zones":                    {"......", unchanged, "", ""},
		"one zone":                    {"aaaaaa", unchanged, "", ""},
		"two zones":                   {"abbbaa", unchanged, "", ""},
		"two zones, one without any":  {"aabbba", unchanged, "new [1] >n4", ""},
		"some nodes without a zone":   {"a....a", unchanged, "new [1] >n4", "--shard 1 --to n4"},
		"a shard within one zone":     {"abcaca", unchanged, back, ""},
		"the old master is drained":   {"abcbca", func(f *fixture) { f.drain("n3") }, chain, "--shard 2 --to n5"},
		"its whole zone is drained":   {"abcbca", func(f *fixture) { f.drain("n3"); f.drain("n5") }, "", "nodes are undrained"},
		"an operator's recent choice": {"abcbca", chose(time.Second), "", advice},
		"an operator's older choice":  {"abcbca", chose(time.Minute), chain, advice},
		"the choice must be undone":   {"abcbca", func(f *fixture) { chose(time.Minute)(f); f.drain("n5") }, back, advice},
		"spread again":                {"abcbca", func(f *fixture) { f.move(3, 0) }, "", ""},
	} {
		f := &fixture{State: at.HealthyCluster(6, 3, 1)}
		f.Operations = map[string]fleet.Operation{}
		for i, zone := range c.zones {
			at.Edit(f.State, fmt.Sprint("n", i+1), func(r *fleet.ReportRecord) { r.Report.Zone = strings.Trim(string(zone), ".") })
		}
		f.move(3, 1)
		c.edit(f)
		a := assess.Group(f.State, at.Group)
		if got := strings.Join(a.Warnings, "\n"); (got == "") != (c.warning == "") || !strings.HasSuffix(got, c.warning) || !assess.Verified(a) {
			t.Errorf("%s: warning %q, want %q; %s", name, got, c.warning, a.Reason)
		}
		if got := f.own(); got != c.want {
			t.Errorf("%s: switchover %q, want %q", name, got, c.want)
		}
	}
}

package shardfailover

import (
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// TestSeparation checks when separating two masters on n2 is due and possible.
func TestSeparation(t *testing.T) {
	stood := func(to *town) { to.says(1, 0).Stood = true }
	noReturn := func(to *town) {
		to.upgrade()
		for _, seat := range at.Layout(to.State).Members() {
			at.At(to.State, seat).Redis.Version = map[bool]string{true: "7.0.15", false: "8.0.2"}[seat.Node == "n2"]
		}
	}
	for name, c := range map[string]struct {
		edit          func(*town)
		joining       []string
		due, possible bool
	}{
		"two of three masters":            {func(*town) {}, nil, true, true},
		"two of four":                     {func(*town) {}, []string{"n4"}, true, true},
		"two of five":                     {func(*town) {}, []string{"n4", "n5"}, false, false},
		"no replica can take over":        {func(to *town) { to.drain("n1") }, nil, false, false},
		"an operator has just moved one":  {func(to *town) { to.was("ann", false, 0) }, nil, false, false},
		"no election yet":                 {stood, nil, false, false},
		"no election yet, a shard joins":  {stood, []string{"n4"}, true, false},
		"the master has open slots":       {func(to *town) { to.says(1, 1).Open = fleet.SlotsOf(7) }, nil, true, false},
		"an upgrade forbids a switchover": {noReturn, nil, false, false},
	} {
		to := newTown(1)
		to.move(1, 1)
		c.edit(to)
		var joining []health.Shard
		for i, node := range c.joining {
			joining = append(joining, health.Shard{Shard: fleet.Shard{Number: 4 + i}, Master: &health.Instance{Node: node}})
		}
		r, due, possible := Look(to.State, at.Group).Separation(joining)
		if due != c.due || possible != c.possible || due && (r.To != "n1" || r.Cluster.Shards[0] != 1) {
			t.Errorf("%s: due %t, possible %t, shards %v to %q", name, due, possible, r.Cluster.Shards, r.To)
		}
	}
}

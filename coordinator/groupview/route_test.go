package groupview

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestARouteIsFiledAndKept checks that a route is deleted only with its group, because proxies drop
// a group that has no route.
func TestARouteIsFiledAndKept(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change  func(o *office)
		touched []string
		there   bool
	}{
		"a machine is lost": {func(o *office) { o.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false }) }, nil, true},
		"a sentinel leaves": {func(o *office) {
			goal := o.state.Goals["m1n2"]
			goal.Epoch, goal.Instances = goal.Epoch+1, slices.Clone(goal.Instances[:1])
			goal.Instances[0].Sentinels = goal.Instances[0].Sentinels[1:]
			o.state.Goals["m1n2"], o.state.Control = goal, &fleet.Control{Format: 1, FleetID: assesstest.FleetID, Committed: goal.Epoch}
		}, []string{".routes/main1"}, true},
		"no goal counts":     {func(o *office) { o.state.Control = nil }, nil, true},
		"deleted externally": {func(o *office) { o.put(consul.Delete(o.Keys.Route("main1"))) }, []string{".routes/main1"}, true},
		"stray keys are added": {func(o *office) {
			o.put(consul.Set(o.Keys.Route("x"), nil), consul.Set(o.Keys.Route("x/main1"), nil))
		}, []string{".routes/x", ".routes/x/main1"}, true},
		"its record cannot be read": {func(o *office) {
			delete(o.state.Groups, "main1")
			o.state.Problems = map[string]string{o.Keys.Group("main1"): "garbage"}
		}, nil, true},
		"it is recreated": {func(o *office) { delete(o.state.Groups, "main1") }, []string{".routes/main1"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inOffice(t, func(o *office) {
				o.work()
				c.change(o)
				touched := slices.DeleteFunc(o.work(), func(key string) bool { return !strings.HasPrefix(key, ".routes/") })
				if diff := cmp.Diff(c.touched, touched, cmpopts.EquateEmpty()); diff != "" {
					t.Error(diff)
				}
				found := o.list(o.Keys.Route("main1"))
				if (len(found) == 1) != c.there {
					t.Fatalf("%d routes", len(found))
				}
				for _, e := range found {
					if r, err := records.Decode[fleet.Route](e.Key, e.Value); err != nil || e.Session != "" || len(r.Servers) != 3 {
						t.Errorf("held by %q: %+v, %v", e.Session, r, err)
					}
				}
			})
		})
	}
}

// TestRouteReportsKeyEvents checks the flag by which proxies recognize the patterns that receive keyspace events.
func TestRouteReportsKeyEvents(t *testing.T) {
	t.Parallel()
	for classes, want := range map[string]bool{"Ex": true, "KA": true, "x": false, `""`: false} {
		inOffice(t, func(o *office) {
			o.state.Spec.Spec.Groups[0].Config = fleet.Directives{"notify-keyspace-events": {classes}}
			o.work()
			e := o.list(o.Keys.Route("main1"))[0]
			if r, err := records.Decode[fleet.Route](e.Key, e.Value); err != nil || r.KeyEvents != want {
				t.Errorf("with %s: %+v, %v", classes, r, err)
			}
		})
	}
}

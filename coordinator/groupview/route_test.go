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
		change  func(f *fixture)
		touched []string
		there   bool
	}{
		"a machine is lost": {func(f *fixture) { f.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false }) }, nil, true},
		"a sentinel leaves": {func(f *fixture) {
			goal := f.state.Goals["m1n2"]
			goal.Epoch, goal.Instances = goal.Epoch+1, slices.Clone(goal.Instances[:1])
			goal.Instances[0].Sentinels = goal.Instances[0].Sentinels[1:]
			f.state.Goals["m1n2"], f.state.Control = goal, &fleet.Control{Format: 1, FleetID: assesstest.FleetID, Committed: goal.Epoch}
		}, []string{".routes/main1"}, true},
		"no goal counts":     {func(f *fixture) { f.state.Control = nil }, nil, true},
		"deleted externally": {func(f *fixture) { f.put(consul.Delete(f.Keys.Route("main1"))) }, []string{".routes/main1"}, true},
		"stray keys are added": {func(f *fixture) {
			f.put(consul.Set(f.Keys.Route("x"), nil), consul.Set(f.Keys.Route("x/main1"), nil))
		}, []string{".routes/x", ".routes/x/main1"}, true},
		"its record cannot be read": {func(f *fixture) {
			delete(f.state.Groups, "main1")
			f.state.Problems = map[string]string{f.Keys.Group("main1"): "garbage"}
		}, nil, true},
		"it is recreated": {func(f *fixture) { delete(f.state.Groups, "main1") }, []string{".routes/main1"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withPublisher(t, func(f *fixture) {
				f.work()
				c.change(f)
				touched := slices.DeleteFunc(f.work(), func(key string) bool { return !strings.HasPrefix(key, ".routes/") })
				if diff := cmp.Diff(c.touched, touched, cmpopts.EquateEmpty()); diff != "" {
					t.Error(diff)
				}
				found := f.list(f.Keys.Route("main1"))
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
		withPublisher(t, func(f *fixture) {
			f.state.Spec.Spec.Groups[0].Config = fleet.Directives{"notify-keyspace-events": {classes}}
			f.work()
			e := f.list(f.Keys.Route("main1"))[0]
			if r, err := records.Decode[fleet.Route](e.Key, e.Value); err != nil || r.KeyEvents != want {
				t.Errorf("with %s: %+v, %v", classes, r, err)
			}
		})
	}
}

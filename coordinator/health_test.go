package coordinator

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLostNodeIsOneHeadline(t *testing.T) {
	t.Parallel()
	healthy := func(fleet.State) {}
	lost := func(node string) func(fleet.State) {
		return func(state fleet.State) { at.Silence(state, node); at.Kill(state, node) }
	}
	stopped := func(state fleet.State) { at.Redis(state, "n3").State, at.Redis(state, "n3").Redis = fleet.Held, nil }
	for name, c := range map[string]struct {
		passes []func(fleet.State)
		want   []string
	}{
		"a replica's node": {[]func(fleet.State){healthy, lost("n3"), lost("n3"), healthy}, []string{
			"main@n3 node n3 is offline [node-offline]", "main@n3 node n3 is back online [node-online]",
			"main@ group main: state is serving, was degraded [group-health]"}},
		"the master's node": {[]func(fleet.State){healthy, lost("n1")}, []string{
			"main@n1 node n1 is offline [node-offline]", "main@ group main: state is down, was serving [group-health]"}},
		"only a server": {[]func(fleet.State){healthy, stopped}, []string{
			"main@ group main: state is degraded, was serving [group-health]"}},
		"lost with the last leader": {[]func(fleet.State){lost("n3"), lost("n3")}, []string{
			"main@n3 node n3 is offline [node-offline]"}},
	} {
		h := newHealthTracker()
		var got []string
		for _, edit := range c.passes {
			state := at.Healthy(fleet.Sentinel, 3)
			edit(state)
			for _, e := range h.update(state, assess.Fleet(state), state.Now) {
				got = append(got, e.Group+"@"+e.Node+" "+e.What+" ["+string(e.Code)+"]")
			}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

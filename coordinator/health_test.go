package coordinator

import (
	"testing"
	"time"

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

// TestNewLeaderDatesWhatItFinds covers the loss of the previous leader's node, while another node was already offline.
func TestNewLeaderDatesWhatItFinds(t *testing.T) {
	t.Parallel()
	now := at.Now().Add(20 * time.Second)
	failed := at.Now().Add(time.Second)
	history := map[string]fleet.Event{
		"1": {At: at.Now().Add(-time.Hour), Node: "n3", Group: at.Group, Code: fleet.CodeNodeOffline},
		"2": {Group: at.Group, Marks: []fleet.TraceEvent{{At: failed, Word: fleet.MarkLinkLost, Of: "n2", To: "n1"}}},
	}
	h, state := newHealthTracker(), at.Healthy(fleet.Sentinel, 3)
	h.recall(history, now)
	state.Silent = nil
	if events := h.update(state, assess.Fleet(state), now); len(events) > 0 {
		t.Errorf("before Consul's checks were read: %+v", events)
	}
	state = at.Healthy(fleet.Sentinel, 3)
	for _, node := range []string{"n1", "n3"} {
		at.Silence(state, node)
		at.Kill(state, node)
	}
	events := h.update(state, assess.Fleet(state), now)
	h.backdate(events, state, func() map[string]fleet.Event { return history })
	var got []string
	for _, e := range events {
		got = append(got, e.What+" "+now.Sub(e.At).String()+" ago")
	}
	if diff := cmp.Diff([]string{"node n1 is offline 19s ago", "group main: state is down, was serving 19s ago"}, got); diff != "" {
		t.Error(diff)
	}
}

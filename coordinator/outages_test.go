package coordinator

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestOutages(t *testing.T) {
	t.Parallel()
	type pass = func(fleet.State)
	healthy := func(fleet.State) {}
	lost := func(node string) pass {
		return func(state fleet.State) { at.Silence(state, node); at.Kill(state, node) }
	}
	replaced := func(state fleet.State) { lost("n1")(state); at.Promote(state, "n2", "n1") }
	stopped := func(state fleet.State) { at.Redis(state, "n3").State, at.Redis(state, "n3").Redis = fleet.Held, nil }
	switching := func(edit pass) pass {
		return func(state fleet.State) {
			edit(state)
			state.Operations["1"] = fleet.Operation{ID: "1", Kind: fleet.OperationFailover, Groups: []string{at.Group},
				Phase: fleet.OperationRunning, At: state.Now}
		}
	}
	full := func(state fleet.State) {
		at.Redis(state, "n1").Redis.Full = &fleet.FullMemory{Limit: 1 << 20, Policy: "noeviction"}
	}
	both := func(a, b pass) pass { return func(state fleet.State) { a(state); b(state) } }
	starting := func(state fleet.State) {
		stopped(state)
		at.EditGroup(state, func(g *fleet.Group) { g.Phase = fleet.PhaseStarting })
	}
	for name, c := range map[string]struct {
		passes []pass // nil starts a new term
		want   []string
	}{
		"a lost master": {[]pass{healthy, lost("n1"), replaced, healthy}, []string{
			"down: group main: state is down, was serving", "degraded: group main: state is degraded, was down",
			"over: group main: state is serving, was degraded"}},
		"a lost replica": {[]pass{healthy, lost("n3"), lost("n3")}, []string{"degraded: node n3 is offline"}},
		"full memory": {[]pass{healthy, full, full, healthy}, []string{
			"refusing: group main: state is degraded, was serving", "over: group main: state is serving, was degraded"}},
		"full memory during another outage": {[]pass{healthy, lost("n3"), both(lost("n3"), full), lost("n3")}, []string{
			"degraded: node n3 is offline", "refusing: group main: writes are refused", "degraded: group main: state is degraded"}},
		"a start":      {[]pass{starting, starting, healthy}, nil},
		"a switchover": {[]pass{healthy, switching(stopped), healthy}, nil},
		"a fault that outlasts a switchover": {[]pass{healthy, switching(stopped), stopped, stopped}, []string{
			"degraded: group main: state is degraded"}},
		"a node lost during a switchover": {[]pass{healthy, switching(lost("n3"))}, []string{"degraded: node n3 is offline"}},
		"a new leader":                    {[]pass{healthy, lost("n3"), nil, lost("n3")}, []string{"degraded: node n3 is offline"}},
		"a recovery without a leader": {[]pass{healthy, lost("n3"), nil, healthy, nil, healthy}, []string{
			"degraded: node n3 is offline", "over: group main: state is serving"}},
	} {
		h, history := newHealthTracker(), map[string]fleet.Event{}
		var got []string
		for _, edit := range c.passes {
			if edit == nil {
				h = newHealthTracker()
				h.recall(history, at.Now())
				continue
			}
			state := at.Healthy(fleet.Sentinel, 3)
			state.Operations = map[string]fleet.Operation{}
			edit(state)
			for _, e := range h.update(state, assess.Fleet(state), state.Now) {
				if history[fmt.Sprintf("%03d", len(history))] = e; e.Outage != "" {
					got = append(got, string(e.Outage)+": "+e.What)
				}
			}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestClusterSettlesAfterASwitchover(t *testing.T) {
	t.Parallel()
	for ago, want := range map[time.Duration]fleet.OutageStage{time.Second: "", gossipTime: fleet.OutageDegraded} {
		h, state := newHealthTracker(), at.HealthyCluster(3, 3, 1)
		h.update(state, assess.Fleet(state), state.Now)
		at.At(state, at.ShardMember(state, 1, 1)).Redis.Link = "down"
		state.Operations = map[string]fleet.Operation{"1": {Kind: fleet.OperationShardFailover, Groups: []string{at.Group},
			Phase: fleet.OperationDone, Since: state.Now.Add(-ago)}}
		if events := h.update(state, assess.Fleet(state), state.Now); len(events) != 1 || events[0].Outage != want {
			t.Errorf("after %s: %+v, want the stage %q", ago, events, want)
		}
	}
}

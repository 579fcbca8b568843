package failover_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/fleet"
)

// withSlowDisk returns a synchronous group in which both replicas report that the disk of n1 is slow.
func withSlowDisk() fleet.State {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	assesstest.Synchronous(state, "n1", "n2", "n3")
	for node, goal := range state.Goals {
		for i := range goal.Instances {
			goal.Instances[i].Config = fleet.Directives{"appendfsync": {"always"}}
		}
		if node != "n1" {
			inSync(state, node).SlowDisk = &fleet.SlowDisk{Node: "n1", Fsync: fleet.Duration(2 * time.Second), Faster: []string{node}}
		}
	}
	return state
}

func inSync(state fleet.State, node string) *fleet.InSyncReport {
	return assesstest.Redis(state, node).Redis.InSync
}

func timeOut(state fleet.State, node string) {
	r := assesstest.Redis(state, node)
	r.Redis, r.State, r.Reason, r.Code = nil, fleet.Held, "no reply", fleet.CodeTimeout
}

func ranAgo(ago time.Duration, refused bool, result string) func(*fleet.State) {
	return func(state *fleet.State) {
		op := failover.New("0", "test", state.Now, assesstest.Group)
		op.Code, op.Node, op.Phase, op.Since = fleet.CodeSlowDisk, "n3", fleet.OperationDone, state.Now.Add(-ago)
		op.Refused, op.Result = refused, json.RawMessage(result)
		state.Operations = map[string]fleet.Operation{op.ID: op}
	}
}

func TestSwitchoverForSlowDisk(t *testing.T) {
	const none, toAny, paused = "none", "", `{"switched":{"group":"main"}}`
	for name, c := range map[string]struct {
		edit func(*fleet.State)
		to   string
	}{
		"both replicas are faster":     {func(*fleet.State) {}, toAny},
		"the master misses its polls":  {func(s *fleet.State) { timeOut(*s, "n1") }, toAny},
		"one replica is faster":        {func(s *fleet.State) { inSync(*s, "n2").SlowDisk = nil }, "n3"},
		"no replica is faster":         {func(s *fleet.State) { inSync(*s, "n2").SlowDisk, inSync(*s, "n3").SlowDisk = nil, nil }, none},
		"the reports are outdated":     {func(s *fleet.State) { inSync(*s, "n1").Term++ }, none},
		"n2 must not be promoted":      {func(s *fleet.State) { assesstest.Redis(*s, "n2").Redis.ReplicaPriority = 0 }, "n3"},
		"turned off":                   {func(s *fleet.State) { s.Spec.Spec.Groups[0].OnSlowDisk = fleet.OnSlowDiskStay }, none},
		"one ran within the hour":      {ranAgo(time.Hour-1, false, paused), none},
		"one ran an hour ago":          {ranAgo(time.Hour, false, paused), toAny},
		"one failed within the hour":   {ranAgo(time.Hour-1, true, paused), none},
		"one has just been refused":    {ranAgo(time.Minute, true, ""), none},
		"one was refused a while back": {ranAgo(5*time.Minute, true, ""), toAny},
		"the faster one is outside the set": {func(s *fleet.State) {
			found := inSync(*s, "n2").SlowDisk
			assesstest.Synchronous(*s, "n1", "n3")
			inSync(*s, "n2").SlowDisk = found
		}, none},
	} {
		t.Run(name, func(t *testing.T) {
			state := withSlowDisk()
			c.edit(&state)
			step, due := failover.Kind().Own(state, operation.Options{ID: func() string { return "1" }})
			if due != (c.to != none) {
				t.Fatalf("due is %t: %+v", due, step)
			}
			if !due {
				return
			}
			op := step.Operations[0]
			if op.Node != "n1" || op.To != c.to || op.Code != fleet.CodeSlowDisk || !strings.Contains(step.Events[0].Why, "about 2s") {
				t.Errorf("got %+v", step)
			}
		})
	}
}

func TestSlowDiskSwitchoverIsKeptAndShown(t *testing.T) {
	state := withSlowDisk()
	ranAgo(time.Minute, false, "")(&state)
	if pruned := operation.Prunable(state, 0); len(pruned) > 0 {
		t.Errorf("pruned %v, which limits the next switchover", pruned)
	}
	warnings := assess.Group(state, assesstest.Group).Warnings
	for _, want := range []string{"slow disk of n3", "on n1 takes about 2s, at least ten times as long as on n2 and n3"} {
		if !slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, want) }) {
			t.Errorf("%q lacks %q", warnings, want)
		}
	}
}

func TestOnlyASlowServerExcusesChecks(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(fleet.State)
		want bool
	}{
		"healthy":             {func(fleet.State) {}, false},
		"it misses its polls": {func(s fleet.State) { timeOut(s, "n1") }, true},
		"it misses probes":    {func(s fleet.State) { assesstest.Redis(s, "n2").Redis.Peers[0].Code = fleet.CodeUnreachable }, true},
		"it is dead":          {func(s fleet.State) { assesstest.Kill(s, "n1") }, false},
		"a replica is dead":   {func(s fleet.State) { assesstest.Kill(s, "n2"); timeOut(s, "n1") }, false},
		"a link is down":      {func(s fleet.State) { timeOut(s, "n1"); assesstest.Redis(s, "n2").Redis.Link = "down" }, false},
		"it does not sync": {func(s fleet.State) {
			timeOut(s, "n1")
			s.InstanceGoal("n1", assesstest.Group, fleet.KindRedis).Config = nil
		}, false},
	} {
		state := withSlowDisk()
		if c.edit(state); assess.IsSlowServer(state, assesstest.Group, "n1") != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

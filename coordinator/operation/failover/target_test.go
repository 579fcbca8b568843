package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

func readBy(state fleet.State, nodes ...string) {
	for _, node := range nodes {
		assesstest.Seen(assesstest.SentinelOn(state, node).Sentinel.Replicas, assesstest.Server("n3")).Priority = fleet.PreferredPriority
	}
}

// TestAFailoverToANode checks that the master moves once every reporting sentinel prefers the
// target.
func TestAFailoverToANode(t *testing.T) {
	const created, steering, waits = fleet.OperationPending, fleet.OperationSteering, "steering waiting up to 10 s for the sentinels to prefer n3"
	all := func(state fleet.State) { readBy(state, "n1", "n2", "n3") }
	for name, tc := range map[string]struct {
		phase        fleet.OperationPhase
		from, master string
		since        time.Duration
		busy         bool
		edit         func(fleet.State)
		want         string
	}{
		"it begins":               {phase: created, busy: true, want: "steering"},
		"from where it is":        {phase: created, from: "n1", want: "steering"},
		"the master is there":     {phase: created, master: "n3", want: `done the master is on n3; this operation did not move it {"switched":{"fleet":"shop","group":"main","master_before":"n3"`},
		"the master is elsewhere": {phase: steering, from: "n1", master: "n2", want: "done refused the master is on n2, not n3; this operation did not move it"},
		"there is none":           {phase: created, edit: func(state fleet.State) { assesstest.Redis(state, "n1").State = fleet.Held }, want: "done refused the group has no known master"},
		"one has not read it":     {phase: steering, from: "n1", since: 30*time.Second - 1, edit: func(state fleet.State) { readBy(state, "n1", "n3") }, want: waits},
		"and never does": {phase: steering, from: "n1", since: 30 * time.Second, edit: func(state fleet.State) { readBy(state, "n1", "n3") },
			want: "done refused after 30s, the sentinel on n2 still does not prefer n3; the master was not moved"},
		"or is offline": {phase: steering, from: "n1", edit: func(state fleet.State) {
			readBy(state, "n1", "n3")
			assesstest.SentinelOn(state, "n2").State = fleet.Held
		},
			want: "move begun"},
		"all have":               {phase: steering, from: "n1", since: time.Hour, edit: all, want: "move begun"},
		"others move":            {phase: steering, from: "n1", busy: true, edit: all, want: "steering waiting for the switchover of another group"},
		"others move for long":   {phase: steering, from: "n1", busy: true, since: time.Hour, edit: all, want: "done refused timed out waiting for another switchover"},
		"taken over before":      {phase: fleet.OperationRunning, from: "n1", want: "move"},
		"taken over after":       {phase: fleet.OperationRunning, from: "n1", master: "n3", want: "done the master is on n3; the coordinator leader changed during the switchover"},
		"taken over, led astray": {phase: fleet.OperationRunning, from: "n1", master: "n2", want: "done refused the master is on n2, not n3"},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			if tc.master != "" {
				f.Master = tc.master
				f.Report()
			}
			if tc.edit != nil {
				tc.edit(f.W)
			}
			op := operation.New("r0", "test", f.Now.Add(-tc.since), fleet.OperationFailover, []string{assesstest.Group})
			op.Node, op.To, op.Phase, op.Since = tc.from, "n3", tc.phase, op.At
			f.W.Operations["r0"] = op
			s, due := f.Next(operation.Options{Job: func(fleet.Operation) (*operation.Done, bool) { return nil, tc.busy }})
			if got := messages(s); !due || !strings.HasPrefix(got, tc.want) || tc.want == "steering" && (got != tc.want || s.Operations[0].Node != "n1") {
				t.Errorf("%v: %q, want %q", due, got, tc.want)
			}
		})
	}
	if got := failover.Kind().Describe(fleet.Operation{Node: "n1", To: "n3", Groups: []string{"main"}}); got != "switchover of main to n3" {
		t.Error(got)
	}
}

// TestRefusedTargets checks that a target is refused if it may lack writes or cannot be
// made the preferred replica.
func TestRefusedTargets(t *testing.T) {
	redis := func(state fleet.State, node string) *fleet.RedisReport { return assesstest.Redis(state, node).Redis }
	adopted := func(state fleet.State) { assesstest.Redis(state, "n3").Under = "redis-server.service" }
	goal := func(state fleet.State, edit func(*fleet.Goal)) {
		g := state.Goals["n3"]
		edit(&g)
		state.Goals["n3"] = g
	}
	for name, tc := range map[string]struct {
		edit    func(fleet.State)
		message string
	}{
		"all is well":          {func(fleet.State) {}, ""},
		"preferred already":    {func(state fleet.State) { redis(state, "n3").ReplicaPriority = 1 }, ""},
		"it has left":          {func(state fleet.State) { state.Goals["n3"].Instances[0].Assigned = fleet.Held }, "group main has no server on n3"},
		"of another group":     {func(state fleet.State) { state.Goals["n3"].Instances[0].Group = "other" }, "has no server on n3"},
		"a sentinel alone":     {func(state fleet.State) { goal(state, func(g *fleet.Goal) { g.Instances = g.Instances[1:] }) }, "has no server on n3"},
		"drained":              {func(state fleet.State) { goal(state, func(g *fleet.Goal) { g.Drained = &fleet.Drain{} }) }, "n3 is drained; run redfleet undrain n3"},
		"dead":                 {func(state fleet.State) { assesstest.Kill(state, "n3") }, "not in sync"},
		"its agent is gone":    {func(state fleet.State) { assesstest.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Alive = false }) }, "is not running, or its agent is not reporting"},
		"silent":               {func(state fleet.State) { assesstest.Silence(state, "n3") }, "is not reporting"},
		"never reported":       {func(state fleet.State) { delete(state.Reports, "n3") }, "is not reporting"},
		"no link":              {func(state fleet.State) { redis(state, "n3").Link = "down" }, "not in sync"},
		"follows another":      {func(state fleet.State) { redis(state, "n3").Master = assesstest.Server("n2") }, "not in sync"},
		"flushed":              {func(state fleet.State) { redis(state, "n3").LacksKeys = true }, "not in sync"},
		"catching up":          {func(state fleet.State) { redis(state, "n3").ReplicaPriority = 0 }, "not in sync"},
		"another is first":     {func(state fleet.State) { redis(state, "n2").ReplicaPriority = 1 }, "the replica on n2 has replica-priority 1"},
		"another is second":    {func(state fleet.State) { redis(state, "n2").ReplicaPriority = 2 }, ""},
		"adopted":              {adopted, "still runs under redis-server.service"},
		"adopted, and first":   {func(state fleet.State) { adopted(state); redis(state, "n3").ReplicaPriority = 10 }, ""},
		"adopted, and the one": {func(state fleet.State) { adopted(state); redis(state, "n2").ReplicaPriority = 0 }, ""},
		"drained, and away": {func(state fleet.State) {
			delete(state.Reports, "n3")
			goal(state, func(g *fleet.Goal) { g.Drained = &fleet.Drain{} })
		}, "is drained"},
		"no member, and no master": {func(state fleet.State) {
			state.Goals["n3"].Instances[0].Group, assesstest.Redis(state, "n1").State = "other", fleet.Held
		}, "has no server on n3"},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		tc.edit(state)
		if got := switchover.WhyNotTarget(state, assess.Group(state, assesstest.Group), "n3"); (got == "") != (tc.message == "") || !strings.Contains(got, tc.message) {
			t.Errorf("%s: %q, want %q", name, got, tc.message)
		}
	}
	state := assesstest.Healthy(fleet.Replication, 3)
	goal(state, func(g *fleet.Goal) { g.Drained = &fleet.Drain{} })
	if n1, n3 := switchover.WhyNotTarget(state, assess.Group(state, assesstest.Group), "n1"), switchover.WhyNotTarget(state, assess.Group(state, assesstest.Group), "n3"); n1 != "" || !strings.HasPrefix(n3, "group main has no sentinels") {
		t.Errorf("n1 %q, n3 %q", n1, n3)
	}
}

func TestInstancesAreInOrder(t *testing.T) {
	state, got := assesstest.Healthy(fleet.Sentinel, 9), ""
	delete(state.Reports, "n2")
	for _, in := range switchover.Instances(state, assesstest.Group, fleet.KindRedis) {
		got += in.Node + in.Fixed
	}
	if got != "n1n2n3n4n5n6n7n8n9" {
		t.Error(got)
	}
}

// TestAWindowThatHasClosed checks that a closed window cancels a pending targeted switchover, but
// not a running one.
func TestAWindowThatHasClosed(t *testing.T) {
	for want, moved := range map[string]*operation.Done{
		"done refused the window closed before the switchover could start; nothing was changed": nil,
		"done on n3": {Message: "on n3"},
	} {
		op := operation.New("r0", "test", assesstest.Now(), fleet.OperationFailover, []string{assesstest.Group})
		op.To, op.Part = "n3", "a rollout that is gone"
		s, _ := failover.Kind().Next(assesstest.Healthy(fleet.Sentinel, 3), op, operation.Options{Job: func(fleet.Operation) (*operation.Done, bool) { return moved, false }})
		if got := messages(s); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

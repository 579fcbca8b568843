package plan_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestEphemeralGroupStartsWithoutFiles(t *testing.T) {
	for _, c := range []struct {
		emptied, offline   string
		sentinels, servers bool
	}{
		{emptied: "n1"},
		{offline: "n1 n2 n3"},
		{emptied: "n1 n2", sentinels: true},
		{emptied: "n1", offline: "n2", sentinels: true},
		{emptied: "n1 n2 n3", sentinels: true, servers: true},
		{emptied: "n1 n2", offline: "n3", sentinels: true, servers: true},
	} {
		for _, ephemeral := range []bool{false, true} {
			state := served(t)
			for node := range strings.FieldsSeq(c.emptied) {
				for i := range state.Reports[node].Report.Instances {
					r := &state.Reports[node].Report.Instances[i]
					r.State, r.Redis, r.Sentinel, r.Dataset = fleet.Prepared, nil, nil, nil
				}
			}
			for node := range strings.FieldsSeq(c.offline) {
				gone(state, node)
			}
			for range 2 { // the second plan sees the first one's permissions
				state = carryOut(state, plan.Options{Ephemeral: ephemeral}.Next(state, counter()))
			}
			for kind, want := range map[fleet.Kind]bool{fleet.KindSentinel: c.sentinels, fleet.KindRedis: c.servers} {
				if got := state.InstanceGoal("n1", "main", kind).StartEmpty; (got != nil) != (want && ephemeral) {
					t.Errorf("%+v, ephemeral %t: StartEmpty of the %s is %v", c, ephemeral, kind, got)
				}
			}
		}
	}
}

// withoutFiles makes a server report that it is blocked with code and has no files.
func withoutFiles(r *fleet.InstanceReport, code fleet.Code) {
	r.State, r.Code, r.Redis, r.Dataset = fleet.Held, code, nil, nil
}

// allFilesLost returns a serving group that has had data. n2 awaits its files, and the others are empty replicas.
func allFilesLost(t *testing.T) fleet.State {
	t.Helper()
	state := served(t)
	at.EditGroup(state, func(g *fleet.Group) { g.Fresh, g.Written = true, true })
	withoutFiles(at.Redis(state, "n2"), fleet.CodeDataMissing)
	for _, node := range []string{"n1", "n3"} {
		r := at.Redis(state, node)
		r.Redis, r.Dataset = &fleet.RedisReport{Role: fleet.RoleReplica, Link: "down"}, nil
	}
	return state
}

// TestEmptyStartOfAGroup checks that a group starts without its files only if it provably loses nothing, or on request
// (promise no-empty-master).
func TestEmptyStartOfAGroup(t *testing.T) {
	t.Parallel()
	type steps = []func(fleet.State)
	var (
		unused    = func(s fleet.State) { at.EditGroup(s, func(g *fleet.Group) { g.Written = false }) }
		inherited = func(s fleet.State) { at.EditGroup(s, func(g *fleet.Group) { g.Fresh = false }) }
		requested = func(s fleet.State) { at.Redis(s, "n2").Code = fleet.CodeStartEmpty }
		n3Waits   = func(s fleet.State) { withoutFiles(at.Redis(s, "n3"), fleet.CodeDataMissing) }
		n3Blocked = func(s fleet.State) { withoutFiles(at.Redis(s, "n3"), "") }
	)
	onN2 := &fleet.EmptyStart{Master: at.Server("n2"), AllShards: true}
	for name, tc := range map[string]struct {
		steps steps
		want  *fleet.EmptyStart
	}{
		"clients have written to it":             {nil, nil},
		"it has never had data":                  {steps{unused}, onN2},
		"it was created with data":               {steps{unused, inherited}, nil},
		"a server is blocked for another reason": {steps{unused, n3Blocked}, nil},
		"a node is offline":                      {steps{unused, func(s fleet.State) { gone(s, "n3") }}, nil},
		"an operator has given the data up":      {steps{requested}, onN2},
		"the operator chose one of two":          {steps{requested, n3Waits}, onN2},
	} {
		state := allFilesLost(t)
		for _, step := range tc.steps {
			step(state)
		}
		got := rested(t, state).InstanceGoal("n1", at.Group, fleet.KindRedis).StartEmpty
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestEmptyStartLastsUntilItsServerHasARole checks that the permission outlives the request, but cannot be used for a
// later loss.
func TestEmptyStartLastsUntilItsServerHasARole(t *testing.T) {
	t.Parallel()
	state := allFilesLost(t)
	n2 := at.Redis(state, "n2")
	for _, step := range []struct {
		name    string
		do      func()
		allowed bool
	}{
		{"requested", func() { n2.Code = fleet.CodeStartEmpty }, true},
		{"starting", func() { n2.State, n2.Code = fleet.Prepared, "" }, true},
		{"master", func() { n2.State, n2.Redis = fleet.Running, &fleet.RedisReport{Role: fleet.RoleMaster} }, false},
	} {
		step.do()
		state = rested(t, state)
		if got := state.InstanceGoal("n2", at.Group, fleet.KindRedis).StartEmpty; (got != nil) != step.allowed {
			t.Errorf("%s: StartEmpty is %+v", step.name, got)
		}
	}
}

// TestEmptyStartOfACluster checks that one request covers all empty shards, and that slots may be assigned again only
// if no shard has data.
func TestEmptyStartOfACluster(t *testing.T) {
	t.Parallel()
	const shards = 3
	for _, emptied := range []int{2, shards} {
		state := rested(t, at.HealthyCluster(6, shards, 1))
		for shard := 1; shard <= emptied; shard++ {
			for n := range 2 {
				withoutFiles(at.At(state, at.ShardMember(state, shard, n)), fleet.CodeDataLost)
			}
		}
		at.At(state, at.ShardMember(state, 1, 0)).Code = fleet.CodeStartEmpty
		state = rested(t, state)
		for shard := 1; shard <= shards; shard++ {
			got := goalOfMember(state, at.ShardMember(state, shard, 0)).StartEmpty
			if (got != nil) != (shard <= emptied) || got != nil && got.AllShards != (emptied == shards) {
				t.Errorf("%d shards are empty: StartEmpty of shard %d is %+v", emptied, shard, got)
			}
		}
	}
}

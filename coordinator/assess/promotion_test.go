package assess_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

func TestPromoteAfter(t *testing.T) {
	t.Parallel()
	const due, missed = "The coordinator is promoting n4:6379", "because that could lose writes that it is known to have missed"
	_, master, replica := at.ColdStart(0)
	other := func(s fleet.State) fleet.ShardMember { return at.ShardMember(s, 2, 0) }
	moves := func(s fleet.State, to int, paused string) {
		s.Operations["r"] = fleet.Operation{Kind: fleet.OperationReshard, Phase: fleet.OperationMoving, Groups: []string{at.Group},
			Paused: paused, Cluster: fleet.ClusterOperation{Moves: []fleet.SlotMove{{From: 2, To: to}}}}
	}
	for name, c := range map[string]struct {
		change func(fleet.State)
		want   string
	}{
		"no record": {func(fleet.State) {}, due},
		"off":       {func(s fleet.State) { s.Spec.Spec.Groups[0].PromoteAfter = 0 }, "offset 400). To continue from n4"},
		"too early": {func(s fleet.State) { at.At(s, replica).Wait.Waited = fleet.Duration(55 * time.Second) },
			"Unless n1 returns, n4:6379 is promoted in about 5s"},
		"empty": {func(s fleet.State) {
			at.At(s, replica).Dataset.Present, at.At(s, replica).Wait.Copies[1].Empty = false, true
		},
			"because it is empty. To continue from n4, run this there: redfleet fence redis-main-6379 --force await-newest. " +
				"That discards every key that n1 has, because the copy on n4 is empty."},
		"rolled back":             {func(s fleet.State) { at.At(s, replica).Wait.Intact = false }, "its copy is incomplete"},
		"skipped a write":         {func(s fleet.State) { at.At(s, replica).Redis.Skipped = true }, "its copy is incomplete"},
		"lacks keys":              {func(s fleet.State) { at.At(s, replica).Redis.LacksKeys = true }, "its copy is incomplete"},
		"its agent saw more":      {func(s fleet.State) { at.At(s, replica).Wait.Unconfirmed = false }, missed},
		"the master had lost it":  {func(s fleet.State) { at.At(s, master).Redis.Replicas = nil }, missed},
		"the master saw it fail":  {func(s fleet.State) { at.ClusterReport(s, master).Failing = []string{replica.ID} }, missed},
		"a peer saw it fall back": {func(s fleet.State) { at.At(s, other(s)).FellBehind = []string{replica.ID} }, "behind, as n2 reported"},
		"the master was ahead": {func(s fleet.State) {
			at.At(s, master).Redis.Behind = map[string]int64{at.MemberAddr(replica).String(): 1 << 16}
		}, missed},
		"the master stopped before its agent": {func(s fleet.State) { at.At(s, master).Redis = nil }, due},
		"and had lost it": {func(s fleet.State) {
			at.At(s, master).Redis, at.At(s, master).FellBehind = nil, []string{replica.ID}
			agentGone(s, master.Node)
		}, missed},
		"an offline peer saw it fall back": {func(s fleet.State) {
			at.At(s, at.ShardMember(s, 2, 1)).FellBehind = []string{replica.ID}
			agentGone(s, at.ShardMember(s, 2, 1).Node)
		}, due},
		"the master had an open slot": {func(s fleet.State) { at.ClusterReport(s, master).Open = fleet.SlotsOf(1) }, "slots were being moved"},
		"a peer has an open slot":     {func(s fleet.State) { at.ClusterReport(s, other(s)).Open = fleet.SlotsOf(1) }, "slots were being moved"},
		"slots move to the shard":     {func(s fleet.State) { moves(s, 1, "") }, "slots were being moved"},
		"that move is paused":         {func(s fleet.State) { moves(s, 1, "ann") }, due},
		"slots move elsewhere":        {func(s fleet.State) { moves(s, 3, "") }, due},
		"no majority":                 {func(s fleet.State) { at.StopMember(s, other(s)) }, "too few masters are running to elect it"},
		"a voter reaches the master":  {func(s fleet.State) { at.ClusterReport(s, other(s)).Failing = nil }, "n2:6379 still reaches its master"},
		"another slot map":            {func(s fleet.State) { at.ClusterReport(s, replica).Map = "old" }, "its slot map differs"},
		"drained": {func(s fleet.State) {
			goal := s.Goals[replica.Node]
			goal.Drained, at.At(s, replica).Wait = new(fleet.Drain), nil
			s.Goals[replica.Node] = goal
		}, "because its node is drained"},
		"the master's node is back":   {func(s fleet.State) { wrote(s, master.Node, 20*time.Second) }, "n1 is running"},
		"the replica's agent is down": {func(s fleet.State) { agentGone(s, replica.Node) }, "because its agent is offline"},
	} {
		state, _, _ := at.ColdStart(time.Minute)
		c.change(state)
		reason, promotions := assess.Group(state, at.Group).Reason, assess.DuePromotions(state, at.Group)
		if !strings.Contains(reason, c.want) || len(promotions) > 0 != (c.want == due) {
			t.Errorf("%s: %v: %s", name, promotions, reason)
		}
		if n := strings.Count(reason, "redfleet fence") + strings.Count(reason, "redfleet cluster repair"); n != 1 {
			t.Errorf("%s: %d commands: %s", name, n, reason)
		}
	}
}

func TestNoPromotionWhileAServerLoads(t *testing.T) {
	t.Parallel()
	for n := range 2 {
		state, _, _ := at.ColdStart(time.Hour)
		loading := at.At(state, at.ShardMember(state, 1, n))
		loading.State, loading.ErrorReply, loading.Redis.Loading = fleet.Prepared, "LOADING", true
		if reason := assess.Group(state, at.Group).Reason; len(assess.DuePromotions(state, at.Group)) > 0 || strings.Contains(reason, "redfleet") {
			t.Errorf("server %d: %s", n, reason)
		}
	}
}

// TestStoppedCopiesOfAShard checks that status offers the current one of two servers that cannot see each other,
// with the override that starts it.
func TestStoppedCopiesOfAShard(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(first, second *fleet.InstanceReport, id string){
		"the first fell behind": func(_, second *fleet.InstanceReport, id string) { second.FellBehind = []string{id} },
		"the first is empty":    func(first, _ *fleet.InstanceReport, _ string) { first.Dataset = &fleet.Dataset{} },
	} {
		state := at.HealthyCluster(6, 3, 1)
		first, second := at.ShardMember(state, 1, 0), at.ShardMember(state, 1, 1)
		at.StopMember(state, first)
		at.StopMember(state, second)
		at.At(state, first).Wait, at.At(state, second).Wait = &fleet.Wait{For: second.Node}, &fleet.Wait{For: first.Node}
		at.At(state, second).Code = fence.CodeNoMajority
		change(at.At(state, first), at.At(state, second), first.ID)
		const want = "To continue from n4, run this there: redfleet fence redis-main-6379 --force no-majority."
		if reason := assess.Group(state, at.Group).Reason; !strings.Contains(reason, want) {
			t.Errorf("%s: %s", name, reason)
		}
	}
}

// TestNoOverrideForAShardWithAMaster checks that the outage of one shard does not bring up advice that would discard the
// writes of another, whose stopped replica has not heard from its master.
func TestNoOverrideForAShardWithAMaster(t *testing.T) {
	t.Parallel()
	for _, slow := range []bool{false, true} {
		for name, edit := range map[string]func(*fleet.InstanceReport){
			"it waits for a copy": func(r *fleet.InstanceReport) { r.Wait = &fleet.Wait{For: "n1", Unconfirmed: true} },
			"it has no files":     func(r *fleet.InstanceReport) { r.Code = fleet.CodeDataMissing },
		} {
			state := at.HealthyCluster(6, 3, 1)
			replica := at.ShardMember(state, 1, 1)
			at.StopMember(state, replica)
			edit(at.At(state, replica))
			master := at.ShardMember(state, 1, 0)
			at.At(state, master).Dataset, at.At(state, replica).Dataset = nil, nil // as without persistence
			at.StopMember(state, at.ShardMember(state, 2, 0))
			if slow {
				at.TimeOut(state, master)
			}
			a := assess.Group(state, at.Group)
			if a.State != fleet.GroupDown || strings.Contains(a.Reason, "Shard 1") || strings.Contains(a.Reason, "--force") {
				t.Errorf("%s, slow is %v, and the group is %s: %s", name, slow, a.State, a.Reason)
			}
		}
	}
}

func TestColdStartStatus(t *testing.T) {
	t.Parallel()
	state, master, _ := at.ColdStart(0)
	a := assess.Group(state, at.Group)
	if strings.Contains(a.Reason, "may have newer data") || !strings.Contains(a.Reason, "(the amount is unknown)") {
		t.Errorf("the reason is %q", a.Reason)
	}
	for _, r := range a.Shards[0].Replicas {
		if r.LastMaster != (r.Node == master.Node) {
			t.Errorf("%+v", r)
		}
	}
}

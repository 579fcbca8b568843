package main

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// scalingSite stores a four-shard cluster on n1 to n8 and an idle n9. The last shard owns no slots.
func scalingSite(t *testing.T) *site {
	s, state, keys := newSite(t), assesstest.HealthyCluster(8, 4, 1), fleet.KeysOf("shop")
	assesstest.AddNode(state, "n9")
	assesstest.MoveSlots(state, assesstest.Layout(state).Shards[3].Begins, 3)
	s.put(keys.Spec(), *state.Spec)
	s.put(keys.Control(), *state.Control)
	s.put(keys.Group(assesstest.Group), state.Groups[assesstest.Group])
	for node, goal := range state.Goals {
		s.put(keys.Goal(node), goal)
	}
	session, err := s.client.CreateSession(t.Context(), "nodes", time.Hour, 0)
	for node, r := range state.Reports {
		r.Report.At = time.Now()
		if b, _ := records.Encode(r.Report); err == nil {
			_, err = s.client.Txn(t.Context(), consul.Lock(keys.Report(node), b, session))
		}
	}
	errtest.Must(t, err)
	return s
}

func TestScalingCommandsThatWriteNothing(t *testing.T) {
	s := scalingSite(t)
	before := s.raw()
	s.run("cluster", "scale", "main", "--shards", "5").want(t, exitPending, "+n5:6380", "Continue?")
	s.run("cluster", "scale", "main", "--shards", "5", "--dry-run", "-o", "json").want(t, exitGood, `"come": [`, "")
	s.run("cluster", "scale", "main", "--shards", "4").want(t, exitGood, "already has 4 shards with 1 replica each", "")
	s.run("cluster", "scale", "main", "--shards", "5", "-o", "json").want(t, exitUsage, "", "add --yes or --dry-run")
	s.run("cluster", "scale", "mian", "--shards", "5").want(t, exitUsage, "", "main")
	s.run("cluster", "scale", "main", "--shards", "17", "--yes").want(t, exitOther, "", "its limit is 4")
	s.run("cluster", "scale", "main", "--nodes", "n1,n2,n3,n3,n4", "--yes").want(t, exitOther, "", "n3")
	s.run("cluster", "scale", "main", "--keys-per-second", "-1").want(t, exitUsage, "", "above 0")
	s.run("cluster", "remove", "main", "3", "--yes").want(t, exitOther, "", "still owns 8192 slots")
	s.run("cluster", "remove", "main", "x").want(t, exitUsage, "", "is not a shard number")
	s.run("cluster", "move", "main", "--slots", "5-3", "--to", "1").want(t, exitUsage, "", "not a slot or slot range")
	s.run("cluster", "move", "main", "--slots", "3").want(t, exitUsage, "", "--to 3")
	s.run("cluster", "move", "main", "--slots", "3", "--to", "1").want(t, exitGood, "already owns 3", "")
	s.run("cluster", "rebalance", "main", "--by", "luck").want(t, exitUsage, "", "slots, memory or load")
	s.run("cluster", "rebalance", "main", "--dry-run").want(t, exitGood, "4096 slots from shard 3 to shard 4", "")
	s.run("node", "remove", "n1", "--replace-with", "n2", "--yes").want(t, exitOther, "", "n2 is already a member")
	if s.raw() != before {
		t.Error("something was written")
	}
}

func TestScalingCommandsPrompt(t *testing.T) {
	s := scalingSite(t)
	const spec = "[fleet]\nname = \"shop\"\n[[group]]\nname = \"main\"\ntopology = \"cluster\"\nnodes = [\"n1\", \"n2\", \"n3\", \"n4\", \"n5\", \"n6\", \"n7\", \"n8\"]\n"
	// asked returns the only open operation and its spec, then aborts it to restore the spec.
	asked := func(kind fleet.OperationKind) (fleet.ClusterOperation, fleet.GroupSpec) {
		t.Helper()
		open, g := operation.Open(s.records()), s.spec().Spec.Groups[0]
		if len(open) != 1 || open[0].Kind != kind {
			t.Fatalf("%+v", open)
		}
		s.run("cluster", "rebalance", "main", "--yes").want(t, exitOther, "", "wait for it to complete")
		s.run("operations", "abort", open[0].ID).want(t, exitGood, "", "")
		if was := s.spec().Spec.Groups[0]; was.Shards != 4 || was.Copies() != 2 || was.Nodes[0] != "n1" {
			t.Fatalf("after the abort: %+v", was)
		}
		return open[0].Cluster, g
	}
	s.run("cluster", "scale", "main", "--replicas", "0", "--instances", "2", "--nodes", "n2, n3,n4,n5", "--keys-per-second", "9", "--yes").want(t, exitGood, "submitted", "")
	if c, g := asked(fleet.OperationScale); c.KeysPerSecond != 9 || g.Copies() != 1 || g.Instances != 2 || len(g.Nodes) != 4 || g.Shards != 4 {
		t.Errorf("%+v %+v", c, g)
	}
	s.run("cluster", "remove", "main", "4", "--yes").want(t, exitGood, "to be removed", "")
	if c, g := asked(fleet.OperationScale); !slices.Equal(c.Shards, []int{4}) || g.Shards != 3 {
		t.Errorf("%+v %+v", c, g)
	}
	var doc ops.ScalingResult
	out := s.run("cluster", "move", "main", "--slots", "4000-4199", "--to", "4", "--by-keys", "--allow-eviction", "--yes", "-o", "json")
	if c, _ := asked(fleet.OperationReshard); json.Unmarshal([]byte(out.stdout), &doc) != nil || doc.ID == "" || len(doc.Moves) != 2 || len(c.Moves) != 2 || !c.ByKeys ||
		!c.AllowEviction || len(doc.Warnings) != 1 { // there is no key to check the servers with
		t.Errorf("%+v %+v", c, out)
	}
	s.run("node", "remove", "n1", "--replace-with", "n9", "--yes").want(t, exitGood, "+n9:6379 -n1:6379", "")
	if _, g := asked(fleet.OperationScale); g.Nodes[0] != "n9" {
		t.Errorf("%+v", g)
	}
	more := file(t, "spec.toml", spec+"shards = 5\n")
	s.run("apply", more).want(t, exitPending, "shards: 4 → 5", "slots move with their keys")
	s.run("apply", more, "--yes").want(t, exitGood, "applied", "")
	s.run("apply", more).want(t, exitGood, "nothing to change", "")
	if _, g := asked(fleet.OperationScale); g.Shards != 5 {
		t.Errorf("%+v", g)
	}
}

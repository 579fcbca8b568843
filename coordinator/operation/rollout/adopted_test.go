package rollout_test

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestRestartMovesAdoptedSentinels(t *testing.T) {
	f := newFixture(t)
	nodes, rec := []string{"n1", "n2", "n3"}, f.W.Groups[assesstest.Group]
	rec.Adopted = &fleet.Adoption{}
	for _, node := range nodes {
		goal := f.W.InstanceGoal(node, rec.Name, fleet.KindSentinel)
		own := goal.Sentinels[slices.IndexFunc(goal.Sentinels, func(m fleet.Member) bool { return m.Node == node })]
		rec.Adopted.Instances = append(rec.Adopted.Instances,
			fleet.AdoptedInstance{Node: node, Kind: fleet.KindSentinel, Addr: own.Addr, MyID: own.ID, From: fleet.Origin{Unit: "old.service"}})
	}
	f.W.Groups[rec.Name] = rec
	// A sentinel takes 10 s to move and rejoin.
	toldAt := map[string]time.Time{}
	f.edit = func(string, *fleet.InstanceReport) {
		moving := 0
		for _, node := range nodes {
			goal, report := f.W.InstanceGoal(node, rec.Name, fleet.KindSentinel), assesstest.SentinelOn(f.W, node)
			if goal.Restart > 0 && toldAt[node].IsZero() {
				toldAt[node] = f.Now
			}
			report.Under, report.Moved, report.Sentinel.Restarted = "old.service", false, 0
			switch {
			case goal.Restart == 0:
			case f.Now.Sub(toldAt[node]) < 10*time.Second:
				moving++
			default:
				report.Under, report.Moved, report.Sentinel.Restarted = "", true, goal.Restart
			}
		}
		if moving > 1 || moving == 1 && len(f.starts) < len(nodes) {
			t.Fatalf("%d sentinels are moving after the starts %q", moving, f.starts)
		}
	}
	f.pass()
	f.phase(f.ask(nil, func(r *fleet.Rollout) { r.Again = true }), fleet.OperationDone)
	for _, node := range nodes {
		if !assesstest.SentinelOn(f.W, node).Moved {
			t.Errorf("the sentinel on %s has not moved", node)
		}
	}
}

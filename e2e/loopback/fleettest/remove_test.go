//go:build integration || long

package fleettest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/uninstall"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// removeLabels returns the effects of removing a group. Only LabelRelease is unique to it.
func removeLabels() []effect.Label {
	return []effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelRetire, apply.LabelRelease}
}

// correctSpec applies a spec like `redfleet apply`, and returns the ID of the operation that tears down
// the groups that never served.
func correctSpec(t *testing.T, f *Fleet, next fleet.Spec) string {
	t.Helper()
	w := f.state(t)
	p := specdiff.Compare(next, w, plan.Made(w))
	if len(p.Refused) > 0 || len(p.Remake)+len(p.Drop) == 0 {
		t.Fatalf("the plan is %+v", p)
	}
	rec, _, err := specdiff.Record(w.Spec, next, p, nil, nil)
	Must(t, err)
	r := newOperation(fleet.OperationRemake)
	r.Groups = slices.Clone(p.Drop)
	for _, g := range p.Remake {
		r.Groups = append(r.Groups, g.Name)
	}
	putRecord(t, f, f.Keys.Spec(), rec)
	return submit(t, f, r)
}

func isDone(t *testing.T, f *Fleet, id string) func() bool {
	return func() bool {
		w, err := f.World(t.Context())
		return err == nil && w.Requests[id].Phase == fleet.OperationDone
	}
}

// TestCorrectSpecInterrupted corrects the spec of a group whose port is in use on every node. Despite
// interruptions, the recreated group must serve and no old instance may remain.
func TestCorrectSpecInterrupted(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.LeaseTTL = shortLeaseTTL
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, func(g *fleet.GroupSpec) { g.Port = 6480 })}) // the agents' port
	s := newInterruptedRun(f, removeLabels())
	s.arm(nil)
	s.start(3)
	f.WaitFor(servingTimeout, "the port is in use", func(a fleet.Assessment) bool { return strings.Contains(a.Reason, "in use") })
	waittest.For(t, servingTimeout, "it is half started: its sentinels run", func() bool { return len(invocations(t, f, 3)) == 3 })
	s.arm(removeLabels())
	id := correctSpec(t, f, f.Spec(3, nil))
	s.waitUntil(t, 2*servingTimeout, "the request is done", isDone(t, f, id))
	s.waitServing(t)
	s.checkAllInterrupted(t)
	w := f.state(t)
	for node, goal := range w.Goals {
		for _, inst := range goal.Instances {
			if inst.Removed || inst.Addr.Port == 6480 {
				t.Errorf("the goal of %s has %s still", node, inst.ID)
			}
		}
	}
	for i := range 3 {
		old, _ := filepath.Glob(filepath.Join(f.AgentConfig(i+1).DataDir, "redis-main-6480"))
		if len(old) > 0 {
			t.Errorf("%q stands in the way", old)
		}
	}
}

// TestRemoveAndRecreate checks that an interrupted removal stops a group's instances and services
// but keeps its data. Recreated on other ports, the group must have the data and be unaffected by
// the old sentinel state.
func TestRemoveAndRecreate(t *testing.T) {
	t.Parallel()
	f, s := startInterruptible(t, 3, nil)
	master := f.WaitServing(servingTimeout).Master.Node
	Must(t, f.Redis(nodeNumber(t, master)).Set(t.Context(), "kept", "value"))
	s.arm(removeLabels())
	id := removeGroup(t, f)
	s.waitUntil(t, 2*servingTimeout, "the request is done", isDone(t, f, id))
	s.waitUntil(t, servingTimeout, "nothing of the group is left but its data", func() bool {
		w, err := f.World(t.Context())
		if err != nil || len(w.Groups) > 0 || len(w.Services) > 0 {
			return false
		}
		for _, g := range w.Goals {
			if len(g.Instances) > 0 {
				return false
			}
		}
		return true
	})
	for i := range 3 {
		dir := instanceDir(f, i+1, fleet.KindRedis)
		if _, err := os.Stat(filepath.Join(dir, "appendonlydir")); err != nil {
			t.Errorf("the data of n%d: %v", i+1, err)
		}
		if _, err := os.Stat(filepath.Join(dir, "identity")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory of n%d belongs to a group still: %v", i+1, err)
		}
	}
	if n := len(invocations(t, f, 3)); n > 0 {
		t.Errorf("%d processes run on", n)
	}
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, func(g *fleet.GroupSpec) { g.Sentinel.Port = 26380 })})
	s.waitServing(t)
	for i := range 3 {
		waittest.For(t, servingTimeout, "the data is there again", func() bool {
			got, _, err := f.Redis(i+1).Get(t.Context(), "kept")
			return err == nil && got == "value"
		})
	}
	s.checkAllInterrupted(t)
}

// TestFleetNameReuse checks that an uninstalled fleet's name can be reused once its records are removed
// from Consul.
func TestFleetNameReuse(t *testing.T) {
	t.Parallel()
	_, addr := StandIn(t)
	old := bringUpOn(t, addr, 3, nil)
	left, err := uninstall.Inspect(t.Context(), old.Client, old.Name)
	if err != nil || left.Refusal() == nil {
		t.Fatalf("a fleet that serves could be removed from Consul (%v)", err)
	}
	removeFleet(t, old)

	if left, err = uninstall.Inspect(t.Context(), old.Client, old.Name); err != nil {
		t.Fatal(err)
	}
	Must(t, left.Remove(t.Context(), old.Client))
	again := bringUpOn(t, addr, 3, nil)
	if again.Key.Recipient() == old.Key.Recipient() {
		t.Error("the new fleet has the old one's key: this shows nothing")
	}
}

// removeFleet stops all processes and destroys their Consul sessions.
func removeFleet(t *testing.T, f *Fleet) {
	t.Helper()
	powerOffAll(t, f)
	entries, err := f.Client.List(t.Context(), f.Keys.Prefix())
	Must(t, err)
	for _, e := range entries {
		if e.Session == "" {
			continue
		}
		Must(t, f.Client.DestroySession(t.Context(), e.Session))
	}
}

// TestStartWithABackup follows docs/operations/disaster-recovery.md: remove the group, move its
// directories aside, and put an RDB file on one node.
func TestStartWithABackup(t *testing.T) {
	t.Parallel()
	backup := snapshot(t)
	f := bringUp(t, bootstrapNodes, nil)
	Must(t, f.Redis(f.master(t)).Set(t.Context(), "newer", "x"))
	waittest.For(t, 2*servingTimeout, "the group is removed", isDone(t, f, removeGroup(t, f)))
	for i := 1; i <= bootstrapNodes; i++ {
		data := f.AgentConfig(i).DataDir
		Must(t, os.Rename(apply.Dir(data, redisID), filepath.Join(data, "main-before")))
	}
	putDump(t, f, 2, backup)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(bootstrapNodes, nil)})
	checkData(t, f)
	waitKeyCount(t, f, 1)
}

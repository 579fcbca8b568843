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
	"github.com/redfleet/redfleet/internal/sys/errtest"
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
	state := f.state(t)
	p := specdiff.Compare(next, state, plan.DeployedSpecs(state))
	if len(p.Refused) > 0 || len(p.Remake)+len(p.Drop) == 0 {
		t.Fatalf("the plan is %+v", p)
	}
	rec, _, err := specdiff.Record(state.Spec, next, p, nil, nil)
	errtest.Must(t, err)
	op := newOperation(fleet.OperationRemake)
	op.Groups = slices.Clone(p.Drop)
	for _, g := range p.Remake {
		op.Groups = append(op.Groups, g.Name)
	}
	putRecord(t, f, f.Keys.Spec(), rec)
	return submit(t, f, op)
}

func isDone(t *testing.T, f *Fleet, id string) func() bool {
	return func() bool {
		state, err := f.World(t.Context())
		return err == nil && state.Operations[id].Phase == fleet.OperationDone
	}
}

// TestCorrectSpecInterrupted corrects the spec of a group whose port is in use on every node. Despite
// interruptions, the recreated group must serve and no old instance may remain.
func TestCorrectSpecInterrupted(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.LeaseTTL = shortLeaseTTL
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, func(g *fleet.GroupSpec) { g.Port = 6480 })}) // the agents' port
	ir := newInterruptedRun(f, removeLabels())
	ir.arm(nil)
	ir.start(3)
	f.WaitFor(servingTimeout, "the port is in use", func(a fleet.Assessment) bool { return strings.Contains(a.Reason, "in use") })
	waittest.For(t, servingTimeout, "it is half started: its sentinels run", func() bool { return len(invocations(t, f, 3)) == 3 })
	ir.arm(removeLabels())
	id := correctSpec(t, f, f.Spec(3, nil))
	ir.waitUntil(t, 2*servingTimeout, "the request is done", isDone(t, f, id))
	ir.waitServing(t)
	ir.checkAllInterrupted(t)
	state := f.state(t)
	for node, goal := range state.Goals {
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
	f, ir := startInterruptible(t, 3, nil)
	master := f.WaitServing(servingTimeout).Master.Node
	errtest.Must(t, f.Redis(nodeNumber(t, master)).Set(t.Context(), "kept", "value"))
	ir.arm(removeLabels())
	id := removeGroup(t, f)
	ir.waitUntil(t, 2*servingTimeout, "the request is done", isDone(t, f, id))
	ir.waitUntil(t, servingTimeout, "nothing of the group is left but its data", func() bool {
		state, err := f.World(t.Context())
		if err != nil || len(state.Groups) > 0 || len(state.Services) > 0 {
			return false
		}
		for _, g := range state.Goals {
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
	ir.waitServing(t)
	for i := range 3 {
		waittest.For(t, servingTimeout, "the data is there again", func() bool {
			got, _, err := f.Redis(i+1).Get(t.Context(), "kept")
			return err == nil && got == "value"
		})
	}
	ir.checkAllInterrupted(t)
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
	errtest.Must(t, left.Remove(t.Context(), old.Client))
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
	errtest.Must(t, err)
	for _, e := range entries {
		if e.Session == "" {
			continue
		}
		errtest.Must(t, f.Client.DestroySession(t.Context(), e.Session))
	}
}

// TestStartWithABackup follows docs/operations/disaster-recovery.md: remove the group, move its
// directories aside, and put an RDB file on one node.
func TestStartWithABackup(t *testing.T) {
	t.Parallel()
	backup := snapshot(t)
	f := bringUp(t, bootstrapNodes, nil)
	errtest.Must(t, f.Redis(f.master(t)).Set(t.Context(), "newer", "x"))
	waittest.For(t, 2*servingTimeout, "the group is removed", isDone(t, f, removeGroup(t, f)))
	for i := 1; i <= bootstrapNodes; i++ {
		data := f.AgentConfig(i).DataDir
		errtest.Must(t, os.Rename(apply.Dir(data, redisID), filepath.Join(data, "main-before")))
	}
	putDump(t, f, 2, backup)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(bootstrapNodes, nil)})
	checkData(t, f)
	waitKeyCount(t, f, 1)
}

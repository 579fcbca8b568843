package failover_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestYields checks that a master is switched over before systemd stops it, if a replica can take
// over and the group is not busy.
func TestYields(t *testing.T) {
	stops := func(f *operationtest.Fleet, nodes ...string) {
		for _, node := range nodes {
			assesstest.Edit(f.W, node, func(r *fleet.ReportRecord) {
				for i := range r.Report.Instances {
					r.Report.Instances[i].Unit.Stopping = r.Report.Instances[i].Kind == fleet.KindRedis
				}
			})
		}
	}
	moved := func(f *operationtest.Fleet, node string, phase fleet.OperationPhase, ago time.Duration) {
		op := operation.New("r0", "test", f.Now, fleet.OperationFailover, []string{assesstest.Group})
		op.Node, op.Phase, op.Since = node, phase, f.Now.Add(-ago)
		f.W.Operations["r0"] = op
	}
	refused := func(f *operationtest.Fleet, ago time.Duration, result string) {
		moved(f, "n1", fleet.OperationDone, ago)
		op := f.W.Operations["r0"]
		op.Refused, op.Result = true, json.RawMessage(result)
		f.W.Operations["r0"] = op
	}
	for name, tc := range map[string]struct {
		edit func(*operationtest.Fleet)
		want bool
	}{
		"nothing is stopped": {func(*operationtest.Fleet) {}, false},
		"the master is":      {func(f *operationtest.Fleet) { stops(f, "n1") }, true},
		"the master is, and ends already": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			assesstest.Edit(f.W, "n1", func(r *fleet.ReportRecord) {
				for i := range r.Report.Instances {
					if r.Report.Instances[i].Redis != nil {
						r.Report.Instances[i].Redis.Ending = true
					}
				}
			})
		}, false},
		"a replica is":             {func(f *operationtest.Fleet) { stops(f, "n2") }, false},
		"the master and a replica": {func(f *operationtest.Fleet) { stops(f, "n1", "n2") }, true},
		"all of them":              {func(f *operationtest.Fleet) { stops(f, "n1", "n2", "n3") }, false},
		"its report is old":        {func(f *operationtest.Fleet) { stops(f, "n1"); assesstest.Kill(f.W, "n1") }, false},
		"redfleet itself stops it": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n1")
		}, false},
		"it stops the server alone": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			f.OnEachGoal(func(g *fleet.InstanceGoal) {
				if g.Kind == fleet.KindRedis {
					g.Assigned = fleet.Held
				}
			}, "n1")
		}, false},
		"it was tried just now":       {func(f *operationtest.Fleet) { stops(f, "n1"); moved(f, "n1", fleet.OperationDone, 5*time.Second-1) }, false},
		"it was refused just now":     {func(f *operationtest.Fleet) { stops(f, "n1"); refused(f, time.Second-1, "") }, false},
		"it was refused":              {func(f *operationtest.Fleet) { stops(f, "n1"); refused(f, time.Second, "") }, true},
		"it went wrong":               {func(f *operationtest.Fleet) { stops(f, "n1"); refused(f, time.Minute-1, `{"lossy":true}`) }, false},
		"it went wrong a while ago":   {func(f *operationtest.Fleet) { stops(f, "n1"); refused(f, time.Minute, `{"lossy":true}`) }, true},
		"it was tried a while ago":    {func(f *operationtest.Fleet) { stops(f, "n1"); moved(f, "n1", fleet.OperationDone, 5*time.Second) }, true},
		"it has just come from there": {func(f *operationtest.Fleet) { stops(f, "n1"); moved(f, "n2", fleet.OperationDone, 0) }, true},
		"it was refused three times": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			for i := range 3 {
				refused(f, 4*time.Second-1+time.Duration(i)*time.Second, "")
				op := f.W.Operations["r0"]
				op.ID = fmt.Sprintf("r%d", i+1)
				f.W.Operations[op.ID] = op
			}
			delete(f.W.Operations, "r0")
		}, false},
		"another operation has not begun": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			op := operation.New("r0", "test", f.Now, fleet.OperationReplace, []string{assesstest.Group})
			op.Paused = "alice"
			f.W.Operations["r0"] = op
		}, true},
		"a rotation is in its grace": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			f.W.Operations["r0"] = fleet.Operation{ID: "r0", Kind: fleet.OperationRotate, Phase: fleet.OperationGrace, Halted: true, Groups: []string{assesstest.Group}}
		}, true},
		"a rollout has halted": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			f.W.Operations["r0"] = fleet.Operation{ID: "r0", Kind: fleet.OperationRollout, Phase: fleet.OperationCanary, Halted: true, Groups: []string{assesstest.Group}}
		}, true},
		"a failover from another node is paused": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			moved(f, "n2", fleet.OperationPending, 0)
			op := f.W.Operations["r0"]
			op.Paused = "alice"
			f.W.Operations["r0"] = op
		}, false},
		"it was refused many times a minute ago": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			for i := range 8 {
				refused(f, time.Minute, "")
				op := f.W.Operations["r0"]
				op.ID = fmt.Sprintf("r%d", i+1)
				f.W.Operations[op.ID] = op
			}
			delete(f.W.Operations, "r0")
		}, true},
		"the failover of another group has begun": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			moved(f, "n3", fleet.OperationRunning, 0)
			op := f.W.Operations["r0"]
			op.Groups = []string{"other"}
			f.W.Operations["r0"] = op
		}, true},
		"a group that forms": {func(f *operationtest.Fleet) {
			stops(f, "n1")
			g := f.W.Groups[assesstest.Group]
			g.Phase = fleet.PhaseStarting
			f.W.Groups[assesstest.Group] = g
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			tc.edit(f)
			s, due := f.Next(operation.Options{ID: func() string { return "own" }, Job: func(fleet.Operation) (*operation.Done, bool) { return nil, true }})
			for ; due && s.Operations[0].ID != "own"; s, due = f.Next(operation.Options{ID: func() string { return "own" }, Job: func(fleet.Operation) (*operation.Done, bool) { return nil, true }}) {
				f.Take(s) // other operations record why they wait
			}
			if !tc.want {
				if due {
					t.Errorf("%+v", s)
				}
				return
			}
			if !due || len(s.Operations) != 1 || s.Job != nil {
				t.Fatalf("%v: %+v", due, s)
			}
			if op := s.Operations[0]; op.ID != "own" || op.Kind != fleet.OperationFailover || op.Node != "n1" || !slices.Equal(op.Groups, []string{assesstest.Group}) ||
				op.By != "the shutdown of redis-main-6379 on n1" || !slices.Contains(op.Force, "instances") || slices.Contains(op.Force, "failover") || op.Phase != fleet.OperationPending {
				t.Errorf("%+v", op)
			}
		})
	}
	t.Run("no sentinels", func(t *testing.T) {
		f := operationtest.New(t, fleet.Replication, 3)
		stops(f, "n1")
		if s, due := f.Next(operation.Options{}); due {
			t.Errorf("%+v", s)
		}
	})
}

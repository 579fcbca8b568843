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
	stops := func(to *operationtest.Town, nodes ...string) {
		for _, node := range nodes {
			assesstest.Edit(to.W, node, func(r *fleet.ReportRecord) {
				for i := range r.Report.Instances {
					r.Report.Instances[i].Unit.Stopping = r.Report.Instances[i].Kind == fleet.KindRedis
				}
			})
		}
	}
	moved := func(to *operationtest.Town, node string, phase fleet.OperationPhase, ago time.Duration) {
		r := operation.New("r0", "test", to.Now, fleet.OperationFailover, []string{assesstest.Group})
		r.Node, r.Phase, r.Since = node, phase, to.Now.Add(-ago)
		to.W.Requests["r0"] = r
	}
	refused := func(to *operationtest.Town, ago time.Duration, result string) {
		moved(to, "n1", fleet.OperationDone, ago)
		r := to.W.Requests["r0"]
		r.Refused, r.Result = true, json.RawMessage(result)
		to.W.Requests["r0"] = r
	}
	for name, tc := range map[string]struct {
		edit func(*operationtest.Town)
		want bool
	}{
		"nothing is stopped": {func(*operationtest.Town) {}, false},
		"the master is":      {func(to *operationtest.Town) { stops(to, "n1") }, true},
		"the master is, and ends already": {func(to *operationtest.Town) {
			stops(to, "n1")
			assesstest.Edit(to.W, "n1", func(r *fleet.ReportRecord) {
				for i := range r.Report.Instances {
					if r.Report.Instances[i].Redis != nil {
						r.Report.Instances[i].Redis.Ending = true
					}
				}
			})
		}, false},
		"a replica is":             {func(to *operationtest.Town) { stops(to, "n2") }, false},
		"the master and a replica": {func(to *operationtest.Town) { stops(to, "n1", "n2") }, true},
		"all of them":              {func(to *operationtest.Town) { stops(to, "n1", "n2", "n3") }, false},
		"its report is old":        {func(to *operationtest.Town) { stops(to, "n1"); assesstest.Kill(to.W, "n1") }, false},
		"redfleet itself stops it": {func(to *operationtest.Town) {
			stops(to, "n1")
			to.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n1")
		}, false},
		"it stops the server alone": {func(to *operationtest.Town) {
			stops(to, "n1")
			to.OnEachGoal(func(g *fleet.InstanceGoal) {
				if g.Kind == fleet.KindRedis {
					g.Assigned = fleet.Held
				}
			}, "n1")
		}, false},
		"it was tried just now":       {func(to *operationtest.Town) { stops(to, "n1"); moved(to, "n1", fleet.OperationDone, 5*time.Second-1) }, false},
		"it was refused just now":     {func(to *operationtest.Town) { stops(to, "n1"); refused(to, time.Second-1, "") }, false},
		"it was refused":              {func(to *operationtest.Town) { stops(to, "n1"); refused(to, time.Second, "") }, true},
		"it went wrong":               {func(to *operationtest.Town) { stops(to, "n1"); refused(to, time.Minute-1, `{"lossy":true}`) }, false},
		"it went wrong a while ago":   {func(to *operationtest.Town) { stops(to, "n1"); refused(to, time.Minute, `{"lossy":true}`) }, true},
		"it was tried a while ago":    {func(to *operationtest.Town) { stops(to, "n1"); moved(to, "n1", fleet.OperationDone, 5*time.Second) }, true},
		"it has just come from there": {func(to *operationtest.Town) { stops(to, "n1"); moved(to, "n2", fleet.OperationDone, 0) }, true},
		"it was refused three times": {func(to *operationtest.Town) {
			stops(to, "n1")
			for i := range 3 {
				refused(to, 4*time.Second-1+time.Duration(i)*time.Second, "")
				r := to.W.Requests["r0"]
				r.ID = fmt.Sprintf("r%d", i+1)
				to.W.Requests[r.ID] = r
			}
			delete(to.W.Requests, "r0")
		}, false},
		"another operation has not begun": {func(to *operationtest.Town) {
			stops(to, "n1")
			r := operation.New("r0", "test", to.Now, fleet.OperationReplace, []string{assesstest.Group})
			r.Paused = "alice"
			to.W.Requests["r0"] = r
		}, true},
		"a rotation is in its grace": {func(to *operationtest.Town) {
			stops(to, "n1")
			to.W.Requests["r0"] = fleet.Operation{ID: "r0", Kind: fleet.OperationRotate, Phase: fleet.OperationGrace, Halted: true, Groups: []string{assesstest.Group}}
		}, true},
		"a rollout has halted": {func(to *operationtest.Town) {
			stops(to, "n1")
			to.W.Requests["r0"] = fleet.Operation{ID: "r0", Kind: fleet.OperationRollout, Phase: fleet.OperationCanary, Halted: true, Groups: []string{assesstest.Group}}
		}, true},
		"a failover from another node is paused": {func(to *operationtest.Town) {
			stops(to, "n1")
			moved(to, "n2", fleet.OperationPending, 0)
			r := to.W.Requests["r0"]
			r.Paused = "alice"
			to.W.Requests["r0"] = r
		}, false},
		"it was refused many times a minute ago": {func(to *operationtest.Town) {
			stops(to, "n1")
			for i := range 8 {
				refused(to, time.Minute, "")
				r := to.W.Requests["r0"]
				r.ID = fmt.Sprintf("r%d", i+1)
				to.W.Requests[r.ID] = r
			}
			delete(to.W.Requests, "r0")
		}, true},
		"the failover of another group has begun": {func(to *operationtest.Town) {
			stops(to, "n1")
			moved(to, "n3", fleet.OperationRunning, 0)
			r := to.W.Requests["r0"]
			r.Groups = []string{"other"}
			to.W.Requests["r0"] = r
		}, true},
		"a group that forms": {func(to *operationtest.Town) {
			stops(to, "n1")
			g := to.W.Groups[assesstest.Group]
			g.Phase = fleet.PhaseStarting
			to.W.Groups[assesstest.Group] = g
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			to := operationtest.New(t, fleet.Sentinel, 3)
			tc.edit(to)
			s, due := to.Next(operation.Options{ID: func() string { return "own" }, Moved: func(string) (*operation.Moved, bool) { return nil, true }})
			for ; due && s.Requests[0].ID != "own"; s, due = to.Next(operation.Options{ID: func() string { return "own" }, Moved: func(string) (*operation.Moved, bool) { return nil, true }}) {
				to.Take(s) // other operations record why they wait
			}
			if !tc.want {
				if due {
					t.Errorf("%+v", s)
				}
				return
			}
			if !due || len(s.Requests) != 1 || s.Move != nil {
				t.Fatalf("%v: %+v", due, s)
			}
			if r := s.Requests[0]; r.ID != "own" || r.Kind != fleet.OperationFailover || r.Node != "n1" || !slices.Equal(r.Groups, []string{assesstest.Group}) ||
				r.By != "systemd on n1, which is to stop redis-main-6379" || !slices.Contains(r.Force, "instances") || slices.Contains(r.Force, "failover") || r.Phase != fleet.OperationPending {
				t.Errorf("%+v", r)
			}
		})
	}
	t.Run("no sentinels", func(t *testing.T) {
		to := operationtest.New(t, fleet.Replication, 3)
		stops(to, "n1")
		if s, due := to.Next(operation.Options{}); due {
			t.Errorf("%+v", s)
		}
	})
}

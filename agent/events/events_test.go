package events

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestFirstStartIsNotDown checks that a slow first start is not reported as an outage, unlike a later one.
func TestFirstStartIsNotDown(t *testing.T) {
	const id = "sentinel-main-26379"
	never := converge.Instance{Unit: fleet.UnitStatus{State: fleet.UnitActivating}}
	unit := func(u fleet.UnitStatus) converge.Instance {
		return converge.Instance{Unit: u, Memory: converge.Memory{Started: true}}
	}
	starting, active := unit(never.Unit), unit(fleet.UnitStatus{State: fleet.UnitActive})
	for name, c := range map[string]struct {
		passes []converge.Instance
		down   bool
	}{
		"first start":        {[]converge.Instance{never, starting, starting}, false},
		"failed first start": {[]converge.Instance{never, unit(fleet.UnitStatus{State: fleet.UnitActivating, Exit: "exit status 1"})}, true},
		"restart":            {[]converge.Instance{never, starting, active, starting}, true},
	} {
		r, goal := &Recorder{Now: time.Now, Report: func(fleet.Event) {}}, &fleet.Goal{Instances: []fleet.InstanceGoal{{ID: id}}}
		for _, facts := range c.passes {
			r.ReportBlocked(goal, map[fleet.InstanceID]observe.Seen{id: {Facts: facts}},
				converge.Outcome{Reasons: map[fleet.InstanceID]string{id: "systemd is starting it"}})
		}
		if down := r.instances.Of(id).blockedReason != ""; down != c.down {
			t.Errorf("%s: reported as down: %t", name, down)
		}
	}
}

// TestPlannedRestartExplainsOneExit checks that a restart too quick to be seen does not explain a crash of the new process.
func TestPlannedRestartExplainsOneExit(t *testing.T) {
	g := fleet.InstanceGoal{ID: "redis-main-6379"}
	for invocation, planned := range map[string]bool{"first": true, "second": false} {
		r, goal := &Recorder{Now: time.Now, Report: func(fleet.Event) {}}, &fleet.Goal{Instances: []fleet.InstanceGoal{g}}
		running := func(invocation string) {
			facts := converge.Instance{Unit: fleet.UnitStatus{State: fleet.UnitActive, Invocation: invocation}}
			r.ReportBlocked(goal, map[fleet.InstanceID]observe.Seen{g.ID: {Facts: facts}}, converge.Outcome{})
		}
		running("first")
		r.ReportStep(g, converge.Step{Kind: converge.Restart})
		running(invocation)
		if got := !r.instances.Of(g.ID).stoppedForRestart.IsZero(); got != planned {
			t.Errorf("an exit of the %s process counts as planned: %t", invocation, got)
		}
	}
}

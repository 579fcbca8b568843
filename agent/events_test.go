package agent

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/publish"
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
		a := &agent{goal: &fleet.Goal{Instances: []fleet.InstanceGoal{{ID: id}}}, applier: &apply.Applier{},
			pub: publish.New(publish.Options{Now: time.Now})}
		for _, facts := range c.passes {
			a.reportBlocked(map[fleet.InstanceID]observe.Seen{id: {Facts: facts}},
				converge.Outcome{Reasons: map[fleet.InstanceID]string{id: "systemd is starting it"}})
		}
		if down := a.instances.of(id).blockedReason != ""; down != c.down {
			t.Errorf("%s: reported as down: %t", name, down)
		}
	}
}

// TestPlannedRestartExplainsOneExit checks that a restart too quick to be seen does not explain a crash of the new process.
func TestPlannedRestartExplainsOneExit(t *testing.T) {
	g := fleet.InstanceGoal{ID: "redis-main-6379"}
	for invocation, planned := range map[string]bool{"first": true, "second": false} {
		a := &agent{goal: &fleet.Goal{Instances: []fleet.InstanceGoal{g}}, applier: &apply.Applier{}, pub: publish.New(publish.Options{Now: time.Now})}
		a.now = time.Now
		running := func(invocation string) {
			facts := converge.Instance{Unit: fleet.UnitStatus{State: fleet.UnitActive, Invocation: invocation}}
			a.reportBlocked(map[fleet.InstanceID]observe.Seen{g.ID: {Facts: facts}}, converge.Outcome{})
		}
		running("first")
		a.recordMemberEvent(g, converge.Step{Kind: converge.Restart}, nil)
		running(invocation)
		if got := !a.instances.of(g.ID).stoppedForRestart.IsZero(); got != planned {
			t.Errorf("an exit of the %s process counts as planned: %t", invocation, got)
		}
	}
}

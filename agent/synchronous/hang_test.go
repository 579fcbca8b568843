package synchronous

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

const (
	downAfter = time.Duration(fleet.DefaultDownAfter)
	hungNote  = "CLIENT SETNAME " + crashPrefix + "run-n1"
)

// showProcess makes the local server's process appear in a state. If it wakes, each sample shows progress.
func (r *rig) showProcess(state kernel.State, wakes bool) {
	sample := kernel.Activity{State: state}
	r.in.PID, r.member.Inspect = 7, func(int) kernel.Activity {
		if wakes {
			sample.Switches++
		}
		return sample
	}
}

func TestOnlyAMasterWithoutProgressIsReportedAsHung(t *testing.T) {
	type testCase struct {
		state                    kernel.State
		wakes, replica, newAgent bool
		cause                    string
	}
	eachCase(t, map[string]testCase{
		"stopped":                   {state: kernel.Stopped, cause: "stopped by a signal"},
		"frozen":                    {state: kernel.Frozen, cause: "cgroup is frozen"},
		"asleep":                    {state: kernel.Sleeping, cause: "asleep or deadlocked"},
		"stopped before its agent":  {state: kernel.Stopped, newAgent: true, cause: "stopped by a signal"},
		"working":                   {state: kernel.Working},
		"waking between its sleeps": {state: kernel.Sleeping, wakes: true},
		"not visible":               {state: kernel.Unknown},
		"a replica":                 {state: kernel.Stopped, replica: true},
		"a replica, new agent":      {state: kernel.Stopped, replica: true, newAgent: true},
	}, func(r *rig, tc testCase) {
		if r.showProcess(tc.state, tc.wakes); tc.replica {
			r.beginWith(r.n2)
		}
		if !tc.newAgent {
			r.run(0)
		}
		r.n1.delay = time.Minute
		r.run(downAfter)
		r.expectLines("commands before down_after", r.sentinel.commands)
		r.run(time.Second)
		var commands, events []string
		if tc.cause != "" {
			commands, events = []string{hungNote}, []string{tc.cause}
		}
		r.expectLines("commands", slices.Compact(r.sentinel.commands), commands...)
		r.expectLines("events", r.events, events...)
	})
}

func TestNoteOfAHungMasterIsWithdrawnWhenItResumes(t *testing.T) {
	withRig(t, func(r *rig) {
		r.showProcess(kernel.Stopped, false)
		r.run(0)
		r.n1.delay = time.Minute
		r.run(downAfter + time.Second)
		r.n1.delay = 0
		r.run(3 * time.Second)
		r.expectLines("commands", slices.Compact(r.sentinel.commands), hungNote, crashPrefix+noCrash)
	})
}

func TestPauseOfTheWholeNodeIsNoHang(t *testing.T) {
	var h hangWatch
	asleep, now := kernel.Activity{State: kernel.Sleeping}, time.Now()
	h.add(asleep, now, downAfter)
	if cause := h.add(asleep, now.Add(time.Minute), downAfter); cause != "" {
		t.Errorf("after one sample: %s", cause)
	}
}

package member

import (
	"testing"
)

func TestReplacedMasterInAScriptIsStopped(t *testing.T) {
	const busy = "BUSY Redis is busy running a script"
	type testCase struct {
		// polled is set if the agent has had a reply from the server before the refusal.
		replica, polled, replaced bool
		refusal                   string
		stopped                   bool
	}
	eachCase(t, map[string]testCase{
		"a replaced master":                    {polled: true, replaced: true, refusal: busy, stopped: true},
		"a replaced master with a new agent":   {replaced: true, refusal: busy, stopped: true},
		"a master without a successor":         {polled: true, refusal: busy},
		"a replaced master with another error": {polled: true, replaced: true, refusal: "ERR refused"},
		"a replica":                            {replica: true, polled: true, replaced: true, refusal: busy},
		"a replica with a new agent":           {replica: true, replaced: true, refusal: busy},
	}, func(r *rig, tc testCase) {
		if tc.replica {
			r.beginWith(r.n3)
		}
		if tc.polled {
			r.run(0)
		}
		if r.n1.refuses, r.n1.refusal = "INFO", tc.refusal; tc.replaced {
			r.failOver()
		}
		r.run(2 * moment)
		var commands, events []string
		if tc.stopped {
			commands, events = []string{"SHUTDOWN NOSAVE NOW"},
				[]string{"stopped the replaced master on n1: it was still running a script after the server on n2"}
		}
		r.expectLines("commands", r.n1.commands, commands...)
		r.expectLines("events", r.events, events...)
	})
}

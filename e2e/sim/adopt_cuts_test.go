//go:build cuts

package sim

import "testing"

// adoptionUnderFaults checks that an adoption completes despite concurrent faults and commands.
func adoptionUnderFaults(t *testing.T) {
	const (
		begins   = `on "coordinator: carry out a request" before 1: `
		begun    = `on "coordinator: carry out a request" after 1: `
		records  = `on "coordinator: record the decision" before 1: `
		done     = "adoption of group main: done; each instance"
		noLeader = "at 9s: freeze-coordinator target=c1 for=4s\nat 9s: freeze-coordinator target=c2 for=4s\n"
	)
	for name, c := range map[string]adoptionCase{
		"Consul refuses all":                 {begun + "consul-out-for-all for=8s", done},
		"the answer to the record is lost":   {records + "consul-answers-lost target=self for=12s", done},
		"the record comes late":              {records + "consul-late target=self for=12s", done},
		"the leader sleeps through its term": {records + "freeze-self target=self for=30s\n" + records + "expire-lease", done},
		"an agent is killed":                 {begun + "kill-agent target=n2", done},
		"the sentinels fail over first":      {noLeader + "at 10.5s: freeze-redis target=master for=9s", "+switch-master"},
		"paused before it begins":            {noLeader + "at 11s: pause-operation for=8s", done},
		"paused once it has begun":           {begun + "freeze-self target=self for=1s\n" + begun + "pause-operation for=8s", done},
		"paused as it begins":                {begins + "freeze-self target=self for=1s\n" + begins + "pause-operation for=8s", done},
		"paused as the record is written":    {records + "freeze-self target=self for=1s\n" + records + "pause-operation for=8s", done},
		"aborted and asked for again":        {noLeader + "at 11s: abort-operation\nat 15s: adopt-group for=10s", "aborted it before"},
		"asked for a failover meanwhile":     {begun + "freeze-self target=self for=1s\n" + begun + "failover target=master for=19s", "+switch-master"},
		"a failover is first":                {noLeader + "at 11s: failover target=master for=19s", "+switch-master"},
		"its settings are changed":           {"at 10s: change-settings for=15s", "have their new settings"},
	} {
		t.Run(name, func(t *testing.T) { c.holds(t) })
	}
}

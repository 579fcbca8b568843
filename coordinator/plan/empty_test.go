package plan_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestEphemeralGroupStartsWithoutFiles(t *testing.T) {
	for _, c := range []struct {
		emptied, offline   string
		sentinels, servers bool
	}{
		{emptied: "n1"},
		{offline: "n1 n2 n3"},
		{emptied: "n1 n2", sentinels: true},
		{emptied: "n1", offline: "n2", sentinels: true},
		{emptied: "n1 n2 n3", sentinels: true, servers: true},
		{emptied: "n1 n2", offline: "n3", sentinels: true, servers: true},
	} {
		for _, ephemeral := range []bool{false, true} {
			state := served(t)
			for node := range strings.FieldsSeq(c.emptied) {
				for i := range state.Reports[node].Report.Instances {
					r := &state.Reports[node].Report.Instances[i]
					r.State, r.Redis, r.Sentinel, r.Dataset = fleet.Prepared, nil, nil, nil
				}
			}
			for node := range strings.FieldsSeq(c.offline) {
				gone(state, node)
			}
			for range 2 { // the second plan sees the first one's permissions
				state = carryOut(state, plan.Options{Ephemeral: ephemeral}.Next(state, counter()))
			}
			for kind, want := range map[fleet.Kind]bool{fleet.KindSentinel: c.sentinels, fleet.KindRedis: c.servers} {
				if got := state.InstanceGoal("n1", "main", kind).StartEmpty; (got != nil) != (want && ephemeral) {
					t.Errorf("%+v, ephemeral %t: StartEmpty of the %s is %v", c, ephemeral, kind, got)
				}
			}
		}
	}
}

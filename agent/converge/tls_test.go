package converge

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestStepsOfAStage(t *testing.T) {
	left := Clear{Of: "this", Upto: 9}
	for name, tc := range map[string]struct {
		kind  fleet.Kind
		stage fleet.TLSStage
		is    TLS
		clear Clear
		want  Kind
	}{
		"it has it":                  {fleet.KindRedis, fleet.TLSOn, TLS{}, Clear{Of: "this", After: 9}, ""},
		"it differs":                 {fleet.KindRedis, fleet.TLSOn, TLS{Differs: true}, left, SetTLS},
		"its master is behind":       {fleet.KindRedis, fleet.TLSSwitched, TLS{Differs: true, MasterBehind: true}, Clear{}, ""},
		"clear stays":                {fleet.KindRedis, fleet.TLSSwitched, TLS{}, left, ""},
		"clear ends":                 {fleet.KindRedis, fleet.TLSOn, TLS{}, left, EndClear},
		"an earlier process had":     {fleet.KindRedis, fleet.TLSOn, TLS{}, Clear{Of: "another", Upto: 9}, ""},
		"a sentinel has it":          {fleet.KindSentinel, fleet.TLSSwitched, TLS{}, Clear{}, ""},
		"clear ends with a sentinel": {fleet.KindSentinel, fleet.TLSOn, TLS{}, left, Restart},
		"a sentinel differs":         {fleet.KindSentinel, fleet.TLSSwitched, TLS{Differs: true}, Clear{}, Restart},
	} {
		g := &fleet.InstanceGoal{Kind: tc.kind, Assigned: fleet.Running, TLS: fleet.TLSMode{Stage: tc.stage, Step: 1},
			Monitor: &fleet.Monitor{}}
		in := Instance{TLS: tc.is, Memory: Memory{Clear: tc.clear}, Unit: fleet.UnitStatus{Invocation: "this"}, Redis: &Redis{}, Sentinel: &Sentinel{}}
		var got []Kind
		for _, s := range planMaintenance(g, in, Facts{}) {
			got = append(got, s.Kind)
		}
		if !slices.Equal(got, slices.DeleteFunc([]Kind{tc.want}, func(k Kind) bool { return k == "" })) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestWhichConnectionsAreClear(t *testing.T) {
	for id, want := range map[int64][2]bool{3: {false, false}, 4: {true, true}, 9: {true, true}, 10: {true, false}} {
		if got := [2]bool{Clear{After: 3}.Has(id), Clear{After: 3, Upto: 9}.Has(id)}; got != want {
			t.Errorf("%d, before and after the switch: %v", id, got)
		}
	}
}

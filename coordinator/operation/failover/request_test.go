package failover_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAskedByAnOperation(t *testing.T) {
	t.Parallel()
	asker, other := fleet.Operation{ID: "a"}, fleet.Operation{ID: "b"}
	state := fleet.State{Groups: map[string]fleet.Group{"carts": {Cluster: &fleet.Layout{}}}, Operations: map[string]fleet.Operation{}}
	for _, op := range []fleet.Operation{
		failover.For(state, asker, "3", "carts", "n2"), failover.For(state, other, "2", "cache", "n1"), failover.For(state, asker, "1", "cache", "n1", "drift"),
	} {
		state.Operations[op.ID] = op
	}
	moves := failover.AskedBy(state, asker)
	if len(moves) != 2 || moves[0].ID != "1" || moves[1].ID != "3" {
		t.Fatalf("asked for: %+v", moves)
	}
	if m := moves[0]; m.Kind != fleet.OperationFailover || m.Node != "n1" || m.By != "operation a" || !slices.Equal(m.Force, []string{"drift"}) {
		t.Errorf("of a group: %+v", m)
	}
	if m := moves[1]; m.Kind != fleet.OperationShardFailover || !slices.Equal(m.Groups, []string{"carts"}) {
		t.Errorf("of a cluster: %+v", m)
	}
	if moves[1].Result = json.RawMessage(`{"lossy":true}`); failover.Lossy(moves[0]) || !failover.Lossy(moves[1]) {
		t.Error("only one whose result reports it may have lost writes")
	}
}

func TestFullMemoryDoesNotPreventARequestedSwitchover(t *testing.T) {
	t.Parallel()
	const writable = assess.CheckWritable
	for name, tc := range map[string]struct {
		full        *fleet.FullMemory
		force, want []string
	}{
		"memory is free":              {nil, []string{"drift"}, []string{"drift"}},
		"memory is full":              {&fleet.FullMemory{}, []string{"drift"}, []string{"drift", writable}},
		"the check is already forced": {&fleet.FullMemory{}, []string{writable}, []string{writable}},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		assesstest.Redis(state, "n1").Redis.Full = tc.full
		op := failover.For(state, fleet.Operation{ID: "a"}, "1", assesstest.Group, "n1", tc.force...)
		if !slices.Equal(op.Force, tc.want) {
			t.Errorf("%s: it forces %v, want %v", name, op.Force, tc.want)
		}
	}
}

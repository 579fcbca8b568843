//go:build integration

package groupview

import (
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAGroupHoldsItsOwnOperations checks that a group operator can pause only the group's own
// operations, and cannot opt out of a multi-group operation.
func TestAGroupHoldsItsOwnOperations(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		restartable(f)
		own := inboxes()["operator"]
		for _, c := range []struct {
			kind   fleet.OperationKind
			groups string
			may    bool
		}{{fleet.OperationRollout, "main1", true}, {fleet.OperationRollout, "main2", false}, {fleet.OperationReplace, "main1", false}, {fleet.OperationDrain, "", false}, {fleet.OperationRollout, "main1 main2", false}} {
			op := operation.New(ulid.Make().String(), "root", f.state.Now, c.kind, strings.Fields(c.groups))
			f.set(f.Keys.Operation(op.ID), op)
			answer, state := f.asked(own, fleet.Submission{Hold: &fleet.Hold{ID: op.ID}})
			if (state.Operations[op.ID].Paused == "ann") != c.may {
				t.Errorf("%+v: %+v", c, answer)
			}
			if answer, state = f.asked(fleet.Inbox{}, fleet.Submission{Hold: &fleet.Hold{ID: op.ID, Resume: c.may}}); (state.Operations[op.ID].Paused == "") != c.may {
				t.Errorf("%+v, by the fleet's operator: %+v", c, answer)
			}
			f.state.Operations = state.Operations
		}
		restart := fleet.Submission{Request: &fleet.Operation{Kind: fleet.OperationRollout, Groups: []string{"main1"}, Rollout: fleet.Rollout{Deadline: 1, MaxUnavailable: 1}}}
		if answer, _ := f.asked(own, restart); !strings.Contains(answer.Refused, "covers several groups") {
			t.Errorf("a restart during the fleet's rollout: %+v", answer)
		}
		f.state.Operations = map[string]fleet.Operation{}
		for i := range maxOpen + 1 {
			answer, state := f.asked(own, restart)
			if (answer.Refused == "") != (i < maxOpen) {
				t.Fatalf("restart %d: %+v", i, answer)
			}
			f.state.Operations[answer.Request] = state.Operations[answer.Request]
		}
		f.state.Now = f.state.Now.Add(receiptTTL + time.Second)
		for range 2 * maxOpen {
			f.work()
		}
		if left := f.list(f.Keys.Inbox(own)); len(left) > 0 {
			t.Errorf("%d unfetched receipts are left", len(left))
		}
	})
}

package failover_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAPlannedFailover checks that a switchover starts once and is tracked to its end, by the next
// leader if necessary.
func TestAPlannedFailover(t *testing.T) {
	const minute = time.Minute
	result := json.RawMessage(`{"a":1}`)
	for name, tc := range map[string]struct {
		phase fleet.OperationPhase
		since time.Duration
		known time.Duration
		moved *operation.Done
		busy  bool
		edit  func(*operationtest.Fleet)
		// flags, if set, are those that the sentinel on n2 has for the master.
		flags string
		force []string
		// want has the form "[move] phase [refused] message".
		want string
	}{
		"it begins":                         {phase: fleet.OperationPending, known: minute, want: "move begun"},
		"its turn comes late":               {phase: fleet.OperationPending, known: minute + 1, want: "done refused timed out after 1m0s in the queue; nothing was changed"},
		"its operator's clock is slow":      {phase: fleet.OperationPending, since: time.Hour, want: "move begun"},
		"it is under way, and not noted":    {phase: fleet.OperationPending, moved: &operation.Done{Running: true, Message: "asking n2"}, want: "made asking n2"},
		"it is under way":                   {phase: fleet.OperationRunning, moved: &operation.Done{Running: true, Message: "asking n2"}, want: "begun asking n2"},
		"it is done":                        {phase: fleet.OperationRunning, moved: &operation.Done{Message: "on n2", Result: result}, want: `done on n2 {"a":1}`},
		"it is done, and another one waits": {phase: fleet.OperationRunning, busy: true, moved: &operation.Done{Message: "on n2"}, want: "done on n2"},
		"it failed":                         {phase: fleet.OperationRunning, moved: &operation.Done{Err: "no"}, want: "done refused no"},
		"another master is on its way":      {phase: fleet.OperationPending, busy: true, want: "made waiting for the switchover of another group"},
		"its coordinator died too soon":     {phase: fleet.OperationRunning, since: 3*minute - 1, want: "move"},
		"and the next one came late":        {phase: fleet.OperationRunning, since: 3 * minute, want: "done refused the coordinator leader changed during the switchover, and the master was not moved"},
		"a sentinel reconnects after the write pause": {phase: fleet.OperationRunning, flags: "master,disconnected",
			want: "begun the coordinator leader changed during the switchover; waiting for the sentinels to reach the master: the sentinel on n2"},
		"and that check is overridden": {phase: fleet.OperationRunning, flags: "master,disconnected", force: []string{"sentinel-master"}, want: "move"},
		"and it never reconnects": {phase: fleet.OperationRunning, since: 3 * minute, flags: "master,disconnected",
			want: "done refused the coordinator leader changed during the switchover, and the master was not moved"},
		"its coordinator died after it": {phase: fleet.OperationRunning, edit: func(f *operationtest.Fleet) { f.Master = "n2" },
			want: `done the master is on n2; the coordinator leader changed during the switchover, so the length of the write pause is unknown {"switched":{"fleet":"shop","group":"main","master_before":"n1","master_after":"n2"`},
		"its coordinator died in the midst": {phase: fleet.OperationRunning, since: 3*minute - 1, edit: func(f *operationtest.Fleet) { f.Dead["n1"] = true },
			want: "begun the coordinator leader changed during the switchover; waiting for"},
		"and no server is master for long": {phase: fleet.OperationRunning, since: 3 * minute, edit: func(f *operationtest.Fleet) { f.Dead["n1"] = true },
			want: "done refused the coordinator leader changed during the switchover, and the group has no known master"},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			if tc.edit != nil {
				tc.edit(f)
				f.Report()
				for node := range f.Dead {
					assesstest.Kill(f.W, node)
				}
			}
			if tc.flags != "" {
				assesstest.SentinelOn(f.W, "n2").Sentinel.MasterFlags = tc.flags
			}
			request := operation.New("r0", "test", f.Now.Add(-tc.since), fleet.OperationFailover, []string{assesstest.Group})
			request.Node, request.Phase, request.Since, request.Within = "n1", tc.phase, request.At, fleet.Duration(2*minute)
			request.Force = tc.force
			f.W.Now, f.W.Operations["r0"] = f.Now, request
			s, due := f.Next(operation.Options{Known: func(string) time.Duration { return tc.known }, Job: func(op fleet.Operation) (*operation.Done, bool) {
				if op.ID != "r0" {
					t.Errorf("asked for the job of %s", op.ID)
				}
				return tc.moved, tc.busy
			}})
			if strings.Contains(tc.want, "master_after") && !strings.Contains(messages(s), `"whole":true,"whole_ms":0,"why":""`) {
				t.Errorf("the group is whole: %s", messages(s))
			}
			if got := messages(s); !due || !strings.HasPrefix(got, tc.want) {
				t.Errorf("%v: %q, want %q", due, got, tc.want)
			}
		})
	}
}

func messages(s operation.Step) string {
	var out []string
	if s.Job != nil && s.Job.For.Groups[0] == assesstest.Group && s.Job.For.Node == "n1" && s.Job.For.ID == "r0" {
		out = append(out, "move")
	}
	for _, op := range s.Operations {
		out = append(out, string(op.Phase))
		if op.Refused {
			out = append(out, "refused")
		}
		out = append(out, op.Waits+op.Outcome, string(op.Result))
	}
	return strings.TrimSpace(strings.Join(out, " "))
}

func TestDescribeProgress(t *testing.T) {
	k := failover.Kind()
	if got := k.Describe(fleet.Operation{Node: "n1", Groups: []string{"main"}}); got != "switchover of main from n1" {
		t.Error(got)
	}
}

package operation

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func TestPrunable(t *testing.T) {
	done := func(kind fleet.OperationKind, group string, refused bool) fleet.Operation {
		return fleet.Operation{Kind: kind, Groups: []string{group}, Phase: fleet.OperationDone, Refused: refused}
	}
	other := done(fleet.OperationSettings, "a", true)
	failed, moved := done(fleet.OperationShardFailover, "a", true), done(fleet.OperationShardFailover, "a", false)
	open := fleet.Operation{Kind: fleet.OperationShardFailover, Groups: []string{"a"}, Phase: fleet.OperationRunning}
	restored, restoring := fleet.Operation{Into: "a", Phase: fleet.OperationDone}, fleet.Operation{Into: "a"}
	partial := fleet.Operation{Into: "a", Phase: fleet.OperationDone, Refused: true, Result: []byte(fleetstatus.PartialData)}
	dismissed := partial
	dismissed.Result = []byte(fleetstatus.DismissedPartialData)
	for name, c := range map[string]struct {
		requests []fleet.Operation
		want     string
	}{
		"within the limit":         {[]fleet.Operation{other}, ""},
		"the oldest go":            {[]fleet.Operation{other, other, other, other}, "0 1"},
		"an open one stays":        {[]fleet.Operation{open, other, other}, "1"},
		"only open ones":           {[]fleet.Operation{open, open, open}, ""},
		"the last failure stays":   {[]fleet.Operation{failed, failed, other, other, other}, "0 2"},
		"also during a retry":      {[]fleet.Operation{failed, other, other, open}, "1"},
		"not after a success":      {[]fleet.Operation{failed, moved, other, other}, "0 1"},
		"each cluster has its own": {[]fleet.Operation{failed, done(fleet.OperationShardFailover, "b", false), other, other}, "1"},
		"each kind has its own":    {[]fleet.Operation{done(fleet.OperationRepair, "a", true), moved, other, other}, "1"},
		"not of a removed cluster": {[]fleet.Operation{done(fleet.OperationRepair, "gone", true), other, other}, "0"},
		"a partial restore stays":  {[]fleet.Operation{partial, partial, other, other, other}, "0 2"},
		"also during the next one": {[]fleet.Operation{partial, other, other, restoring}, "1"},
		"not after a complete one": {[]fleet.Operation{partial, restored, other, other}, "0 1"},
		"not once dismissed":       {[]fleet.Operation{partial, dismissed, other, other}, "0 1"},
	} {
		cluster := fleet.Group{Cluster: &fleet.Layout{}}
		state := fleet.State{Operations: map[string]fleet.Operation{}, Groups: map[string]fleet.Group{"a": cluster, "b": cluster}}
		for i, op := range c.requests {
			op.ID = strconv.Itoa(i)
			state.Operations[op.ID] = op
		}
		if got := strings.Join(Prunable(state, 2), " "); got != c.want {
			t.Errorf("%s: pruned %q, want %q", name, got, c.want)
		}
	}
}

package ops

import (
	"io"
	"testing"

	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// TestClosedOutputDoesNotFailASwitchover checks that the exit code describes the operation. A script that retries
// after a failure would otherwise move the master again.
func TestClosedOutputDoesNotFailASwitchover(t *testing.T) {
	reader, writer := io.Pipe()
	reader.Close()
	terminal := &cmdutil.Terminal{Out: writer}
	for name, err := range map[string]error{
		"group":   printFailover(terminal, &ops.FailoverResult{Group: &switchover.Result{}}),
		"cluster": printFailover(terminal, &ops.FailoverResult{Cluster: &ops.ShardFailover{}}),
		"drain":   printDrain(terminal, &ops.DrainResult{Outcome: "n1 is drained"}),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

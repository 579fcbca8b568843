package data

import (
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// adoptPollInterval is the poll interval of --wait. A wait reason is printed only if two consecutive polls
// see it, since most waits are shorter.
const adoptPollInterval = time.Second

// await announces the operations and, if requested, polls until each is done or waits for the operator. That
// includes the follow-up operation that the coordinator starts for shared sentinels.
func (a *adopter) await(ctx context.Context, asked []fleet.Operation) error {
	a.result.Submitted = true
	if err := a.Session.UI.Show(a.result); err != nil || !a.Wait {
		return err
	}
	until := time.Now().Add(a.Timeout)
	seen, shown := map[string]string{}, map[string]string{}
	for {
		if err := a.Session.WithRetry(ctx, a.Reload); err != nil {
			return err
		}
		finished := true
		for _, first := range asked {
			op, settled := currentAdoption(a.Records, first)
			if op.Refused {
				return fmt.Errorf("operation %s was not carried out: %s", op.ID, op.Outcome)
			}
			line := kinds.All().DescribeProgress(op)
			if admin.IsLeaderless(a.Records) {
				line += "; " + admin.NoLeader
			}
			if line != shown[first.ID] && (settled || line == seen[first.ID]) {
				shown[first.ID] = line
				a.Session.UI.Progress(line)
			}
			seen[first.ID], finished = line, finished && settled
		}
		switch {
		case finished:
			return nil
		case time.Now().After(until):
			return admin.WithCode(admin.ExitUnreachable,
				fmt.Errorf("the adoption has not completed after %s and continues in the background; "+
					"see: redfleet operations", a.Timeout))
		}
		if ctxtime.Sleep(ctx, adoptPollInterval) != nil {
			return admin.WithCode(admin.ExitUnreachable,
				fmt.Errorf("stopped waiting; the adoption continues in the background; see: redfleet operations (%w)", ctx.Err()))
		}
	}
}

// currentAdoption returns the current state of asked or its follow-up. settled is true if the coordinator has
// nothing left to do.
func currentAdoption(state fleet.State, asked fleet.Operation) (op fleet.Operation, settled bool) {
	op, kept := state.Operations[asked.ID]
	if !kept { // older completed operations are pruned
		op = asked
		op.Phase, op.Waits = fleet.OperationDone, ""
	}
	if op.Phase != fleet.OperationDone || op.Refused {
		return op, false
	}
	if next, open := adoption.Unsharing(state, op.Groups[0]); open {
		return next, next.Phase == adoption.Sharing && next.Agreed == "" && next.Waits != ""
	}
	return op, len(state.Groups[op.Groups[0]].Adopted.Sharing().Watching()) == 0
}

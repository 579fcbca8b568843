// Package scaling plans and runs changes to a serving cluster. The scale operation applies the
// spec's shards, replicas and nodes; the reshard operation moves slots chosen by an operator. Each
// has a plan that the operator can review first.
package scaling

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Kinds returns the scale and reshard operations.
func Kinds() operation.Kinds {
	return operation.Kinds{{
		Name: fleet.OperationScale, Phases: []fleet.OperationPhase{fleet.OperationJoining, fleet.OperationMoving, fleet.OperationRemoving},
		Next: ofCluster(run.scale), Inherits: true, Undo: fleet.GroupSpec.WithSizeOf,
		Describe: func(op fleet.Operation) string {
			return "scaling of cluster " + strings.Join(op.Groups, ", ")
		},
	}, {
		Name: fleet.OperationReshard, Phases: []fleet.OperationPhase{fleet.OperationMoving}, Next: ofCluster(run.reshard), KeepsSpec: true,
		Describe: func(op fleet.Operation) string {
			return fmt.Sprintf("resharding of cluster %s (%s)", strings.Join(op.Groups, ", "), text.Count(Count(op.Cluster.Moves), "slot"))
		},
	}}
}

// run is one evaluation of an operation.
type run struct {
	view
	op fleet.Operation
	o  operation.Options
}

// ofCluster wraps next so that it runs only if the cluster exists and has no running job.
func ofCluster(next func(run) (operation.Step, bool)) func(fleet.State, fleet.Operation, operation.Options) (operation.Step, bool) {
	return func(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
		v, why := viewOf(state, strings.Join(op.Groups, ", "))
		if why != "" {
			return operation.Finish(state, op, true, why)
		}
		switch done, busy := o.Job(op); {
		case done != nil:
			return run{v, op, o}.applyJobResult(*done)
		case busy:
			return operation.Step{}, false
		}
		return next(run{v, op, o})
	}
}

// others returns the cluster's other open operations of a kind, oldest first.
func (ru run) others(kind fleet.OperationKind) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(ru.state), func(op fleet.Operation) bool {
		return op.Kind != kind || op.ID == ru.op.ID || !slices.Equal(op.Groups, ru.op.Groups)
	})
}

// begin enters the first phase and ends the running operations of the given kinds, whose plans are
// now outdated.
func (ru run) begin(phase fleet.OperationPhase, ends ...fleet.OperationKind) operation.Step {
	s, _ := operation.Advance(ru.state, ru.op, phase, "")
	for _, kind := range ends {
		for _, other := range ru.others(kind) {
			if operation.Begun(other) {
				ended, _ := operation.Finish(ru.state, other, true, "operation "+ru.op.ID+" took over")
				s.Operations = append(s.Operations, ended.Operations...)
			}
		}
	}
	return s
}

func (ru run) wait(why string) (operation.Step, bool) { return operation.Wait(ru.op, why) }

func (ru run) finish(outcome string) (operation.Step, bool) {
	if p := ru.op.Cluster.Progress; p.Slots > 0 {
		outcome += fmt.Sprintf("; %s moved in %s (keys: %d)", text.Count(p.Slots, "slot"), seconds(p.Took), p.Keys)
	}
	if n := ru.op.Cluster.Progress.Evicted; n > 0 {
		outcome += "; the receiving shards evicted " + text.Count(int(n), "key") + " during the move"
	}
	s, due := operation.Finish(ru.state, ru.op, false, outcome)
	s.Events = []fleet.Event{operation.Completed(ru.state, ru.rec.Name, ru.op, "change", outcome)}
	return s, due
}

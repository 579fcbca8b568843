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
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Kinds returns the scale and reshard operations.
func Kinds() operation.Kinds {
	return operation.Kinds{{
		Name: fleet.OperationScale, Phases: []fleet.OperationPhase{fleet.OperationJoining, fleet.OperationMoving, fleet.OperationRemoving},
		Next: ofCluster(run.scale), Inherits: true, Undo: fleet.GroupSpec.WithSizeOf,
		Words: func(r fleet.Operation) string {
			return "scaling of cluster " + strings.Join(r.Groups, ", ")
		},
	}, {
		Name: fleet.OperationReshard, Phases: []fleet.OperationPhase{fleet.OperationMoving}, Next: ofCluster(run.reshard), KeepsSpec: true,
		Words: func(r fleet.Operation) string {
			return fmt.Sprintf("resharding of cluster %s (%s)", strings.Join(r.Groups, ", "), health.Count(Count(r.Cluster.Moves), "slot"))
		},
	}}
}

// run is one evaluation of an operation.
type run struct {
	view
	r fleet.Operation
	o operation.Options
}

// ofCluster wraps next so that it runs only if the cluster exists and has no running job.
func ofCluster(next func(run) (operation.Step, bool)) func(fleet.State, fleet.Operation, operation.Options) (operation.Step, bool) {
	return func(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
		v, why := viewOf(w, strings.Join(r.Groups, ", "))
		if why != "" {
			return operation.Finish(w, r, true, why)
		}
		switch done, busy := o.Job(r); {
		case done != nil:
			return run{v, r, o}.applyJobResult(*done)
		case busy:
			return operation.Step{}, false
		}
		return next(run{v, r, o})
	}
}

// others returns the cluster's other open operations of a kind, oldest first.
func (c run) others(kind fleet.OperationKind) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(c.w), func(r fleet.Operation) bool {
		return r.Kind != kind || r.ID == c.r.ID || !slices.Equal(r.Groups, c.r.Groups)
	})
}

// begin enters the first phase and ends the running operations of the given kinds, whose plans are
// now outdated.
func (c run) begin(phase fleet.OperationPhase, ends ...fleet.OperationKind) operation.Step {
	s, _ := operation.Advance(c.w, c.r, phase, "")
	for _, kind := range ends {
		for _, other := range c.others(kind) {
			if operation.Begun(other) {
				ended, _ := operation.Finish(c.w, other, true, "operation "+c.r.ID+" took over")
				s.Requests = append(s.Requests, ended.Requests...)
			}
		}
	}
	return s
}

func (c run) wait(why string) (operation.Step, bool) { return operation.Wait(c.r, why) }

func (c run) finish(outcome string) (operation.Step, bool) {
	if p := c.r.Cluster.Progress; p.Slots > 0 {
		outcome += fmt.Sprintf("; %s moved in %s (keys: %d)", health.Count(p.Slots, "slot"), seconds(p.Took), p.Keys)
	}
	if n := c.r.Cluster.Progress.Evicted; n > 0 {
		outcome += "; the receiving shards evicted " + health.Count(int(n), "key") + " during the move"
	}
	s, due := operation.Finish(c.w, c.r, false, outcome)
	s.Events = []fleet.Event{operation.Completed(c.w, c.rec.Name, c.r, "change", outcome)}
	return s, due
}

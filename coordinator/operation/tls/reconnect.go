package tls

import (
	"encoding/json"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// reconnects is the request's Result: the progress of the jobs that reset the links of its clusters.
type reconnects struct {
	// Running is the cluster whose job was started.
	Running string `json:"running,omitempty"`
	// Done holds, for each cluster, the TLS step at which its last job ended.
	Done map[string]int `json:"done"`
}

func reconnectsOf(op fleet.Operation) reconnects {
	re := reconnects{Done: map[string]int{}}
	_ = json.Unmarshal(op.Result, &re) // empty before the first job
	return re
}

func (re reconnects) into(op fleet.Operation) []fleet.Operation {
	op.Result, _ = json.Marshal(re) // cannot fail
	return []fleet.Operation{op}
}

// due reports whether a cluster has to reconnect before it goes to the stage to. After the last stage, that makes it ready
// for a switchover. At the stage switched, every instance has to see its peers' plaintext ports: their withdrawal in the
// next stage is what closes the plaintext bus links.
func (re reconnects) due(state fleet.State, rec fleet.Group, to fleet.TLSStage) bool {
	pending := rec.Cluster != nil && re.Done[rec.Name] != rec.TLS.Step
	return pending && (to == stage(rec.TLS) || to == fleet.TLSOn) && !turnsBack(health.Members(state, rec.Name), rec)
}

// run starts or follows the job of one cluster. It is not retried: links that stay down are a fault that the checks report.
func (re reconnects) run(state fleet.State, op fleet.Operation, group string, o operation.Options) (operation.Step, bool) {
	one := op
	one.Groups = []string{group}
	waits := "waiting for the links of " + group + " to reconnect"
	done, busy := o.Job(one)
	switch {
	case busy:
		return operation.Wait(op, waits)
	case done == nil:
		re.Running, op.Waits = group, waits
		return operation.Step{Operations: re.into(op), Job: &operation.Job{For: one, Task: operation.TaskReconnect}}, true
	}
	re.Running, re.Done[group] = "", state.Groups[group].TLS.Step
	op.Cluster.Round++
	s := operation.Step{Operations: re.into(op)}
	if done.Err != "" {
		s.Events = []fleet.Event{operation.Event(state, group, op, "not all links of "+group+" have reconnected after a TLS stage", done.Err+"; see redfleet verify "+group)}
	}
	return s, true
}

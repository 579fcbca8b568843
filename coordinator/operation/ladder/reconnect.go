package ladder

import (
	"encoding/json"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// reconnects is the request's Result: the progress of the jobs that reset the links of its clusters.
type reconnects struct {
	// Running is the cluster whose job was started.
	Running string `json:"running,omitempty"`
	// Done holds, for each cluster, the TLS step at which its last job ended.
	Done map[string]int `json:"done"`
}

func reconnectsOf(r fleet.Operation) reconnects {
	p := reconnects{Done: map[string]int{}}
	_ = json.Unmarshal(r.Result, &p) // empty before the first job
	return p
}

func (p reconnects) into(r fleet.Operation) []fleet.Operation {
	r.Result, _ = json.Marshal(p) // cannot fail
	return []fleet.Operation{r}
}

// due reports whether a cluster has to reconnect before it goes to the stage to. After the last stage, that makes it ready
// for a switchover. At the stage switched, every instance has to see its peers' plaintext ports: their withdrawal in the
// next stage is what closes the plaintext bus links.
func (p reconnects) due(w fleet.State, rec fleet.Group, to fleet.TLSStage) bool {
	return rec.Cluster != nil && p.Done[rec.Name] != rec.TLS.Step && (to == stage(rec.TLS) || to == fleet.TLSOn) && !turnsBack(instances(w, rec), rec)
}

// run starts or follows the job of one cluster. It is not retried: links that stay down are a fault that the checks report.
func (p reconnects) run(w fleet.State, r fleet.Operation, group string, o operation.Options) (operation.Step, bool) {
	one := r
	one.Groups = []string{group}
	waits := "waiting for the links of " + group + " to reconnect"
	done, busy := o.Job(one)
	switch {
	case busy:
		return operation.Wait(r, waits)
	case done == nil:
		p.Running, r.Waits = group, waits
		return operation.Step{Requests: p.into(r), Job: &operation.Job{For: one, Task: operation.TaskReconnect}}, true
	}
	p.Running, p.Done[group] = "", w.Groups[group].TLS.Step
	r.Cluster.Round++
	s := operation.Step{Requests: p.into(r)}
	if done.Err != "" {
		s.Events = []fleet.Event{operation.Event(w, group, r, "not all links of "+group+" have reconnected after a TLS stage", done.Err+"; see redfleet verify "+group)}
	}
	return s, true
}

package removal

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Removal is the plan for removing a group, and the output of `redfleet group remove -o json`.
type Removal struct {
	// ID identifies the operation, if one was created.
	ID    string `json:"id"`
	Group string `json:"group"`
	// Instances lists the instances to stop.
	Instances []Stopped `json:"instances"`
	// Refused and Warnings describe the blocking and the non-blocking problems.
	Refused  []string `json:"refused"`
	Warnings []string `json:"warnings"`
	// Phase and Outcome are the operation's status, which is final with `--wait`.
	Phase   fleet.OperationPhase `json:"phase"`
	Outcome string               `json:"outcome"`
}

// Stopped is one instance of a group that is removed.
type Stopped struct {
	Node string           `json:"node"`
	ID   fleet.InstanceID `json:"id"`
	Addr fleet.Addr       `json:"address"`
	Role string           `json:"role"`
	// Folder is the retained data directory under the agent's `data_dir`; empty for a sentinel.
	Folder string `json:"folder"`
}

// RemoveGroup plans a group's removal from Consul's records, since the spec may no longer list it.
func RemoveGroup(state fleet.State, name string) Removal {
	removal := Removal{Group: name, Instances: []Stopped{}, Refused: []string{}, Warnings: []string{}}
	_, recorded := state.Groups[name]
	if !recorded && !state.Parts().Named(name) {
		known := slices.Sorted(maps.Keys(state.Groups))
		removal.Refused = append(removal.Refused, fmt.Sprintf("the fleet has no group %q; it has %q", name, known))
		return removal
	}
	if op, leaves := plan.Leaving(state)[name]; leaves {
		removal.Refused = append(removal.Refused, fmt.Sprintf("operation %s is already removing it", op.ID))
	}
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		report := state.Reports[node]
		for _, inst := range state.Goals[node].Instances {
			if inst.Group == name && inst.Assigned == fleet.Running {
				removal.stop(node, inst, report)
			}
		}
		if !report.Alive && slices.ContainsFunc(removal.Instances, func(s Stopped) bool { return s.Node == node }) {
			removal.Warnings = append(removal.Warnings, node+" is not reporting; its instances of the group will stop as soon as its agent reaches Consul")
		}
	}
	if why := refuseWhileAdopting(state, name); why != "" && len(removal.Refused) == 0 {
		removal.Refused = append(removal.Refused, why)
	}
	if data := leftData(state, name); !recorded && len(data) > 0 {
		removal.Warnings = append(removal.Warnings, "existing data is kept in the directories "+strings.Join(data, ", "))
	}
	return removal
}

// refuseWhileAdopting returns a refusal for a group whose adoption is too recent to show in the reports, or "".
func refuseWhileAdopting(state fleet.State, name string) string {
	for _, op := range operation.Open(state) {
		if op.Kind == fleet.OperationAdopt && operation.Begun(op) && op.Paused == "" && op.Waits == "" && slices.Contains(op.Groups, name) {
			return "operation " + op.ID + " is adopting it"
		}
	}
	return plan.Unmoved(state, name)
}

func (r *Removal) stop(node string, inst fleet.InstanceGoal, report fleet.ReportRecord) {
	s := Stopped{Node: node, ID: inst.ID, Addr: inst.Addr, Role: "sentinel"}
	rep := report.Report.Instance(inst.ID)
	if inst.Kind == fleet.KindRedis {
		s.Role, s.Folder = "down", string(inst.ID)
		if report.Alive && rep != nil && rep.Redis != nil {
			s.Role = string(rep.Redis.Role)
		}
	}
	if report.Alive && rep != nil && rep.Under != "" {
		r.Refused = append(r.Refused, fmt.Sprintf("%s on %s was adopted and still runs under %s; %s", inst.ID, node, rep.Under, fleet.MoveAdvice(rep.Group)))
	}
	r.Instances = append(r.Instances, s)
}

// WithoutGroup returns the spec to write in the same transaction as the removal.
func WithoutGroup(rec fleet.SpecRecord, name string) fleet.SpecRecord {
	return operation.Without(rec, name)
}

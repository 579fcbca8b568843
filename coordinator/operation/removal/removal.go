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
func RemoveGroup(w fleet.State, name string) Removal {
	p := Removal{Group: name, Instances: []Stopped{}, Refused: []string{}, Warnings: []string{}}
	_, recorded := w.Groups[name]
	if !recorded && !w.Parts().Named(name) {
		known := slices.Sorted(maps.Keys(w.Groups))
		p.Refused = append(p.Refused, fmt.Sprintf("the fleet has no group %q; it has %q", name, known))
		return p
	}
	if r, leaves := plan.Leaving(w)[name]; leaves {
		p.Refused = append(p.Refused, fmt.Sprintf("operation %s is already removing it", r.ID))
	}
	for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
		report := w.Reports[node]
		for _, inst := range w.Goals[node].Instances {
			if inst.Group == name && inst.Assigned == fleet.Running {
				p.stop(node, inst, report)
			}
		}
		if !report.Alive && slices.ContainsFunc(p.Instances, func(s Stopped) bool { return s.Node == node }) {
			p.Warnings = append(p.Warnings, node+" is not reporting; its instances of the group will stop as soon as its agent reaches Consul")
		}
	}
	if why := refuseWhileAdopting(w, name); why != "" && len(p.Refused) == 0 {
		p.Refused = append(p.Refused, why)
	}
	if data := leftData(w, name); !recorded && len(data) > 0 {
		p.Warnings = append(p.Warnings, "existing data is kept in the directories "+strings.Join(data, ", "))
	}
	return p
}

// refuseWhileAdopting returns a refusal for a group whose adoption is too recent to show in the reports, or "".
func refuseWhileAdopting(w fleet.State, name string) string {
	for _, r := range operation.Open(w) {
		if r.Kind == fleet.OperationAdopt && operation.Begun(r) && r.Paused == "" && r.Waits == "" && slices.Contains(r.Groups, name) {
			return "operation " + r.ID + " is adopting it"
		}
	}
	return plan.Unmoved(w, name)
}

func (p *Removal) stop(node string, inst fleet.InstanceGoal, report fleet.ReportRecord) {
	s := Stopped{Node: node, ID: inst.ID, Addr: inst.Addr, Role: "sentinel"}
	rep := report.Report.Instance(inst.ID)
	if inst.Kind == fleet.KindRedis {
		s.Role, s.Folder = "down", string(inst.ID)
		if report.Alive && rep != nil && rep.Redis != nil {
			s.Role = string(rep.Redis.Role)
		}
	}
	if report.Alive && rep != nil && rep.Under != "" {
		p.Refused = append(p.Refused, fmt.Sprintf("%s on %s was adopted and still runs under %s; restart that unit first to move it to redfleet's unit", inst.ID, node, rep.Under))
	}
	p.Instances = append(p.Instances, s)
}

// WithoutGroup returns the spec to write in the same transaction as the removal.
func WithoutGroup(rec fleet.SpecRecord, name string) fleet.SpecRecord {
	return operation.Without(rec, name)
}

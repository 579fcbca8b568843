package fleet

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// GroupView is one group's share of the fleet's records, with nothing about other groups. The leader
// stores it under the group's key prefix, and readers assess it like the full records.
type GroupView struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	// By is the coordinator that wrote it.
	By string `json:"by"`
	// TooLarge is set if the other fields did not fit in a Consul value.
	TooLarge bool `json:"too_large,omitempty"`
	// Spec contains at most this group, and no passwords.
	Spec    *SpecRecord `json:"spec,omitempty"`
	Control *Control    `json:"control,omitempty"`
	Group   *Group      `json:"group,omitempty"`
	// Nodes holds the nodes associated with the group, by name.
	Nodes      map[string]NodeView `json:"nodes,omitempty"`
	Operations []Operation         `json:"requests,omitempty"`
	Problems   map[string]string   `json:"problems,omitempty"`
	// Locations is nil except on Kubernetes.
	Locations *Locations `json:"locations,omitempty"`
	Alerts    []Alert    `json:"alerts,omitempty"`
}

// NodeView is a node's goal and report with the instances of one group.
type NodeView struct {
	Goal   *Goal   `json:"goal,omitempty"`
	Report *Report `json:"report,omitempty"`
	// Alive, Index, Said and Problem are those of the ReportRecord.
	Alive   bool   `json:"alive,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	Said    uint64 `json:"said,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Silence is State.WhyUnresponsive.
	Silence string `json:"silence,omitempty"`
	// Signs is set while the agent's heartbeats are on time. Individual heartbeats are not copied.
	Signs bool `json:"signs,omitempty"`
}

// keepDoneOperations is the number of completed operations in an excerpt.
const keepDoneOperations = 5

// Groups returns the sorted names of all groups in the spec or the group records.
func (p Parts) Groups() []string {
	names := slices.Concat(slices.Collect(maps.Keys(p.specs)), slices.Collect(maps.Keys(p.state.Groups)))
	slices.Sort(names)
	return slices.Compact(names)
}

// GroupView extracts one group from the fleet's records.
func (p Parts) GroupView(keys Keys, group, by string) GroupView {
	state, v := p.state, GroupView{Format: Format, Name: group, By: by, Nodes: map[string]NodeView{}}
	var adopted Adoption
	if state.Spec != nil {
		var specs []GroupSpec
		if p.Named(group) {
			specs = []GroupSpec{p.specs[group]}
		}
		spec := state.Spec.visibleTo(group, specs)
		v.Spec, adopted = &spec, spec.Adopt[group]
	}
	if rec, ok := state.Groups[group]; ok {
		v.Group = &rec
		if rec.Adopted != nil {
			adopted = *rec.Adopted
		}
	}
	var newest uint64
	for node := range p.nodes[group] {
		n := state.nodeExcerpt(node, group, adopted)
		v.Nodes[node], newest = n, max(newest, state.Goals[node].Epoch, state.Reports[node].Report.Epoch)
	}
	v.thinLayouts()
	if state.Locations != nil {
		v.Locations = new(state.Locations.visibleTo(p.nodes[group]))
	}
	if state.Control != nil {
		v.Control = new(state.Control.visibleUpTo(newest))
	}
	v.Operations = requestsOf(state, group)
	v.Alerts = filter(state.Alerts, func(a *Alert) bool { return a.Group == group })
	if state.Problems[keys.Spec()] != "" { // the reason can name another group's part
		v.Problems = with(v.Problems, keys.Spec(), keys.Spec()+" cannot be read; run redfleet verify with a token for the whole fleet to see why")
	}
	for _, key := range []string{keys.Control(), keys.Group(group)} {
		if problem := state.Problems[key]; problem != "" {
			v.Problems = with(v.Problems, key, problem)
		}
	}
	return v
}

// thinLayouts keeps a cluster's layout in only one goal per epoch, to avoid quadratic growth.
func (v GroupView) thinLayouts() {
	kept := map[uint64]bool{}
	for _, node := range slices.Sorted(maps.Keys(v.Nodes)) {
		goal := v.Nodes[node].Goal
		for i := 0; goal != nil && i < len(goal.Instances); i++ {
			if inst := &goal.Instances[i]; kept[goal.Epoch] {
				inst.Cluster = nil
			} else {
				kept[goal.Epoch] = inst.Assigned == Running
			}
		}
	}
}

func with[V any](m map[string]V, key string, v V) map[string]V {
	if m == nil {
		m = map[string]V{}
	}
	m[key] = v
	return m
}

// nodeExcerpt returns the group's view of a node. Unmanaged instances appear only if the group
// adopts them.
func (st State) nodeExcerpt(node, group string, adopted Adoption) (n NodeView) {
	if goal, ok := st.Goals[node]; ok {
		n.Goal = new(goal.visibleTo(group))
	}
	rec, ok := st.Reports[node]
	if !ok {
		return n
	}
	report := rec.Report.visibleTo(group, adopted)
	n.Report = &report
	n.Alive = rec.Alive
	n.Index = rec.Index
	n.Said = rec.ChangeIndex
	n.Problem = rec.Problem
	n.Silence = st.WhyUnresponsive(node)
	age := st.Now.Sub(report.At)
	n.Signs = n.Alive && n.Silence == "" && age <= OldestReport && -age <= ClockAhead
	return n
}

func filter[T any](all []T, want func(*T) bool) (out []T) {
	for i := range all {
		if want(&all[i]) {
			out = append(out, all[i])
		}
	}
	return out
}

// requestsOf returns the group's open and most recently completed operations, oldest first. It also keeps all
// restores, imports and removals, which together show whether the group has partial data.
func requestsOf(state State, group string) (out []Operation) {
	for _, op := range state.Operations {
		if slices.Contains(op.Groups, group) || op.Into == group {
			out = append(out, op.visibleTo(group, state.Operations))
		}
	}
	slices.SortFunc(out, func(a, b Operation) int { return strings.Compare(a.ID, b.ID) })
	old := len(filter(out, func(op *Operation) bool { return op.Phase == OperationDone })) - keepDoneOperations
	return slices.DeleteFunc(out, func(op Operation) bool {
		if op.Phase == OperationDone {
			old--
		}
		return op.Phase == OperationDone && old >= 0 && op.Into == "" && op.Kind != OperationRemove
	})
}

// WithoutHeartbeat returns v without the fields that a heartbeat changes, for change detection.
func (v GroupView) WithoutHeartbeat() GroupView {
	v.Nodes = maps.Clone(v.Nodes)
	for name, n := range v.Nodes {
		if n.Signs && n.Said != 0 {
			report := *n.Report
			report.At, n.Index, n.Report = time.Time{}, 0, &report
			v.Nodes[name] = n
		}
	}
	return v
}

// State converts v to a State. It is valid while the coordinator that wrote v is the leader.
func (v GroupView) State(now time.Time) State {
	state := State{Now: now, Spec: v.Spec, Control: v.Control, Leader: &v.By, Groups: map[string]Group{}, Goals: map[string]Goal{},
		Reports: map[string]ReportRecord{}, Operations: map[string]Operation{}, Silent: map[string]MissedCheck{}, Problems: v.Problems,
		Locations: v.Locations, Alerts: v.Alerts}
	if v.Group != nil {
		state.Groups[v.Name] = *v.Group
	}
	for _, op := range v.Operations {
		state.Operations[op.ID] = op
	}
	for node, n := range v.Nodes {
		if n.Goal != nil {
			state.Goals[node] = *n.Goal
		}
		if n.Report == nil {
			continue
		}
		rec := ReportRecord{Report: *n.Report, Alive: n.Alive, Index: n.Index, ChangeIndex: n.Said, Problem: n.Problem}
		if signed := now.Add(-HeartbeatInterval); n.Signs && rec.Report.At.Before(signed) {
			rec.Report.At = signed
		}
		state.Reports[node] = rec
		for _, i := range rec.Report.Instances {
			if n.Silence != "" {
				state.Silent[QualifiedID(node, i.ID)] = MissedCheck{Why: n.Silence, Index: n.Index}
			}
		}
	}
	return state
}

// History holds one group's events by ID.
type History struct {
	Format int              `json:"format"`
	Events map[string]Event `json:"events"`
}

package api

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/alerts"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/replace/spare"
	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// Snapshot is a stream message: a full snapshot if Whole is set, otherwise a delta with null for
// removed entries.
type Snapshot struct {
	Whole      bool                        `json:"whole,omitempty"`
	Fleet      Fleet                       `json:"fleet"`
	Groups     map[string]*Group           `json:"groups,omitempty"`
	Nodes      map[string]*Node            `json:"nodes,omitempty"`
	Operations map[string]*operation.Entry `json:"operations,omitempty"`
	Events     map[string]*fleet.Event     `json:"events,omitempty"`
}

// Fleet is the fleet-wide part of a Snapshot.
type Fleet struct {
	Name        string        `json:"name"`
	Coordinator string        `json:"coordinator"`
	Now         time.Time     `json:"now"`
	Leader      *string       `json:"leader,omitempty"`
	Halted      string        `json:"halted,omitempty"`
	Failed      []fleet.Check `json:"failed"`
	// Alerts lists the alerts that are firing, the most urgent first. One that a node causes in several groups is listed once.
	Alerts []fleet.Alert `json:"alerts,omitempty"`
	// Coordinators lists the running coordinators.
	Coordinators []string `json:"coordinators,omitempty"`
	// AsOf is omitted until Consul first responds.
	AsOf time.Time `json:"as_of,omitzero"`
	Away string    `json:"away,omitempty"`
	// ConsulSummary says how many more servers Consul can lose, and ConsulWarnings lists its problems.
	ConsulSummary  string   `json:"consul_summary,omitempty"`
	ConsulWarnings []string `json:"consul_warnings,omitempty"`
}

// Group is a group's assessment, failed checks and spec.
type Group struct {
	fleet.Assessment
	Failed []fleet.Check    `json:"failed"`
	Spec   *fleet.GroupSpec `json:"spec"`
	// CannotRestart is why a rolling restart would be refused.
	CannotRestart string `json:"cannot_restart,omitempty"`
	// Interrupted is the restore or import that left the group with partial data.
	Interrupted *fleetstatus.Operation `json:"interrupted,omitempty"`
	// Outages is as in `replay --list`.
	Outages []replay.Outage `json:"outages,omitempty"`
	// UnhealthySince and FirstStep are set for a group that is degraded or down because of a fault.
	UnhealthySince time.Time `json:"unhealthy_since,omitzero"`
	FirstStep      string    `json:"first_step,omitempty"`
}

// Node is a node's status and the time of its last update.
type Node struct {
	fleetstatus.Node
	SaidAt time.Time `json:"said_at,omitzero"`
	// Spare and Replacement are omitted for a group-scoped caller, as in `redfleet status`.
	Spare       bool                     `json:"spare,omitempty"`
	Replacement *fleetstatus.Replacement `json:"replacement,omitempty"`
}

// fleetSnapshot returns the snapshot for a caller with fleet-wide access.
func fleetSnapshot(name string, snap *snapshot.Snapshot) Snapshot {
	d := emptySnapshot(snap)
	if snap.AsOf.IsZero() {
		return d
	}
	if h := snap.Consul; h != nil && snap.Away == "" {
		d.Fleet.ConsulSummary, d.Fleet.ConsulWarnings = fleetstatus.ConsulSummary(*h), fleetstatus.ConsulWarnings(h)
	}
	d.Fleet.Halted = fleetstatus.WhyHalted(snap.State)
	d.Fleet.Failed = append(d.Fleet.Failed, fleetstatus.New(snap.State, nil).WithBinaries(snap.State).Failed()...)
	d.Fleet.Alerts = alerts.Merge(name, alerts.Firing(name, snap.State, snap.Groups))
	d.add(name, snap.State, snap.Groups, snap, maps.Clone(snap.Events))
	for node, n := range d.Nodes {
		n.Spare = snap.State.IsSpare(node)
	}
	for _, r := range spare.Status(snap.State, "") {
		if n := d.Nodes[r.Node]; n != nil {
			n.Replacement = &r
		}
	}
	return d
}

// groupsSnapshot returns a snapshot limited to what the groups' key prefixes in Consul expose.
func groupsSnapshot(name string, snap *snapshot.Snapshot, groups []string) Snapshot {
	d, parts := emptySnapshot(snap), snap.State.Parts()
	known := parts.Groups()
	hidden := func(a fleet.Alert) bool { return !slices.Contains(groups, a.Group) }
	d.Fleet.Alerts = alerts.Merge(name, slices.DeleteFunc(alerts.Firing(name, snap.State, snap.Groups), hidden))
	for _, group := range groups {
		if !slices.Contains(known, group) {
			continue
		}
		state := parts.GroupView(fleet.KeysOf(name), group, "").State(snap.State.Now)
		events := map[string]fleet.Event{}
		for id, e := range snap.Events {
			if visible, ok := e.VisibleTo(group); ok {
				events[id] = visible
			}
		}
		d.add(name, state, assess.Fleet(state), snap, events)
	}
	return d
}

func emptySnapshot(snap *snapshot.Snapshot) Snapshot {
	return Snapshot{Fleet: Fleet{Leader: snap.State.Leader, Coordinators: snap.Coordinators, Failed: []fleet.Check{},
		AsOf: snap.AsOf, Away: snap.Away},
		Groups: map[string]*Group{}, Nodes: map[string]*Node{}, Operations: map[string]*operation.Entry{}, Events: map[string]*fleet.Event{}}
}

// add adds what a caller may see of snap. It modifies events.
func (s Snapshot) add(name string, state fleet.State, groups []fleet.Assessment, snap *snapshot.Snapshot, events map[string]fleet.Event) {
	replay.Explain(events)
	for id, e := range events {
		s.Events[id] = &e
	}
	status := fleetstatus.NewStatus(name, fleetstatus.WithBackups(groups)).WithFleet(state)
	for _, a := range status.Groups {
		s.Groups[a.Name] = &Group{Assessment: a, Failed: append([]fleet.Check{}, fleetstatus.Verdict{Checks: a.Checks}.Failed()...)}
	}
	s.addOutages(name, state, groups, events)
	for _, r := range status.Interrupted {
		s.Groups[r.Into].Interrupted = &r
	}
	for i := 0; state.Spec != nil && i < len(state.Spec.Spec.Groups); i++ {
		if spec := &state.Spec.Spec.Groups[i]; s.Groups[spec.Name] != nil {
			s.Groups[spec.Name].Spec, s.Groups[spec.Name].CannotRestart = spec, specdiff.CannotRestart(state, *spec)
		}
	}
	for _, n := range fleetstatus.NewNodes(name, state).WithOfflineSince(state, snap.Events).Nodes {
		if before := s.Nodes[n.Name]; before != nil {
			n.Instances = append(before.Instances, n.Instances...)
		}
		s.Nodes[n.Name] = &Node{Node: n, SaidAt: snap.ReportChanged[n.Name]}
	}
	for _, o := range kinds.All().List(name, state, true).Operations {
		if before := s.Operations[o.ID]; before != nil {
			o.Groups = append(before.Groups, o.Groups...)
		}
		s.Operations[o.ID] = &o
	}
}

// addOutages adds the groups' outages, and for an unhealthy group since when it is so and what to do.
func (s Snapshot) addOutages(name string, state fleet.State, groups []fleet.Assessment, events map[string]fleet.Event) {
	byGroup := replay.ByGroup(events)
	var unhealthy []fleet.Assessment
	for _, a := range groups {
		s.Groups[a.Name].Outages = replay.Outages(a.Name, byGroup[a.Name])
		if a.State == fleet.GroupDegraded || a.State == fleet.GroupDown {
			unhealthy = append(unhealthy, a)
		}
	}
	if len(unhealthy) == 0 {
		return
	}
	steps := alerts.FirstSteps(name, state, unhealthy)
	for _, a := range unhealthy {
		g := s.Groups[a.Name]
		g.FirstStep = steps[a.Name]
		if i := slices.IndexFunc(g.Outages, func(o replay.Outage) bool { return o.Ongoing }); i >= 0 {
			g.UnhealthySince = g.Outages[i].Began
		} else if g.FirstStep != "" {
			g.UnhealthySince = replay.UnrecordedSince(byGroup[a.Name], state.Now)
		}
	}
}

// encodedSnapshot is a JSON-encoded snapshot. Callers with the same scope share the snapshot and its cached
// deltas.
type encodedSnapshot struct {
	number uint64
	fleet  Fleet
	parts  map[string]part

	mu      sync.Mutex
	changes map[uint64][]byte
}

type part map[string]json.RawMessage

func partOf[T any](all map[string]T) part {
	out := make(part, len(all))
	for name, one := range all {
		out[name] = mustJSON(one)
	}
	return out
}

// since returns the changed entries, with null for removed ones.
func (p part) since(before part) part {
	out := part{}
	for name, now := range p {
		if !bytes.Equal(now, before[name]) {
			out[name] = now
		}
	}
	for name := range before {
		if p[name] == nil {
			out[name] = json.RawMessage("null")
		}
	}
	return out
}

// appendJSON appends p as a JSON object. json.Marshal would parse every entry again.
func (p part) appendJSON(text []byte) []byte {
	size := 0
	for name, entry := range p {
		size += len(name) + len(entry) + len(`"":,`)
	}
	text = append(slices.Grow(text, size), '{')
	for i, name := range slices.Sorted(maps.Keys(p)) {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(append(append(text, mustJSON(name)...), ':'), p[name]...)
	}
	return append(text, '}')
}

// since returns the encoded delta from before, or the full Snapshot if before is nil. The opening
// brace and Fleet are omitted.
func (s *encodedSnapshot) since(before *encodedSnapshot) []byte {
	if before == nil {
		before = &encodedSnapshot{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if text, cached := s.changes[before.number]; cached {
		return text
	}
	var text []byte
	if before.number == 0 {
		text = []byte(`,"whole":true`)
	}
	for name, p := range s.parts {
		if changed := p.since(before.parts[name]); len(changed) > 0 || before.number == 0 {
			text = changed.appendJSON(append(text, `,"`+name+`":`...))
		}
	}
	s.changes[before.number] = append(text, '}')
	return s.changes[before.number]
}

// snapshotCache caches one snapshot per scope for the newest requested snapshot.
type snapshotCache struct {
	fleet, coordinator string

	mu      sync.Mutex
	created uint64
	of      *snapshot.Snapshot
	by      map[string]func() *encodedSnapshot
}

// scope returns the comma-separated groups that h may see, or "" for all.
func scope(h rbac.Holder) string {
	if h.Fleet != rbac.None {
		return ""
	}
	return strings.Join(slices.Sorted(maps.Keys(h.Groups)), ",")
}

func (s *snapshotCache) get(snap *snapshot.Snapshot, scope string) *encodedSnapshot {
	s.mu.Lock()
	if s.of == nil || snap.Number > s.of.Number {
		s.of, s.by = snap, map[string]func() *encodedSnapshot{}
	}
	if s.by[scope] == nil {
		s.created++
		newest, number := s.of, s.created
		s.by[scope] = sync.OnceValue(func() *encodedSnapshot { return s.encode(newest, scope, number) })
	}
	get := s.by[scope]
	s.mu.Unlock()
	return get()
}

func (s *snapshotCache) encode(snap *snapshot.Snapshot, scope string, number uint64) *encodedSnapshot {
	var d Snapshot
	if scope == "" {
		d = fleetSnapshot(s.fleet, snap)
	} else {
		d = groupsSnapshot(s.fleet, snap, strings.Split(scope, ","))
	}
	d.Fleet.Name, d.Fleet.Coordinator = s.fleet, s.coordinator
	return &encodedSnapshot{number: number, fleet: d.Fleet, changes: map[uint64][]byte{},
		parts: map[string]part{"groups": partOf(d.Groups), "nodes": partOf(d.Nodes), "operations": partOf(d.Operations), "events": partOf(d.Events)}}
}

package api

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/picture"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/role"
	"github.com/redfleet/redfleet/internal/verdict"
)

// Picture is what the stream sends: all with Whole, else what has changed, and null for what is gone.
type Picture struct {
	Whole      bool                        `json:"whole,omitempty"`
	Fleet      Fleet                       `json:"fleet"`
	Groups     map[string]*Group           `json:"groups,omitempty"`
	Nodes      map[string]*Node            `json:"nodes,omitempty"`
	Operations map[string]*operation.Entry `json:"operations,omitempty"`
	Events     map[string]*fleet.Event     `json:"events,omitempty"`
}

// Fleet is what belongs to no group.
type Fleet struct {
	Name        string        `json:"name"`
	Coordinator string        `json:"coordinator"`
	Now         time.Time     `json:"now"`
	Leader      *string       `json:"leader,omitempty"`
	Halted      string        `json:"halted,omitempty"`
	Failed      []fleet.Check `json:"failed"`
	// AsOf is left out before Consul's first answer.
	AsOf time.Time `json:"as_of,omitzero"`
	Away string    `json:"away,omitempty"`
}

// Group is one with its failed checks and its spec.
type Group struct {
	fleet.Assessment
	Failed []fleet.Check    `json:"failed"`
	Spec   *fleet.GroupSpec `json:"spec"`
}

// Node is one with the time of its last news.
type Node struct {
	verdict.Node
	SaidAt time.Time `json:"said_at,omitzero"`
}

// draw gives what somebody sees who may see the whole fleet.
func draw(name string, p *picture.Picture) Picture {
	d := blank(p)
	if p.AsOf.IsZero() {
		return d
	}
	d.Fleet.Halted, d.Fleet.Failed = verdict.Foreign(p.World), append(d.Fleet.Failed, verdict.New(p.World, nil).WithBinaries(p.World).Failed()...)
	d.add(name, p.World, p.Groups, p.Said)
	for id, e := range p.Events {
		d.Events[id] = &e
	}
	return d
}

// drawGroups gives no more of them than their folders in Consul do.
func drawGroups(name string, p *picture.Picture, groups []string) Picture {
	d, parts := blank(p), p.World.Parts()
	known := parts.Groups()
	for _, group := range groups {
		if !slices.Contains(known, group) {
			continue
		}
		w := parts.Excerpt(fleet.KeysOf(name), group, "").World(p.World.Now)
		d.add(name, w, assess.Fleet(w), p.Said)
		for id, e := range p.Events {
			if visible, ok := e.VisibleTo(group); ok {
				d.Events[id] = &visible
			}
		}
	}
	return d
}

func blank(p *picture.Picture) Picture {
	return Picture{Fleet: Fleet{Leader: p.World.Leader, Failed: []fleet.Check{}, AsOf: p.AsOf, Away: p.Away},
		Groups: map[string]*Group{}, Nodes: map[string]*Node{}, Operations: map[string]*operation.Entry{}, Events: map[string]*fleet.Event{}}
}

func (d Picture) add(name string, w fleet.World, groups []fleet.Assessment, said map[string]time.Time) {
	for _, a := range verdict.NewStatus(name, verdict.WithBackups(groups)).Groups {
		d.Groups[a.Name] = &Group{Assessment: a, Failed: append([]fleet.Check{}, verdict.Verdict{Checks: a.Checks}.Failed()...)}
	}
	for i := 0; w.Spec != nil && i < len(w.Spec.Spec.Groups); i++ {
		if spec := &w.Spec.Spec.Groups[i]; d.Groups[spec.Name] != nil {
			d.Groups[spec.Name].Spec = spec
		}
	}
	for _, n := range verdict.NewNodes(name, w).Nodes {
		if before := d.Nodes[n.Name]; before != nil {
			n.Instances = append(before.Instances, n.Instances...)
		}
		d.Nodes[n.Name] = &Node{n, said[n.Name]}
	}
	for _, o := range kinds.All().List(name, w, true).Operations {
		if before := d.Operations[o.ID]; before != nil {
			o.Groups = append(before.Groups, o.Groups...)
		}
		d.Operations[o.ID] = &o
	}
}

// sheet is a picture as some callers may see it, each thing in JSON already. It is made once for all of them,
// and so is the way to it from an earlier one.
type sheet struct {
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

// since has null for what is gone.
func (p part) since(before part) part {
	out := part{}
	for name, now := range p {
		if !bytes.Equal(now, before[name]) {
			out[name] = now
		}
	}
	for name := range before {
		if p[name] == nil {
			out[name] = nil
		}
	}
	return out
}

// since is the Picture for somebody who has an earlier sheet, or none, without its first brace and its Fleet.
func (s *sheet) since(before *sheet) []byte {
	if before == nil {
		before = &sheet{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if text, made := s.changes[before.number]; made {
		return text
	}
	var text []byte
	if before.number == 0 {
		text = []byte(`,"whole":true`)
	}
	for name, p := range s.parts {
		if changed := p.since(before.parts[name]); len(changed) > 0 || before.number == 0 {
			text = slices.Concat(text, []byte(`,"`+name+`":`), mustJSON(changed))
		}
	}
	s.changes[before.number] = append(text, '}')
	return s.changes[before.number]
}

// sheets are those of the newest picture that somebody has asked for.
type sheets struct {
	fleet, coordinator string

	mu   sync.Mutex
	made uint64
	of   *picture.Picture
	by   map[string]func() *sheet
}

// scope names what a holder sees: some groups, or all where it is empty.
func scope(h role.Holder) string {
	if h.Fleet != role.None {
		return ""
	}
	return strings.Join(slices.Sorted(maps.Keys(h.Groups)), ",")
}

func (s *sheets) sheet(p *picture.Picture, scope string) *sheet {
	s.mu.Lock()
	if s.of == nil || p.Number > s.of.Number {
		s.of, s.by = p, map[string]func() *sheet{}
	}
	if s.by[scope] == nil {
		s.made++
		newest, number := s.of, s.made
		s.by[scope] = sync.OnceValue(func() *sheet { return s.make(newest, scope, number) })
	}
	get := s.by[scope]
	s.mu.Unlock()
	return get()
}

func (s *sheets) make(p *picture.Picture, scope string, number uint64) *sheet {
	var d Picture
	if scope == "" {
		d = draw(s.fleet, p)
	} else {
		d = drawGroups(s.fleet, p, strings.Split(scope, ","))
	}
	d.Fleet.Name, d.Fleet.Coordinator = s.fleet, s.coordinator
	return &sheet{number: number, fleet: d.Fleet, changes: map[uint64][]byte{},
		parts: map[string]part{"groups": partOf(d.Groups), "nodes": partOf(d.Nodes), "operations": partOf(d.Operations), "events": partOf(d.Events)}}
}

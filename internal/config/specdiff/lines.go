package specdiff

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Effect is the impact of a plan line on a group's clients.
type Effect string

// The effects.
const (
	// Live stops no serving process.
	Live Effect = "live"
	// Restart restarts servers.
	Restart Effect = "restart"
	// Failover moves the master to another node.
	Failover Effect = "failover"
	// MovesData evicts keys, syncs a new replica, or creates a group over existing data.
	MovesData Effect = "moves data"
	// Refused blocks the whole plan.
	Refused Effect = "refused"
)

// Line is one difference between the current and desired state.
type Line struct {
	Group string   `json:"group"`
	Nodes []string `json:"nodes"`
	// Key is a spec key, or empty if To describes what happens to the whole group. From and To are empty if unset.
	// Effect is `live`, `restart`, `failover`, `moves data` or `refused`.
	Key    string `json:"key"`
	From   string `json:"from"`
	To     string `json:"to"`
	Effect Effect `json:"effect"`
	Reason string `json:"reason"`
	// Destructive marks a line that ends or deletes backups, or deletes a user, for which apply needs confirmation.
	Destructive bool `json:"-"`
}

// Change describes the difference.
func (l Line) Change() string {
	if l.Key == "" {
		return displayNames.Replace(l.To)
	}
	return fmt.Sprintf("%s: %s → %s", l.Key, l.FormatValue(l.From), l.FormatValue(l.To))
}

// FormatValue shows a directive with one value as a plan does, and not as the list in which it is stored.
func (l Line) FormatValue(value string) string {
	var list []string
	if strings.HasPrefix(l.Key, "config.") && json.Unmarshal([]byte(value), &list) == nil && len(list) == 1 {
		return quoted(list[0])
	}
	return orUnset(withUnit(strings.TrimPrefix(l.Key, "config."), value))
}

// String formats the whole line.
func (l Line) String() string {
	return strings.Join(strings.Fields(fmt.Sprintf("%s %s %s (%s)", l.Group, strings.Join(l.Nodes, ","), l.Change(), l.Effect)), " ")
}

// Lines returns all changes, sorted by group. initial holds the operator's initial masters.
func (p Plan) Lines(state fleet.State, initial map[string]string) []Line {
	var now fleet.SpecRecord
	if state.Spec != nil {
		now = *state.Spec
	}
	lines := append(append([]Line{}, p.refusals...), p.policies...)
	lines = append(lines, p.TLS...)
	parts := state.Parts()
	for _, g := range p.Make {
		lines = append(lines, p.createLine(parts.Of(g.Name), g))
	}
	for _, g := range p.Remake {
		l := p.createLine(parts.Of(g.Name), g)
		l.To, l.Reason = "made anew", "it never served; its instances are stopped"+p.keptData(g.Name)
		if l.Effect == Live {
			l.Effect = Restart
		}
		lines = append(lines, l)
	}
	for _, name := range p.Drop {
		g, _ := now.Spec.Group(name)
		lines = append(lines, Line{Group: name, Nodes: nodesOf(g), To: "taken down", Effect: Live, Reason: "it never served" + p.keptData(name)})
	}
	for _, r := range p.Reshape {
		lines = append(lines, r.Lines()...)
	}
	for _, s := range p.Scale {
		lines = append(lines, s.Lines()...)
	}
	for _, s := range p.Set {
		lines = append(lines, s.lines(parts.Of(s.Group.Name))...)
	}
	for _, g := range p.Keep {
		lines = append(lines, p.restatedLines(g.Name)...)
	}
	for _, name := range slices.Sorted(maps.Keys(initial)) {
		if was := now.Override(name); was != initial[name] {
			lines = append(lines, Line{Group: name, Nodes: []string{initial[name]}, Key: "initial master", From: was, To: initial[name], Effect: Live, Reason: "chosen by an operator"})
		}
	}
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.Group, b.Group) })
	return lines
}

func (p Plan) createLine(state fleet.State, g fleet.GroupSpec) Line {
	l := Line{Group: g.Name, Nodes: nodesOf(g), To: fmt.Sprintf("made: %s at port %d", g.Topology, g.Port), Effect: Live, Reason: "new group"}
	if held := dataOn(state, g.Name); len(held) > 0 {
		l.Effect = MovesData
		l.Reason = "data for this group name exists on " + strings.Join(held, ", ") + "; the replicas sync from the initial master"
	}
	return l
}

func (p Plan) keptData(group string) string {
	if len(p.Data[group]) == 0 {
		return ""
	}
	return "; its data on " + strings.Join(p.Data[group], ", ") + " is kept"
}

func nodesOf(g fleet.GroupSpec) []string {
	return append([]string{}, slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Nodes, g.Sentinel.Nodes))))...)
}

func (s Set) lines(state fleet.State) (lines []Line) {
	name, nodes := s.Group.Name, serverNodes(state, s.Group)
	if s.Rolls {
		nodes = s.restarted(state)
	}
	for _, d := range s.Changes {
		l := Line{Group: name, Nodes: nodes, Key: d.key(), From: d.From, To: d.To, Effect: Restart, Reason: "the engine reads it only at startup"}
		if d.Live && s.Rolls {
			l.Reason = "applied by the rollout"
		} else if d.Live {
			l.Effect, l.Reason = Live, "applied with CONFIG SET and saved"
		}
		lines = append(lines, l)
	}
	lines = append(lines, s.upgradeLines()...)
	if len(s.Changes) == 0 && s.Upgrade == nil {
		l := Line{Group: name, Nodes: nodes, To: "its settings once more", Effect: Live, Reason: "manual changes are reverted"}
		if s.Rolls {
			l.Reason = "supersedes the rollout in progress for this group"
		}
		if s.Rolls && len(nodes) > 0 {
			l.Effect = Restart
		}
		lines = append(lines, l)
	}
	if s.Evicts != "" {
		lines = append(lines, Line{Group: name, Nodes: nodes, To: "keys can go", Effect: MovesData, Reason: s.Evicts})
	}
	return append(lines, s.moveLines(state, nodes)...)
}

// Diff returns a line, without Effect, for each key that differs.
func Diff(old, next fleet.GroupSpec) (lines []Line) {
	if reflect.DeepEqual(old, next) { // much faster than settings
		return nil
	}
	a, b := settings(old), settings(next)
	keys := maps.Clone(a)
	maps.Copy(keys, b)
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if a[k] != b[k] {
			lines = append(lines, Line{Group: next.Name, Nodes: []string{}, Key: k, From: a[k], To: b[k]})
		}
	}
	return lines
}

// diffKeys is Diff for the keys of one class.
func diffKeys(old, next fleet.GroupSpec, class fleet.KeyClass) []Line {
	return Diff(fleet.GroupSpec{}.WithKeysOf(old, class), fleet.GroupSpec{}.WithKeysOf(next, class))
}

// DiffSpecs is Diff for whole specs. An added or removed group is one line.
func DiffSpecs(old, next fleet.Spec) []Line {
	lines, was := []Line{}, map[string]fleet.GroupSpec{}
	for _, g := range old.WithDefaults().Groups {
		was[g.Name] = g
	}
	for _, g := range next.WithDefaults().Groups {
		if before, had := was[g.Name]; had {
			lines = append(lines, Diff(before, g)...)
		} else {
			lines = append(lines, Line{Group: g.Name, Nodes: nodesOf(g), To: "added"})
		}
		delete(was, g.Name)
	}
	for name, g := range was {
		lines = append(lines, Line{Group: name, Nodes: nodesOf(g), To: "removed"})
	}
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.Group, b.Group) })
	return lines
}

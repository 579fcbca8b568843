package revisions

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

// edit is one difference between two specs of a group. Each node is an edit of its own.
type edit struct {
	from, to string
	// text describes the edit as the reversal of an earlier one.
	text string
	// addsNode is the node that it adds, if any.
	addsNode string
}

// edits compares two specs of a group, by key. nil stands for a spec without the group.
func edits(old, next *fleet.GroupSpec) map[string]edit {
	out := map[string]edit{}
	switch {
	case reflect.DeepEqual(old, next):
		return out
	case old == nil:
		return map[string]edit{"": {to: "present", text: "creates the removed group again"}}
	case next == nil:
		return map[string]edit{"": {from: "present"}}
	}
	for _, l := range specdiff.Diff(*old, *next) {
		if l.Key != "nodes" && l.Key != "sentinel.nodes" {
			out[l.Key] = edit{from: l.From, to: l.To, text: "sets " + l.Change()}
		}
	}
	was, is := slices.Concat(old.Nodes, old.Sentinel.Nodes), slices.Concat(next.Nodes, next.Sentinel.Nodes)
	for _, node := range slices.Concat(was, is) {
		if !slices.Contains(was, node) {
			out["node "+node] = edit{to: "present", text: "puts the removed node " + node + " back", addsNode: node}
		} else if !slices.Contains(is, node) {
			out["node "+node] = edit{from: "present", text: "removes the added node " + node}
		}
	}
	return out
}

func byName(spec fleet.Spec) map[string]*fleet.GroupSpec {
	out, groups := map[string]*fleet.GroupSpec{}, spec.WithDefaults().Groups
	for i := range groups {
		out[groups[i].Name] = &groups[i]
	}
	return out
}

// Undone returns a warning for each earlier change that applying next would reverse, as an outdated file does: a removed
// node that comes back, or any value that a command other than apply has changed. list may be empty.
func Undone(list []Revision, state fleet.State, next fleet.Spec) (warnings []string) {
	if state.Spec == nil {
		return nil
	}
	now, pending := byName(state.Spec.Spec), map[string]map[string]edit{}
	for name, g := range byName(next) {
		if changed := edits(now[name], g); len(changed) > 0 {
			pending[name] = changed
		}
	}
	groups := slices.Sorted(maps.Keys(pending))
	warn := func(group, earlier string, texts []string) {
		if slices.Sort(texts); len(texts) > 0 {
			warnings = append(warnings, fmt.Sprintf("group %s: this spec undoes %s: it %s", group, earlier, strings.Join(texts, ", and ")))
		}
	}
	for i := len(list) - 1; i > 0 && list[i-1].Readable() && len(groups) > 0; i-- {
		before, after := byName(list[i-1].Spec), byName(list[i].Spec)
		for _, group := range groups {
			warn(group, list[i].describe(), takeReversed(pending[group], edits(before[group], after[group]), list[i].Command == "apply"))
		}
	}
	for _, group := range groups { // the group's record knows removals that are older than the history
		var texts []string
		for _, e := range pending[group] {
			if m := state.Groups[group].Members; m != nil && slices.Contains(m.Retired, e.addsNode) {
				texts = append(texts, e.text)
			}
		}
		warn(group, "an earlier change", texts)
	}
	return warnings
}

// Reverted returns a line for each change after the revision seen that applying next would reverse.
func Reverted(list []Revision, seen int, next fleet.Spec) (lines []string) {
	if len(list) == 0 {
		return nil
	}
	now, wanted := byName(list[len(list)-1].Spec), byName(next)
	for _, group := range slices.Sorted(maps.Keys(wanted)) {
		pending := edits(now[group], wanted[group])
		if g := wanted[group]; g.Place != nil && len(g.Nodes) == 0 { // the group keeps its nodes
			maps.DeleteFunc(pending, func(key string, _ edit) bool { return strings.HasPrefix(key, "node ") })
		}
		for i := len(list) - 1; i > 0 && list[i].Number > seen && list[i-1].Readable(); i-- {
			texts := takeReversed(pending, edits(byName(list[i-1].Spec)[group], byName(list[i].Spec)[group]), false)
			for _, text := range slices.Sorted(slices.Values(texts)) {
				lines = append(lines, fmt.Sprintf("group %s: it %s, which undoes %s", group, text, list[i].describe()))
			}
		}
	}
	return lines
}

// takeReversed returns the texts of the pending edits that reverse an earlier one, and removes them. It also removes those
// whose key an apply has set: the operator's file was up to date then.
func takeReversed(pending, earlier map[string]edit, applied bool) (texts []string) {
	for key, was := range earlier {
		e, found := pending[key]
		switch {
		case !found:
		case applied && e.addsNode == "":
			delete(pending, key)
		case e.to == was.from:
			texts = append(texts, e.text)
			delete(pending, key)
		}
	}
	return texts
}

func (r Revision) describe() string {
	if r.Command == "" {
		return fmt.Sprintf("revision %d", r.Number)
	}
	return fmt.Sprintf("redfleet %s (revision %d, by %s at %s)", r.Command, r.Number, r.By, r.At.UTC().Format(time.DateTime+" MST"))
}

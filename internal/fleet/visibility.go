package fleet

import (
	"reflect"
	"slices"
	"strings"
)

// This file decides what a token for one group may read of records that several groups share. Each field of such a
// record has a `view` tag, and stays hidden without one. Values that belong to one group, such as its spec, record and
// instances, are copied whole.

// The values of a `view` tag.
const (
	viewAlways = "always"
	// viewOwn shows a field only if the record concerns no other group.
	viewOwn = "own"
	// viewNested leaves the decision to the tags of the field's type.
	viewNested = "nested"
	// viewFiltered hides the value. The record's visibleTo method adds the group's part of it.
	viewFiltered = "filtered"
	viewNever    = "never"
)

// viewTags holds the tags of the shared records by field index, because parsing them for each copy would be slow.
var viewTags = viewTagsOf(SpecRecord{}, Spec{}, FleetSpec{}, Control{}, Goal{}, Report{}, Locations{},
	Operation{}, Rotation{}, Certify{}, Event{}, Audit{})

func viewTagsOf(records ...any) map[reflect.Type][]string {
	tags := map[reflect.Type][]string{}
	for _, record := range records {
		t := reflect.TypeOf(record)
		for i := range t.NumField() {
			tags[t] = append(tags[t], t.Field(i).Tag.Get("view"))
		}
	}
	return tags
}

// visibleFields returns the fields of record that their tags show. own is set if the record concerns only one group.
func visibleFields[T any](record T, own bool) (visible T) {
	copyVisible(reflect.ValueOf(&visible).Elem(), reflect.ValueOf(&record).Elem(), own)
	return visible
}

func copyVisible(to, from reflect.Value, own bool) {
	for i, tag := range viewTags[from.Type()] {
		switch {
		case tag == viewAlways, tag == viewOwn && own:
			to.Field(i).Set(from.Field(i))
		case tag == viewNested:
			copyVisible(to.Field(i), from.Field(i), own)
		}
	}
}

// withheld replaces a text that can mention other groups.
const withheld = "(hidden because it involves other groups)"

// visibleTo returns the spec record with only the given group, and without passwords.
func (r SpecRecord) visibleTo(group string, specs []GroupSpec) SpecRecord {
	v := visibleFields(r, false)
	v.Spec.Groups, v.InitialMaster, v.Adopt = specs, entryOf(r.InitialMaster, group), entryOf(r.Adopt, group)
	return v
}

// visibleUpTo returns the control record as of the newest epoch that concerns a group. Plans for other groups advance it too.
func (c Control) visibleUpTo(epoch uint64) Control {
	v := visibleFields(c, false)
	v.Committed = min(c.Committed, epoch)
	return v
}

// visibleTo returns a node's goal with only the given group's instances and purges.
func (g Goal) visibleTo(group string) Goal {
	v := visibleFields(g, false)
	v.Instances = filter(g.Instances, func(i *InstanceGoal) bool { return i.Group == group })
	v.Purge = filter(g.Purge, func(p *Purge) bool { return p.Group == group })
	return v
}

// visibleTo returns the facts about a node, and only those of its instances that the group runs or adopts.
func (r Report) visibleTo(group string, adopted Adoption) Report {
	v := visibleFields(r, false)
	v.Instances = filter(r.Instances, func(i *InstanceReport) bool { return i.Group == group })
	v.Foreign = filter(r.Foreign, func(u *Unmanaged) bool {
		return slices.ContainsFunc(adopted.Instances, func(i AdoptedInstance) bool {
			return i.Node == v.Node && i.From.Unit == u.Unit
		})
	})
	return v
}

// visibleTo returns an operation as one of its groups may see it. all are the operations that it may be waiting for.
func (op Operation) visibleTo(group string, all map[string]Operation) Operation {
	own := len(op.Groups) <= 1
	o := visibleFields(op, own)
	o.Groups = []string{group}
	if op.Into == group {
		o.Into, o.Groups = group, nil
	}
	if !own {
		o.Waits, o.Outcome = withhold(op.Waits), withhold(op.Outcome)
		return o
	}
	for id, other := range all {
		if len(other.Groups) > 1 && strings.Contains(op.Waits, id) {
			o.Waits = "waiting for " + id + " " + withheld
		}
	}
	return o
}

func withhold(text string) string {
	if text == "" {
		return ""
	}
	return withheld
}

// VisibleTo returns an event as a group may see it. It returns false for an event that does not name the group, or
// whose kind is not listed here.
func (e Event) VisibleTo(group string) (Event, bool) {
	groups := e.Groups()
	if !slices.Contains(groups, group) || e.IsAuditedRead() {
		return Event{}, false
	}
	if e.Kind == EventAudit && e.Audit != nil {
		return e.Audit.visibleTo(group).Event(), true
	}
	if !slices.Contains([]EventKind{"", EventFailover, EventAlert, EventSummary, EventSentinel, EventTrace}, e.Kind) {
		return Event{}, false
	}
	v := visibleFields(e, len(groups) == 1 && !e.SharedWhy)
	v.Group = group
	switch {
	case len(groups) > 1 && e.Code != CodeNodeOffline && e.Code != CodeNodeOnline: // these name only the node
		v.What = actionOf(e.What, slices.DeleteFunc(groups, func(name string) bool { return name == group })) + withheld
	case len(groups) > 1, e.SharedWhy:
		v.What, v.Code, v.Why = e.What, e.Code, withhold(e.Why)
	}
	return v, true
}

// actionOf returns the beginning of an event's text, as in "paused ", unless that names one of the hidden groups.
func actionOf(what string, hidden []string) string {
	action, _, _ := strings.Cut(what, ":")
	if slices.ContainsFunc(strings.FieldsFunc(action, isListSeparator), func(word string) bool { return slices.Contains(hidden, word) }) {
		return ""
	}
	return action + " "
}

// visibleTo returns who ran which command, and what it changed in the group. Arguments can name any group, so they are left out.
func (a Audit) visibleTo(group string) Audit {
	v := visibleFields(a, false)
	v.Args, v.Groups, v.Operations = []string{}, []string{group}, []string{}
	v.Changes = filter(a.Changes, func(line *string) bool { return strings.HasPrefix(*line, group+": ") })
	return v
}

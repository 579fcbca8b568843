package fleet

import (
	"slices"
	"strings"
)

// This file is the allow-list of what a token for one group may read of records that several groups share. Each
// function copies the permitted fields into a new value, so a field that is added to a record stays hidden until it
// is listed here. Values that belong to one group, such as its spec, record and instances, are copied whole.

// withheld replaces a text that can mention other groups.
const withheld = "(hidden because it involves other groups)"

// visibleTo returns the spec record with only the given group, and without passwords.
func (r SpecRecord) visibleTo(group string, specs []GroupSpec) SpecRecord {
	return SpecRecord{Format: r.Format, Spec: Spec{Fleet: FleetSpec{Name: r.Spec.Fleet.Name}, Groups: specs},
		InitialMaster: entryOf(r.InitialMaster, group), Adopt: entryOf(r.Adopt, group)}
}

// visibleUpTo returns the control record as of the newest epoch that concerns a group. Plans for other groups advance it too.
func (c Control) visibleUpTo(epoch uint64) Control {
	return Control{Format: c.Format, FleetID: c.FleetID, Committed: min(c.Committed, epoch), Recipient: c.Recipient}
}

// visibleTo returns a node's goal with only the given group's instances and purges.
func (g Goal) visibleTo(group string) Goal {
	return Goal{Format: g.Format, FleetID: g.FleetID, Node: g.Node, Epoch: g.Epoch, Drained: g.Drained,
		Instances: filter(g.Instances, func(i *InstanceGoal) bool { return i.Group == group }),
		Purge:     filter(g.Purge, func(p *Purge) bool { return p.Group == group })}
}

// visibleTo returns the facts about a node, and only those of its instances that the group runs or adopts.
func (r Report) visibleTo(group string, adopted Adoption) Report {
	r = r
	return Report{Format: r.Format, Node: r.Node, Agent: r.Agent, Boot: r.Boot, MachineID: r.MachineID, Address: r.Address,
		Protocol: r.Protocol, KnowsSecureSite: r.KnowsSecureSite, KnowsSentinelAccess: r.KnowsSentinelAccess,
		KnowsFaultResponses: r.KnowsFaultResponses, KnowsCutover: r.KnowsCutover,
		Hostname: r.Hostname, HTTP: r.HTTP, At: r.At, News: r.News, FleetID: r.FleetID, Epoch: r.Epoch, Problem: r.Problem,
		Code: r.Code, Zone: r.Zone, Cores: r.Cores, Memory: r.Memory, KnowsTLS: r.KnowsTLS, Labels: r.Labels, Priority: r.Priority,
		KnowsStats: r.KnowsStats, HTTPSIssuer: r.HTTPSIssuer,
		KnowsModules: r.KnowsModules, Modules: r.Modules,
		Engines: r.Engines, OtherEngines: r.OtherEngines, Keys: r.Keys, OwnKey: r.OwnKey, KnowsSocket: r.KnowsSocket, DeletedBinary: r.DeletedBinary,
		KnowsLostAfter: r.KnowsLostAfter, KnowsSynchronous: r.KnowsSynchronous,
		Instances: filter(r.Instances, func(i *InstanceReport) bool { return i.Group == group }),
		Foreign: filter(r.Foreign, func(u *Unmanaged) bool {
			return slices.ContainsFunc(adopted.Instances, func(i AdoptedInstance) bool { return i.Node == r.Node && i.From.Unit == u.Unit })
		}), KnowsSecureAdoption: r.KnowsSecureAdoption, KnowsDefaultUser: r.KnowsDefaultUser}
}

// visibleTo returns an operation as one of its groups may see it. all are the operations that it may be waiting for.
func (op Operation) visibleTo(group string, all map[string]Operation) Operation {
	o := Operation{Format: op.Format, ID: op.ID, Kind: op.Kind, By: op.By, At: op.At, Node: op.Node, With: op.With, To: op.To,
		Code: op.Code, Parent: op.Parent, Favored: op.Favored, Release: op.Release,
		Agreed: op.Agreed, Force: op.Force, Within: op.Within, Ask: op.Ask, Rollout: op.Rollout, Windows: op.Windows, Part: op.Part,
		Groups: []string{group}, Phase: op.Phase, Since: op.Since, Paused: op.Paused, Halted: op.Halted, Resumed: op.Resumed, Refused: op.Refused,
		Aborted: op.Aborted, Extend: op.Extend, SkipGates: op.SkipGates, Gate: op.Gate,
		Rotation: Rotation{Back: op.Rotation.Back, Grace: op.Rotation.Grace, Without: op.Rotation.Without, Recipient: op.Rotation.Recipient, KeyNodes: op.Rotation.KeyNodes}}
	if op.Into == group {
		o.Into, o.Groups = group, nil
	}
	if len(op.Groups) > 1 {
		o.Waits, o.Outcome = withhold(op.Waits), withhold(op.Outcome)
		return o
	}
	o.Waits = op.Waits
	o.Outcome = op.Outcome
	o.Result = op.Result
	o.Cluster = op.Cluster
	o.Site = op.Site
	o.Resync = op.Resync
	o.Rotation.User = op.Rotation.User
	o.Certify = Certify{Add: op.Certify.Add, Revoke: op.Certify.Revoke}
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
	if !slices.Contains([]EventKind{"", EventFailover, EventSentinel, EventTrace}, e.Kind) {
		return Event{}, false
	}
	v := Event{At: e.At, Who: e.Who, Node: e.Node, Group: group, Kind: e.Kind, Outage: e.Outage}
	switch {
	case len(groups) > 1:
		v.What = actionOf(e.What, slices.DeleteFunc(groups, func(name string) bool { return name == group })) + withheld
	case e.SharedWhy:
		v.What, v.Code, v.Why = e.What, e.Code, withhold(e.Why)
	default:
		v.What = e.What
		v.Code = e.Code
		v.Why = e.Why
		v.Move = e.Move
		v.Marks = e.Marks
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
	return Audit{ID: a.ID, At: a.At, Who: a.Who, From: a.From, Via: a.Via, Witness: a.Witness, Name: a.Name,
		Args: []string{}, Groups: []string{group}, Operations: []string{},
		Changes: filter(a.Changes, func(line *string) bool { return strings.HasPrefix(*line, group+": ") })}
}

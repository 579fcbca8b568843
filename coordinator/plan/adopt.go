package plan

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ruleAdopted is the rule of a decision that was none: the master ran before redfleet
// came, and Sentinel alone decides about it (promise sentinel-owns-master).
const ruleAdopted = "adopted"

// adoptGroup makes the record of a group that the operator has marked to be taken
// over as it runs. What he was shown is looked at once more: where it is not the same
// any more nothing is made, and the next reports are waited for. There is no election,
// now or later, since the record is there (promise one-election).
func adoptGroup(w fleet.World, g fleet.GroupSpec, marks fleet.Adoption, mint Mint, p *Plan) (fleet.Group, bool) {
	master, ok := adopt.Still(w, g, marks)
	if !ok || awaitsTurn(w, g.Name) {
		return fleet.Group{}, false
	}
	d := fleet.Decision{Master: master.Addr, Node: master.Node, Rule: ruleAdopted,
		Reason: fmt.Sprintf("it ran as the master when the group was adopted, under %s", master.From.Unit)}
	rec := fleet.Group{
		Format: fleet.Format, ID: mint(), Name: g.Name, Topology: g.Topology, Decision: d,
		Phase: fleet.PhaseServing, Since: w.Now, CredentialsVersion: 1, Adopted: &marks,
	}
	rec.Cluster = adopt.Again(w, g, marks).Layout
	p.Create = append(p.Create, rec)
	p.Events = append(p.Events, fleet.Event{At: w.Now, Group: g.Name, Node: d.Node,
		What: fmt.Sprintf("group %s is adopted with %d instances as they run", g.Name, len(marks.Instances)), Why: d.Reason})
	return rec, true
}

// awaitsTurn: the operation that adopts the group has not begun, or is paused. The first release's
// command makes none: its mark in the spec is enough.
func awaitsTurn(w fleet.World, group string) (waits bool) {
	for _, r := range w.Requests {
		if r.Kind != fleet.RequestAdopt || r.Phase == fleet.RequestDone || !slices.Contains(r.Groups, group) {
			continue
		}
		if r.Phase == fleet.RequestBegun && r.Paused == "" {
			return false // whoever waits behind it
		}
		waits = true
	}
	return waits
}

// withMoved notes which adopted instances have moved.
func withMoved(w fleet.World, rec fleet.Group, p *Plan) fleet.Group {
	if rec.Adopted == nil {
		return rec
	}
	marks := fleet.Adoption{Instances: slices.Clone(rec.Adopted.Instances), Shared: rec.Adopted.Shared}
	changed := false
	for i, was := range marks.Instances {
		if !was.From.Moved && slices.ContainsFunc(w.Reports[was.Node].Report.Instances, func(in fleet.InstanceReport) bool {
			return in.GroupID == rec.ID && in.Kind == was.Kind && (rec.Cluster == nil || in.Addr.Port == was.Addr.Port) && in.Moved && in.State == fleet.Running
		}) {
			marks.Instances[i].From.Moved, changed = true, true
		}
	}
	if !changed {
		return rec
	}
	rec.Adopted = &marks
	p.Update = append(p.Update, rec)
	return rec
}

package plan

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// ruleAdopted marks a master that predates redfleet and was not elected. Only Sentinel changes it
// (promise sentinel-owns-master).
const ruleAdopted = "adopted"

// adoptGroup creates the record of a group marked for adoption, provided that the reports still
// match what the operator confirmed. The record prevents any later election (promise one-election).
func adoptGroup(state fleet.State, g fleet.GroupSpec, marks fleet.Adoption, mint Mint, p *Plan) (fleet.Group, bool) {
	master, ok := adopt.Still(state, g, marks)
	if !ok || awaitsTurn(state, g.Name) {
		return fleet.Group{}, false
	}
	d := fleet.Decision{Master: master.Addr, Node: master.Node, Rule: ruleAdopted,
		Reason: fmt.Sprintf("it was the master when the group was adopted, running under %s", master.From.Unit)}
	rec := fleet.Group{
		Format: fleet.Format, ID: mint(), Name: g.Name, Topology: g.Topology, Decision: d,
		Phase: fleet.PhaseServing, Since: state.Now, CredentialsVersion: 1, TLS: g.InitialTLSMode(),
		Adopted: &fleet.Adoption{Instances: marks.Instances, Shared: marks.Shared, SentinelPassword: marks.SentinelPassword},
	}
	found := adopt.Again(state, g, marks)
	rec.Cluster = found.Layout
	if want := g.WithDurability(); !want.Equal(found.Spec.WithDurability()) { // applied while the adoption was waiting
		rec.Settings = &fleet.Settings{Change: 1, Config: want}
	}
	p.Create = append(p.Create, rec)
	p.Events = append(p.Events, fleet.Event{At: state.Now, Group: g.Name, Node: d.Node,
		What: fmt.Sprintf("adopted group %s with %s", g.Name, text.Count(len(marks.Instances), "running instance")),
		Why:  d.Reason})
	return rec, true
}

// awaitsTurn reports whether the group's adoption is queued or paused. Version 0.1.0 creates no
// operation, so the mark in the spec suffices.
func awaitsTurn(state fleet.State, group string) (waits bool) {
	for _, op := range fleet.OpenOperations(state, group, fleet.OperationAdopt) {
		if op.Phase == fleet.OperationRunning && op.Paused == "" {
			return false // even if others are queued
		}
		waits = true
	}
	return waits
}

// Unmoved returns why a group's instances cannot be stopped or reconfigured yet, or "": an adopted one still runs under its
// original unit. It relies on the record until the agent reports the instance, and ignores offline nodes.
func Unmoved(state fleet.State, group string) string {
	rec := state.Groups[group]
	if rec.Adopted == nil {
		return ""
	}
	for _, was := range rec.Adopted.Instances {
		if was.From.Moved {
			continue
		}
		id := fleet.NewInstanceID(was.Kind, group, was.Addr.Port)
		if seen := health.Observe(state, was.Node, id); seen.Online() && (seen.Reported() == nil || seen.Last.Under != "") {
			return fmt.Sprintf("%s on %s was adopted and still runs under %s; %s", id, was.Node, was.From.Unit, fleet.MoveAdvice(group))
		}
	}
	return ""
}

// withMoved records which adopted instances have moved to redfleet's units.
func withMoved(state fleet.State, rec fleet.Group, p *Plan) fleet.Group {
	if rec.Adopted == nil {
		return rec
	}
	marks := *rec.Adopted
	marks.Instances = slices.Clone(marks.Instances)
	changed := false
	for i, was := range marks.Instances {
		if !was.From.Moved && slices.ContainsFunc(state.Reports[was.Node].Report.Instances, func(in fleet.InstanceReport) bool {
			same := in.GroupID == rec.ID && in.Kind == was.Kind && (rec.Cluster == nil || in.Addr.Port == was.Addr.Port)
			return same && in.Moved && in.State == fleet.Running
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

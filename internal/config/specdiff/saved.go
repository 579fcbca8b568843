package specdiff

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Saved is a plan as `redfleet plan -o json` writes it, and as `redfleet apply` takes it. It holds no secret.
type Saved struct {
	// Format is the format version, 1.
	Format int    `json:"plan_format"`
	Fleet  string `json:"fleet"`
	// ID is the plan ID, as shown in the audit log. The same change to the same state has the same ID.
	ID string `json:"id"`
	// Changes is true if applying the plan would change anything. False if any part is refused.
	Changes bool   `json:"changes"`
	Lines   []Line `json:"lines"`
	// ByHand lists manually changed settings.
	ByHand []ManualChange `json:"by_hand,omitempty"`
	// Undoes describes the earlier changes that the spec reverses, as an outdated file does.
	Undoes []string `json:"undoes,omitempty"`
	// WaitsFor are nodes of new groups whose agent has not reported yet.
	WaitsFor []string `json:"waits_for"`
	// Asked is the requested spec and flags. For use by `apply` only.
	Asked Asked `json:"asked"`
	// Placement lists the nodes of groups placed by label.
	Placement []fleet.Choice `json:"placement,omitempty"`
	// Levels lists the durability levels that were chosen for new groups.
	Levels []fleet.LevelChoice `json:"levels,omitempty"`
	// Risks describes the changes for which apply needs confirmation.
	Risks []string `json:"-"`
	// State holds the facts that the plan assumes, keyed by description. For use by `apply` only.
	State map[string]string `json:"state"`
}

// Asked is the operator's input.
type Asked struct {
	// Spec is the spec text, with defaults expanded.
	Spec string `json:"spec"`
	// InitialMaster, Settings and Rollout are the flags.
	InitialMaster []string      `json:"initial_master,omitempty"`
	Settings      []string      `json:"settings,omitempty"`
	Rollout       fleet.Rollout `json:"rollout"`
	// Without are nodes for which a change of users does not wait.
	Without []string `json:"without,omitempty"`
	// EndClearClients is the flag of that name.
	EndClearClients bool `json:"end_clear_clients,omitempty"`
}

// Save combines a plan with the state that it assumes.
func Save(name string, p Plan, state fleet.State, initial map[string]string, asked Asked, changes bool) Saved {
	lines := p.Lines(state, initial)
	s := Saved{Format: savedFormat, Fleet: name, Changes: changes, Lines: lines, ByHand: p.ManualChanges(state), WaitsFor: append([]string{}, p.Missing...), Asked: asked, State: stateOf(state, lines)}
	text, _ := json.Marshal([]any{s.Asked, s.State}) // cannot fail
	sum := sha256.Sum256(text)
	s.ID = fmt.Sprintf("%x", sum[:6])
	return s
}

// stateOf returns the fleet ID, a hash of each group's spec, and the IDs and open operations of the
// groups in lines.
func stateOf(fleetState fleet.State, lines []Line) map[string]string {
	state := map[string]string{}
	if fleetState.Control != nil {
		state["the fleet's identity"] = fleetState.Control.FleetID
	}
	if fleetState.Spec != nil {
		for _, g := range fleetState.Spec.Spec.Groups {
			text, _ := json.Marshal(g) // cannot fail
			sum := sha256.Sum256(text)
			state["the spec of group "+g.Name] = fmt.Sprintf("%x", sum[:8])
		}
	}
	touched := map[string]bool{}
	for _, l := range lines {
		touched[l.Group] = true
		if fleetState.Groups[l.Group].ID != "" {
			state["the identity of group "+l.Group] = fleetState.Groups[l.Group].ID
		}
	}
	for id, op := range fleetState.Operations {
		if op.Phase != fleet.OperationDone && slices.ContainsFunc(op.Groups, func(name string) bool { return touched[name] }) {
			state["operation "+id] = string(op.Kind)
		}
	}
	return state
}

// Outdated describes how the current state and plan lines differ from the saved ones.
func (s Saved) Outdated(state fleet.State, lines []Line) (found []string) {
	now := stateOf(state, s.Lines)
	facts := maps.Clone(now)
	maps.Copy(facts, s.State)
	for _, name := range slices.Sorted(maps.Keys(facts)) {
		was, had := s.State[name]
		is, has := now[name]
		switch {
		case was == is:
		case !had:
			found = append(found, name+" is new")
		case !has && strings.HasPrefix(name, "operation "):
			found = append(found, name+" has ended")
		case !has:
			found = append(found, name+" no longer exists")
		default:
			found = append(found, name+" was changed")
		}
	}
	return slices.Concat(found, linesNotIn("planned but no longer applicable: ", s.Lines, lines), linesNotIn("not planned: ", lines, s.Lines))
}

// linesNotIn formats the lines of these that are not in others.
func linesNotIn(lead string, these, others []Line) (found []string) {
	known := map[string]bool{}
	for _, l := range others {
		known[l.String()] = true
	}
	for _, l := range these {
		if !known[l.String()] {
			found = append(found, lead+l.String())
		}
	}
	return found
}

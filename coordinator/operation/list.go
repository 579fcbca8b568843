package operation

import (
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// List is what `redfleet operations -o json` writes.
type List struct {
	Fleet      string  `json:"fleet"`
	Operations []Entry `json:"operations"`
	// Leader is the coordinator that carries them out: empty where none does, and left out where
	// the token may not see it.
	Leader *string `json:"leader,omitempty"`
}

// Entry is one operation.
type Entry struct {
	ID   string            `json:"id"`
	Kind fleet.RequestKind `json:"kind"`
	// What says in words what it does.
	What   string    `json:"what"`
	Groups []string  `json:"groups"`
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	// Phase is how far it is; Phases are all that it goes through after it was made.
	Phase  fleet.RequestPhase   `json:"phase"`
	Phases []fleet.RequestPhase `json:"phases"`
	// Since is when the phase began; of one that was not looked at yet, when it was made.
	Since time.Time `json:"since"`
	// Paused names who paused it; Waits says what it waits for.
	Paused string `json:"paused"`
	Waits  string `json:"waits"`
	// Halted: it met a failure, which Waits names, and stands still until it is resumed.
	Halted bool `json:"halted"`
	// Windows are those in which a rollout switches its masters together, from their announcement on.
	Windows []fleet.Window `json:"windows,omitempty"`
	// Outcome says, at the end, what was done, or why nothing was, which is Refused.
	Outcome string `json:"outcome"`
	Refused bool   `json:"refused"`
}

// List gives the operations of a fleet, oldest first; done: those too that have ended.
func (k Kinds) List(name string, w fleet.World, done bool) List {
	l := List{Fleet: name, Operations: []Entry{}, Leader: w.Leader}
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		if r := w.Requests[id]; done || r.Phase != fleet.RequestDone {
			l.Operations = append(l.Operations, k.Entry(r))
		}
	}
	return l
}

// Entry is one operation as programs read it.
func (k Kinds) Entry(r fleet.Request) Entry {
	kind, _ := k.Of(r.Kind)
	e := Entry{ID: r.ID, Kind: r.Kind, What: k.Words(r), Groups: append([]string{}, r.Groups...), By: r.By, At: r.At,
		Phase: r.Phase, Phases: append([]fleet.RequestPhase{}, kind.Phases...), Since: r.Since, Paused: r.Paused, Waits: r.Waits, Halted: r.Halted, Windows: r.Windows,
		Outcome: r.Outcome, Refused: r.Refused}
	if r.Into != "" {
		e.Groups = []string{r.Into}
	}
	if e.Since.IsZero() {
		e.Since = r.At
	}
	return e
}

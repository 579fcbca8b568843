package operation

import "github.com/redfleet/redfleet/internal/fleet"

// Advance goes on to a phase, unless something has to be waited for first.
func Advance(w fleet.World, r fleet.Request, next fleet.RequestPhase, waits string) (Step, bool) {
	if waits != "" {
		return Wait(r, waits)
	}
	r.Phase, r.Since, r.Waits = next, w.Now, ""
	return Step{Requests: []fleet.Request{r}}, true
}

// Wait notes what a request waits for, once.
func Wait(r fleet.Request, why string) (Step, bool) {
	if r.Waits == why {
		return Step{}, false
	}
	r.Waits = why
	return Step{Requests: []fleet.Request{r}}, true
}

// Halt has an operation stand still until an operator resumes it. Meanwhile it holds up no other.
func Halt(r fleet.Request, why string) (Step, bool) {
	r.Halted, r.Waits = true, "halted: "+why
	return Step{Requests: []fleet.Request{r}}, true
}

// Finish ends an operation; refused: without having carried it out.
func Finish(w fleet.World, r fleet.Request, refused bool, outcome string) (Step, bool) {
	r.Phase, r.Since, r.Waits, r.Outcome, r.Refused = fleet.RequestDone, w.Now, "", outcome, refused
	r.Halted = false
	return Step{Requests: []fleet.Request{r}}, true
}

// Event tells of an operation.
func Event(w fleet.World, group string, r fleet.Request, what, why string) fleet.Event {
	return fleet.Event{At: w.Now, Group: group, Node: r.Node, What: what, Why: why, SharedWhy: len(r.Groups) > 1}
}

// Words say what an operation does, or that nobody here knows.
func (k Kinds) Words(r fleet.Request) string {
	if kind, known := k.Of(r.Kind); known {
		return kind.Words(r)
	}
	return string(r.Kind)
}

// InWords tells an operator what an operation does and how far it is.
func (k Kinds) InWords(r fleet.Request) string {
	text := k.Words(r) + ": " + string(r.Phase)
	if r.Outcome != "" {
		return text + "; " + r.Outcome
	}
	if r.Waits != "" {
		text += "; " + r.Waits
	}
	return text
}

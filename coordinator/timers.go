package coordinator

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/coordinator/operation/tls"
	"github.com/redfleet/redfleet/internal/fleet"
)

// timers measures how long a term has known of operations, tokens, faults and dead nodes.
type timers struct {
	now func() time.Time
	// tokens holds when each operation and token was first seen.
	tokens map[string]time.Time
	// faults holds each cluster's current fault.
	faults map[string]fault
	// countdowns holds the dead nodes, sorted by name.
	countdowns []countdown
}

// fault is a reported cluster problem and when it was first seen.
type fault struct {
	text  string
	since time.Time
}

// faultAge implements operation.Options.Shown.
func (t *timers) faultAge(group, text string) time.Duration {
	if text == "" {
		delete(t.faults, group)
		return 0
	}
	if t.faults == nil {
		t.faults = map[string]fault{}
	}
	if t.faults[group].text != text {
		t.faults[group] = fault{text, t.now()}
	}
	return t.now().Sub(t.faults[group].since)
}

// learnTokens records when this term first saw each token and operation, to avoid relying on
// another host's clock (hazard M6).
func (t *timers) learnTokens(state fleet.State) {
	before := t.tokens
	t.tokens = map[string]time.Time{}
	learn := func(token string) { t.tokens[token] = cmp.Or(before[token], t.now()) }
	for _, g := range state.Groups {
		if g.Members != nil && g.Members.Forget != nil {
			learn(g.Members.Forget.Token)
		}
	}
	for _, op := range operation.Open(state) {
		learn(op.ID)
		learn(datacopy.Token(op))
		if op.Kind == fleet.OperationTLS {
			for _, name := range op.Groups {
				learn(tls.Token(state.Groups[name]))
			}
		}
	}
}

// tokenAge returns how long this term has known a token or operation.
func (t *timers) tokenAge(token string) time.Duration {
	since, ok := t.tokens[token]
	if !ok {
		return 0
	}
	return t.now().Sub(since)
}

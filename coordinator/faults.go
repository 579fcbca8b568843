package coordinator

import "time"

// fault is a reported cluster problem and when it was first seen.
type fault struct {
	text  string
	since time.Time
}

// shown implements operation.Options.Shown.
func (t *term) shown(group, text string) time.Duration {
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

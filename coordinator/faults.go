package coordinator

import "time"

// fault is what the reports show to be wrong in a cluster, and since when they do.
type fault struct {
	text  string
	since time.Time
}

// shown is operation.Options.Shown.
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

package drill

import "fmt"

// Switched is the output of `redfleet failover -o json`. Times are in milliseconds.
type Switched struct {
	Move
	// HeldMS is how long writes were paused, or 0 if no switchover was needed.
	HeldMS int64 `json:"held_ms"`
	// Whole is true if `verify` passed before the timeout; otherwise Why has the reason. WholeMS is the time from the
	// start until it passed.
	Whole   bool   `json:"whole"`
	WholeMS int64  `json:"whole_ms"`
	Why     string `json:"why"`
	// Warnings lists problems that lost no writes.
	Warnings []string `json:"warnings"`
}

// Summary returns the result as human-readable lines.
func (s Switched) Summary() []string {
	if s.MasterAfter == s.MasterBefore && s.HeldMS == 0 {
		return []string{fmt.Sprintf("the master is already on %s; nothing was changed", s.MasterBefore)}
	}
	if s.MasterAfter == s.MasterBefore {
		return []string{fmt.Sprintf("the master is still on %s; writes were paused for %d ms", s.MasterBefore, s.HeldMS)}
	}
	out := append([]string{fmt.Sprintf("the master was on %s and is now on %s; writes were paused for %d ms", s.MasterBefore, orNone(s.MasterAfter), s.HeldMS)}, s.Warnings...)
	if s.Whole {
		return append(out, fmt.Sprintf("the group was healthy again after %d ms", s.WholeMS))
	}
	return append(out, "the group is not healthy: "+s.Why)
}

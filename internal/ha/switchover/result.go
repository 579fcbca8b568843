package switchover

import (
	"cmp"
	"fmt"
	"time"
)

// Move describes a change of a group's master.
type Move struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Shard is set for a cluster.
	Shard int `json:"shard,omitempty"`
	// MasterBefore is the previous master's node. MasterAfter is the node that most sentinels report at the end, or
	// empty if none. It equals MasterBefore if nothing changed.
	MasterBefore string    `json:"master_before"`
	MasterAfter  string    `json:"master_after"`
	At           time.Time `json:"at"`
	// Forced lists the failed checks that `--force` skipped.
	Forced []string `json:"forced"`
}

// Result is the output of `redfleet failover -o json`. Times are in milliseconds.
type Result struct {
	Move
	// HeldMS is how long writes were paused, or 0 if no switchover was needed.
	HeldMS int64 `json:"held_ms"`
	// Whole is true if `verify` passed before the timeout; otherwise Why has the reason. WholeMS is the time from the
	// start until it passed.
	Whole   bool   `json:"whole"`
	WholeMS int64  `json:"whole_ms"`
	Why     string `json:"why"`
	// Degraded is set with Whole if `verify` fails only because the old master is still slow to answer.
	Degraded string `json:"degraded,omitempty"`
	// Warnings lists problems that lost no writes.
	Warnings []string `json:"warnings"`
	// Notes describes the effect of `--release`, and when a master returns to its `preferred_master`.
	Notes []string `json:"notes,omitempty"`
}

// Summary returns the result as human-readable lines.
func (r Result) Summary() []string {
	if r.MasterAfter == r.MasterBefore && r.HeldMS == 0 && len(r.Notes) > 0 {
		return r.Notes
	}
	return append(r.describeMove(), r.Notes...)
}

func (r Result) describeMove() []string {
	if r.MasterAfter == r.MasterBefore && r.HeldMS == 0 {
		if !r.Whole && r.Why == "" { // it was refused before the pause, and its error says that nothing was changed
			return []string{"the master is still on " + r.MasterBefore}
		}
		return []string{fmt.Sprintf("the master is already on %s; nothing was changed", r.MasterBefore)}
	}
	if r.MasterAfter == r.MasterBefore && r.Why != "" { // in a synchronous group, the master may have moved anyway
		return []string{fmt.Sprintf("clients are still sent to %s; writes were paused for %d ms",
			r.MasterBefore, r.HeldMS)}
	}
	if r.MasterAfter == r.MasterBefore {
		return []string{fmt.Sprintf("the master is still on %s; writes were paused for %d ms", r.MasterBefore, r.HeldMS)}
	}
	out := append([]string{fmt.Sprintf("the master was on %s and is now on %s; writes were paused for %d ms", r.MasterBefore, r.NodeAfter(), r.HeldMS)}, r.Warnings...)
	if r.Degraded != "" {
		return append(out, "the group serves, but is degraded: "+r.Degraded)
	}
	if r.Whole {
		return append(out, fmt.Sprintf("the group was healthy again after %d ms", r.WholeMS))
	}
	return append(out, "the group is not healthy: "+r.Why)
}

// NodeAfter returns MasterAfter for a message.
func (c Move) NodeAfter() string {
	return cmp.Or(c.MasterAfter, "an unknown node (no sentinel majority)")
}

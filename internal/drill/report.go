package drill

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/text"
)

// Report is the output of `redfleet drill -o json`. Times are in milliseconds.
type Report struct {
	switchover.Move
	// Kind is `failover`, `kill` or `isolate`.
	Kind Kind `json:"kind"`
	// Done is true if the fault was injected. Otherwise only CalmGapMS and Cleaned below are meaningful.
	Done bool `json:"done"`
	// GapMS is the longest interval without an acknowledged write after the fault. CalmGapMS is the
	// same before the fault, for comparison.
	GapMS     int64 `json:"gap_ms"`
	CalmGapMS int64 `json:"calm_gap_ms"`
	// Acknowledged and Failed are the numbers of test writes since the fault. Lost counts acknowledged writes that a
	// server lacked after the group recovered. Waited and LostWaited are the subsets of Acknowledged and Lost that
	// `WAIT` confirmed on every replica.
	Acknowledged int `json:"acknowledged"`
	Failed       int `json:"failed"`
	Lost         int `json:"lost"`
	Waited       int `json:"waited"`
	LostWaited   int `json:"lost_waited"`
	// DualMS is how long two servers both accepted writes. AfterCutMS is the time from the partition to the isolated
	// master's last write, for `isolate`.
	DualMS     int64 `json:"dual_ms"`
	AfterCutMS int64 `json:"after_cut_ms"`
	// Whole is true if `verify` passed and all servers were in sync before the timeout; otherwise Why has the reason.
	// WholeMS is the time from the fault or switchover request until then, otherwise 0.
	Whole   bool   `json:"whole"`
	WholeMS int64  `json:"whole_ms"`
	Why     string `json:"why"`
	// Looked is true if the servers' data was compared. Lost is valid only if Looked is true. Violations describes the
	// violated guarantees.
	Looked     bool     `json:"looked"`
	Violations []string `json:"violations"`
	// Cleaned is set if all of the drill's keys were deleted.
	Cleaned bool `json:"cleaned"`
	// Proxied is set for a synchronous group. The other figures are those of direct clients, which do not have its guarantee.
	Proxied *ProxiedWrites `json:"proxied,omitempty"`
}

// ProxiedWrites counts the test writes through the proxies during the whole drill.
type ProxiedWrites struct {
	// Acknowledged and Failed are the numbers of writes. Lost counts the acknowledged ones that a server lacked, and fails
	// the drill unless it is 0.
	Acknowledged int `json:"acknowledged"`
	Failed       int `json:"failed"`
	Lost         int `json:"lost"`
	// LongestMS is the longest wait for an acknowledgement.
	LongestMS int64 `json:"longest_ms"`
}

// Claims returns the guarantees that a drill checks. No drill may lose a write that reached every
// replica or see a password rejected. Other losses after a master failure depend on the group's
// durability and are only counted. A switchover must lose no write and never have two writable
// servers (hazard S13).
func Claims(kind Kind, group string) []history.Claim {
	if kind == Failover {
		return []history.Claim{{Group: group, Isolated: history.Unclaimed, Gap: history.Unclaimed,
			Reason: "writes on the old master are paused until it is a replica"}}
	}
	return []history.Claim{{Group: group, Lost: history.Unclaimed, Dual: history.Unclaimed, Isolated: history.Unclaimed, Gap: history.Unclaimed,
		Reason: "the promoted replica has every write that reached all replicas"}}
}

// Fill returns r with the measurements from a checked history that has one fault.
func (r Report) Fill(h history.History, checked history.Result) Report {
	r.Violations = append([]string{}, checked.Violations...)
	if len(h.Groups) == 1 {
		r.Looked = len(h.Groups[0].Kept) > 0
		if p := checked.Total.Proxied; h.Groups[0].Proxied != nil {
			r.Proxied = &ProxiedWrites{Acknowledged: p.Acknowledged, Failed: p.Failed, Lost: p.Lost, LongestMS: p.Longest.Milliseconds()}
		}
	}
	if len(checked.Rows) == 0 {
		return r
	}
	calm := checked.Rows[0].All
	r.CalmGapMS, r.Done = calm.Gap.Milliseconds(), len(checked.Rows) == 2
	if !r.Done {
		return r
	}
	found, fault := checked.Rows[1].All, h.Faults[0]
	r.GapMS = found.Gap.Milliseconds()
	r.Acknowledged, r.Failed, r.Waited = found.Acknowledged, found.Failed, found.Waited
	r.Lost, r.LostWaited = calm.Lost+found.Lost, calm.LostWaited+found.LostWaited
	r.DualMS, r.AfterCutMS = found.Dual.Milliseconds(), found.Isolated.Milliseconds()
	r.Whole, r.Why = fault.Whole > 0, fault.Why
	if r.Whole {
		r.WholeMS = (fault.Whole - fault.Start).Milliseconds()
	}
	return r
}

// Summary returns the report as human-readable lines.
func (r Report) Summary() []string {
	if !r.Done {
		return []string{"the drill caused no failure; the master is on " + r.NodeAfter()}
	}
	lost := fmt.Sprintf("%s, of which %d had reached every replica", history.Counted(r.Lost, "acknowledged writes were lost"), r.LostWaited)
	if !r.Looked {
		lost = "the servers' data could not be compared, so the number of lost writes is unknown"
	}
	out := []string{
		fmt.Sprintf("the master was on %s and is now on %s", r.MasterBefore, r.NodeAfter()),
		fmt.Sprintf("no writes were acknowledged for %d ms (at most %d ms before the drill); %s failed",
			r.GapMS, r.CalmGapMS, text.Count(r.Failed, "write")),
		lost,
	}
	if r.Kind == Isolate {
		out = append(out, fmt.Sprintf("the isolated master accepted its last write %d ms into the partition; two servers accepted writes for %d ms", r.AfterCutMS, r.DualMS))
	}
	if p := r.Proxied; p != nil {
		for i := 1; i < len(out); i++ {
			out[i] = "direct clients: " + out[i]
		}
		out = append(out, fmt.Sprintf("proxy clients: writes waited up to %d ms; %s failed",
			p.LongestMS, text.Count(p.Failed, "write")), r.guarantee())
	}
	if r.Whole {
		return append(out, fmt.Sprintf("the group was healthy again after %d ms", r.WholeMS))
	}
	return append(out, "the group did not become healthy before the timeout: "+r.Why)
}

// guarantee states whether a synchronous group kept every write that a proxy acknowledged.
func (r Report) guarantee() string {
	result := "verified"
	switch {
	case !r.Looked:
		return "synchronous durability was not verified"
	case r.Proxied.Lost > 0:
		result = "violated"
	}
	return fmt.Sprintf("synchronous durability was %s: %d of the %d writes that a proxy acknowledged were lost",
		result, r.Proxied.Lost, r.Proxied.Acknowledged)
}

package newest

import (
	"cmp"
)

// This file reads what earlier releases stored.

// withoutRecord completes the answer for files that an earlier release wrote, or whose agent stopped before its first sample.
func withoutRecord(a Answer, r PositionRecord, s Stopped) Answer {
	a.Unrecorded, a.Counts = true, a.Counts || a.Data
	if a.Data && s.Files.AOF != (AOF{}) {
		a.ReplID, a.At = s.ReplID, cmp.Or(s.Files.Logged, s.Files.Modified)
		if bound := r.ofSnapshot(s.Files); s.Master {
			a.Offset, a.Written = Unbounded, Unbounded
		} else if bound.ReplID != "" && s.Files.Appended > 0 { // the agent may not have seen the sync
			a.ReplID, a.Offset, a.Written, a.Inexact = bound.ReplID, bound.Offset, bound.Written, true
		}
	}
	return a
}

package newest

import "slices"

// Estimate describes the end of a term that was computed from the files of a stopped copy, and so is only a lower bound.
type Estimate struct {
	// From and Slack are the offset and slack of the sample to which the growth of the AOF was added.
	From  int64 `json:"from"`
	Slack int64 `json:"slack,omitempty"`
	// Complete and Stale are those of the copy's answer.
	Complete bool `json:"complete,omitempty"`
	Stale    bool `json:"stale,omitempty"`
}

// MarkEstimated records that the term before the current one ended at the position of a copy's files.
func (r *PositionRecord) MarkEstimated(files Answer) {
	if n := len(r.History); n > 1 && r.History[n-2].ReplID == files.ReplID && files.SampledAt > 0 {
		r.History[n-2].Estimate = Estimate{From: files.SampledAt, Slack: files.Slack, Complete: files.Complete, Stale: files.Stale}
	}
}

// MarkAbandoned records that the term before the current one ended without a majority of the copies.
func (r *PositionRecord) MarkAbandoned() {
	if n := len(r.History); n > 1 {
		r.History[n-2].Abandoned = true
	}
}

// Loss is what a copy loses in a full sync. The zero value means nothing.
type Loss struct {
	// Bytes is the approximate size of the writes that the master is known to lack.
	Bytes int64
	// Possible is set if the positions are too inexact to show whether the master lacks any.
	Possible bool
	// Unrelated is set if the copy cannot be placed in the master's history.
	Unrelated bool
}

// Discarded returns what the recorded copy, which is at p, loses by following a master with this history.
func (r *PositionRecord) Discarded(p Position, history []Span) Loss {
	i := slices.IndexFunc(history, func(s Span) bool { return s.ReplID == p.ReplID })
	if i >= 0 && i == len(history)-1 {
		return Loss{}
	}
	if i < 0 || p.Written == Unbounded {
		return Loss{Unrelated: true}
	}
	beyond, end := p.Written-history[i].End, history[i].Estimate
	if beyond <= 0 { // a lower bound does not show that, unless the term's own master has resumed with all its writes
		return Loss{Possible: p.Stale || p.Inexact && !end.Complete || history[i].Abandoned}
	}
	if writes := beyond - end.Slack - r.unloggedSince(end.From) - p.unlogged(); writes > 0 && !end.Stale {
		return Loss{Bytes: writes}
	}
	return Loss{Possible: p.Stale || end.Stale || !end.Complete}
}

// Successor returns the replication ID of the term that followed the one with replID, or "".
func Successor(history []Span, replID string) string {
	if i := slices.IndexFunc(history, func(s Span) bool { return s.ReplID == replID }); i >= 0 && i+1 < len(history) {
		return history[i+1].ReplID
	}
	return ""
}

// unloggedSince bounds the bytes after an offset that were in the replication stream but not in the AOF, such as pub/sub
// messages. It returns 0 if the samples do not reach back to that offset.
func (r *PositionRecord) unloggedSince(offset int64) (bytes int64) {
	for i := len(r.Samples) - 1; i >= 0 && offset > 0; i-- {
		s := r.Samples[i]
		if s.Offset <= offset {
			return bytes
		}
		if i > 0 {
			before := r.Samples[i-1]
			if bytes += s.Offset - before.Offset; s.AOF.compareBase(before.AOF) == 0 {
				bytes -= s.AOF.Size - before.AOF.Size
			}
		}
	}
	return 0
}

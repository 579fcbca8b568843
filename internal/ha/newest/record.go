package newest

import (
	"cmp"
	"slices"
	"time"
)

const (
	// firstCount is the count of a group's first term. The one before it ranks data without a term.
	firstCount = 2
	// maxHistory and maxSamples limit a PositionRecord. The samples cover more than a power failure takes from the AOF.
	maxHistory, maxSamples = 16, 4
	// noSeq is the Seq of an AOF without a manifest, as in Redis 6.2.
	noSeq = 1
	// idleInterval is how often the offset is recorded while no write arrives.
	idleInterval = 10 * time.Second
	// pingRate and helloRate bound the bytes per second of a master's pings, and of one sentinel's hellos. They advance the
	// offset but not the AOF.
	pingRate, helloRate = 32, 128
	// sampleDelay is how long after a write a replica's agent may take its sample.
	sampleDelay = 2 * time.Second
	// pingsAfterSync bounds the bytes of pings and hellos between a full sync and the first sample of its AOF.
	pingsAfterSync = 2048
)

// PositionRecord locates a copy in the group's history. It is stored, wiped, copied and rolled back with the data.
type PositionRecord struct {
	// Key names the group, shard and site epoch. A record with another key is ignored.
	Key string `json:"key"`
	// History and Samples are in order of time.
	History []Span   `json:"history"`
	Samples []Sample `json:"samples"`
	// These describe the last sample: the server's role and run ID, the host's boot ID, the server's write counters, and
	// the time in Unix seconds.
	Master   bool   `json:"master,omitempty"`
	RunID    string `json:"run_id"`
	Boot     string `json:"boot"`
	Counters string `json:"counters"`
	Taken    int64  `json:"taken"`
}

// Sample relates a position to the length of the AOF. The agent does not know which part of the AOF is on disk, but after
// a power failure the file's length shows which sample applies.
type Sample struct {
	Position `json:"position"`
	AOF      AOF `json:"aof,omitzero"`
	// Slack is how much of the AOF's size may be from after the position was read. The engine's own count would be exact,
	// but it can omit the base.
	Slack int64 `json:"slack,omitempty"`
	// Unused is set if the server was not appending to that AOF: it was off, or being rewritten after a full sync.
	Unused bool `json:"unused,omitempty"`
}

// AOF identifies an append-only file by the creation time and sequence number of its base, which change with each rewrite.
type AOF struct {
	Created int64 `json:"created"`
	Seq     int64 `json:"seq"`
	// Size is that of all its parts.
	Size int64 `json:"size"`
}

func (a AOF) compareBase(b AOF) int {
	return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.Seq, b.Seq))
}

// Files describes the data files of a copy.
type Files struct {
	// Data is set if they have keys. Modified is the time of their last change, in Unix seconds.
	Data     bool
	Modified int64
	// AOF is zero unless a start would load it. Logged is the time of its last change.
	AOF    AOF
	Logged int64
	Tail   Tail
	// These come from the snapshot's header. Saved is 0 without a snapshot.
	ReplID string
	Offset int64
	Saved  int64
	// Appended is how many bytes of writes the AOF is known to have beyond the snapshot.
	Appended int64
	// SavedLast is set if the snapshot is known to have every write of the AOF.
	SavedLast bool
}

// rewrites reports whether a later AOF can be a rewrite of an earlier one. A start also creates an AOF: from a snapshot,
// or with a new series of sequence numbers if the files were deleted.
func (f Files) rewrites(earlier AOF) bool {
	return (f.AOF.Seq > earlier.Seq || f.AOF.Seq <= noSeq) && f.AOF.Created != f.Saved
}

// Last returns the last sampled position.
func (r *PositionRecord) Last() Position {
	if len(r.Samples) == 0 {
		return Position{}
	}
	return r.withTerm(r.Samples[len(r.Samples)-1].Position)
}

// TermOf returns the term of a replication ID in the history, or zero.
func (r *PositionRecord) TermOf(replID string) Term {
	if i := slices.IndexFunc(r.History, func(s Span) bool { return s.ReplID == replID }); i >= 0 {
		return r.History[i].Term
	}
	return Term{}
}

func (r *PositionRecord) withTerm(p Position) Position {
	p.Term = maxTerm(p.Term, r.TermOf(p.ReplID))
	return p
}

// Begin adds a term for a new replication ID of the server on the node master. The previous term ended at from. An ID that has
// no term in c gets a higher count than those that do, but only that server's epoch: it may have been replaced before an
// agent saw the ID.
func (r *PositionRecord) Begin(span Span, from Position, master string, c Case) {
	last := maxTerm(Term{Count: firstCount - 1}, r.Last().Term)
	if n := len(r.History); n > 0 {
		last = maxTerm(last, r.History[n-1].Term)
	}
	terms := c.terms()
	last = maxTerm(last, terms[r.Last().ReplID])
	if terms[span.ReplID] == (Term{}) {
		before, _ := c.PositionOf(master)
		last = maxTerm(last, before.Term)
		for _, term := range terms {
			last.Count = max(last.Count, term.Count)
		}
	}
	span.Term = maxTerm(Term{last.Epoch, last.Count + 1}, terms[span.ReplID])
	previous := cmp.Or(from.ReplID, r.Last().ReplID) // AtRest drops the ID of a server that was promoted
	if i := slices.IndexFunc(r.History, func(s Span) bool { return s.ReplID == previous }); i >= 0 {
		r.History = slices.Clone(r.History[:i+1]) // a snapshot can be older than the last term
		r.History[i].End, r.History[i].Estimate = from.Offset, Estimate{}
	}
	r.History = lastOf(append(r.History, span), maxHistory)
}

// Confirm raises the epoch of the current term to the one in which Sentinel or the cluster names its master.
func (r *PositionRecord) Confirm(epoch uint64) (changed bool) {
	n := len(r.History)
	if n == 0 || r.History[n-1].Term.Epoch >= epoch {
		return false
	}
	r.History[n-1].Term.Epoch = epoch
	return true
}

// Live returns the position of a running server, given a replication ID from the history and the server's write counters.
func (r *PositionRecord) Live(replID string, offset int64, counters string, now time.Time) Position {
	p := r.Last()
	if p.ReplID != replID || r.Counters != counters || p.Written > offset {
		p = Position{ReplID: replID, Written: offset, At: now.Unix()}
	}
	p.Offset = offset
	return r.withTerm(p)
}

// Due reports whether a live position must be recorded.
func (r *PositionRecord) Due(p Position, counters string, now time.Time) bool {
	last := r.Last()
	return p.ReplID != last.ReplID || counters != r.Counters ||
		p.Offset != last.Offset && now.Sub(time.Unix(r.Taken, 0)).Abs() >= idleInterval
}

// Add appends a sample.
func (r *PositionRecord) Add(s Sample, counters string, now time.Time) {
	r.Samples, r.Counters, r.Taken = lastOf(append(r.Samples, s), maxSamples), counters, now.Unix()
}

// OnDisk returns a lower bound of the position of the data that a start would load. intact is set if the AOF has all that
// it had at the last sample.
func (r *PositionRecord) OnDisk(f Files) (p Position, intact bool) {
	if f.AOF == (AOF{}) {
		return r.ofSnapshot(f), false
	}
	if len(r.Samples) == 0 {
		return Position{}, false
	}
	last := r.Samples[len(r.Samples)-1]
	switch order := f.AOF.compareBase(last.AOF); {
	case last.Unused && (order <= 0 || f.AOF.Created == f.Saved): // still the old AOF, or one made from the snapshot
		return r.ofSnapshot(f), false
	case order > 0:
		saved := r.ofSnapshot(f)
		fullSync, recreated := saved.After(r.Last()), !f.rewrites(last.AOF) && r.Last().After(saved)
		if fullSync || recreated {
			return saved, fullSync
		}
		return r.Last(), true
	case order < 0:
		return Position{}, false
	}
	// A write has the same length in the AOF and in the replication stream, which also has pings and pub/sub messages.
	from := r.sampleFor(f.AOF)
	p = r.withTerm(from.Position)
	if grown := f.AOF.Size - from.AOF.Size; grown > 0 {
		p.Offset, p.Written, p.At = p.Offset+grown, p.Offset+grown, cmp.Or(f.Logged, f.Modified)
	} else if grown < 0 {
		// That counts the pings since the lost writes, and can be too high. After a full sync, the snapshot is more exact.
		estimate := max(0, p.Written+grown)
		if saved := r.ofSnapshot(f); saved.ReplID == p.ReplID && estimate-saved.Written <= pingsAfterSync {
			estimate = min(estimate, saved.Written)
		}
		p.Offset, p.Written = estimate, estimate
	}
	return p, f.AOF.Size >= last.AOF.Size
}

// sampleFor returns the last sample that an AOF reaches, or the closest one.
func (r *PositionRecord) sampleFor(aof AOF) (from Sample) {
	for i, s := range slices.Backward(r.Samples) {
		if i == len(r.Samples)-1 || from.AOF.Size > aof.Size && s.AOF.compareBase(aof) == 0 && !s.Unused {
			from = s
		}
	}
	return from
}

// outgrownBy reports whether the AOF has writes that a running agent, which takes a sample at this interval, would have
// recorded, or comes from a full sync that it has not recorded yet.
func (r *PositionRecord) outgrownBy(f Files, interval time.Duration) bool {
	if !f.Data || f.Logged == 0 {
		return false
	}
	if len(r.Samples) == 0 {
		return true
	}
	last := r.Samples[len(r.Samples)-1].AOF
	_, intact := r.OnDisk(f)
	grewLate := intact && f.AOF != last && f.Logged-r.Taken > int64((interval+sampleDelay).Seconds())
	syncedSince := f.AOF.compareBase(last) > 0 && f.ReplID != "" && !r.ofSnapshot(f).Known()
	return grewLate || syncedSince
}

// unsampledPings bounds the bytes by which a replica with the same writes as a master's files can appear to be ahead of them.
// A fixed margin would hide a small rollback.
func (r *PositionRecord) unsampledPings(f Files, sentinels int) int64 {
	unsampled := min(max(0, f.Modified-r.Taken), int64(idleInterval.Seconds()))
	return (unsampled + int64(sampleDelay.Seconds())) * int64(pingRate+sentinels*helloRate)
}

func (r *PositionRecord) ofSnapshot(f Files) Position {
	p := Position{ReplID: f.ReplID, Offset: f.Offset, Written: f.Offset, At: f.Saved}
	if f.ReplID != "" && f.Appended > 0 {
		p.Offset, p.Written, p.At = f.Offset+f.Appended, f.Offset+f.Appended, f.Modified
	}
	for _, span := range r.History {
		if f.ReplID == "" && span.Alone != 0 && span.Alone <= f.Saved {
			p.ReplID = span.ReplID
		}
	}
	return r.withTerm(p)
}

func lastOf[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }

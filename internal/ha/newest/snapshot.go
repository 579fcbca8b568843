package newest

import "slices"

// Growth is how many bytes an AOF has beyond a sample whose last write was at the offset From.
type Growth struct {
	From  int64 `json:"from"`
	Bytes int64 `json:"bytes"`
}

// markInexact notes in p, the position of the files, whether it is only a lower bound.
func (r *PositionRecord) markInexact(p Position, f Files) Position {
	if f.AOF == (AOF{}) || !p.Known() {
		return p
	}
	from := r.sampleFor(f.AOF)
	isSnapshot := f.AOF.Created == f.Saved && f.Appended == 0 && p == r.ofSnapshot(f)
	p.Inexact = from.AOF != f.AOF && !isSnapshot
	if grown := f.AOF.Size - from.AOF.Size; grown > 0 && from.AOF.compareBase(f.AOF) == 0 && !from.Unused {
		p.Growth = Growth{from.Written, grown}
	}
	return p
}

// finalSnapshot returns the exact position of a snapshot that has all writes of the AOF, if no agent has sampled the
// last of them. bound is the position of the AOF.
//
// The position holds only if the next start loads that snapshot. The AOF can have less: a full sync replaces the snapshot
// first, and a power failure can spare it.
func (r *PositionRecord) finalSnapshot(f Files, bound Position) (p Position, ok bool) {
	p = Position{Term: bound.Term, ReplID: f.ReplID, Offset: f.Offset, Written: f.Offset}
	p.At, p.Growth = f.Logged, bound.Growth
	unsampled := bound.Inexact && f.Saved-r.Taken > int64(sampleDelay.Seconds())
	return p, unsampled && f.SavedLast && p.ReplID != "" && p.ReplID == bound.ReplID && p.Offset >= bound.Offset
}

// unlogged returns how many bytes of a snapshot's offset are known not to be in the AOF, such as pub/sub messages.
func (p Position) unlogged() int64 {
	if p.Inexact || p.Growth == (Growth{}) {
		return 0
	}
	return p.Written - p.Growth.From - p.Growth.Bytes
}

// orderByGrowth moves each lower bound past the final snapshots that have fewer writes. Otherwise a snapshot would
// outrank a later copy by the messages that neither AOF has.
func orderByGrowth(answers []Answer) {
	snapshots := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return a.unlogged() <= 0 })
	for i := range answers {
		for _, saved := range snapshots {
			a, theirs := &answers[i], saved.Growth
			// The bytes between the two samples may all be writes.
			surplus := min(a.Growth.From, theirs.From) + a.Growth.Bytes - theirs.From - theirs.Bytes
			if a.Inexact && a.Growth != (Growth{}) && a.ReplID == saved.ReplID && surplus > 0 {
				a.Written = max(a.Written, saved.Offset+surplus)
				a.Offset = max(a.Offset, a.Written)
			}
		}
	}
}

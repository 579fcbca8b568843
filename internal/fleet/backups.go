package fleet

import "time"

// Backups is what a group's store held when the lease holder last looked. It is for people: the store is the truth.
type Backups struct {
	// To is the store, Since when the group has had it, or a schedule for it.
	To    string    `json:"to"`
	Since time.Time `json:"since,omitzero"`
	// Every is the spec's interval; 0 where there is no schedule.
	Every Period `json:"every,omitempty"`
	Count int    `json:"count"`
	// Last is the newest whole backup, Proven the newest that a restore has proven.
	Last   *BackupNote `json:"last,omitempty"`
	Proven *BackupNote `json:"proven,omitempty"`
	// Writable is set while the group has no backup yet, and the coordinator could write a test file to the store.
	Writable bool `json:"writable,omitempty"`
	// LogUntil is a moment that the log reaches. While it is Followed, that is written down every few minutes only.
	LogUntil time.Time `json:"log_until,omitzero"`
	Followed bool      `json:"log_followed,omitempty"`
	// Error is what fails, and has since Failing.
	Error   string    `json:"error,omitempty"`
	Failing time.Time `json:"failing_since,omitzero"`
}

// BackupNote names a backup, with the moment that it holds and what it takes in the store.
type BackupNote struct {
	ID    string    `json:"id"`
	At    time.Time `json:"at"`
	Bytes int64     `json:"bytes"`
}

// BackupStatus is how a group's backups stand now.
type BackupStatus struct {
	Backups
	// Late: the newest proven backup is older than the schedule allows; the newest of all, where none is to be proven.
	Late bool `json:"late"`
	// Now is the moment of this verdict, for the ages that people are shown.
	Now time.Time `json:"-"`
}

// leastGrace is for a backup and its proof to be made, also by another coordinator after the first one was lost.
const leastGrace = 10 * time.Minute

// Status judges what the group's record says; nil where no store is named. What it says of another store does not count.
func (b BackupSpec) Status(rec Group, now time.Time) *BackupStatus {
	if b.To == "" {
		return nil
	}
	s := &BackupStatus{Backups: Backups{To: b.To}, Now: now}
	from := rec.Since // no coordinator has looked: the one that leads may know nothing of backups
	if rec.Backups != nil && rec.Backups.To == b.To {
		s.Backups = *rec.Backups
		from = s.Since
	}
	s.Every = Period(b.Interval())
	counts := s.Proven
	if b.Prove == ProveNever {
		counts = s.Last
	}
	if counts != nil {
		from = counts.At
	}
	gap, _ := b.ProofGap()
	s.Late = s.Every > 0 && rec.Phase == PhaseServing && now.Sub(from) > b.Interval()+gap+max(b.Interval()/2, leastGrace)
	return s
}

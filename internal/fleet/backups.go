package fleet

import "time"

// Backups summarizes a group's store as the leader last read it. It is for display; the store is
// authoritative.
type Backups struct {
	// To is the store. Since is when a coordinator began using this store, or when a schedule was added.
	To    string    `json:"to"`
	Since time.Time `json:"since,omitzero"`
	// Every is the backup interval, if there is a schedule. Count counts the usable backups.
	Every Period `json:"every,omitempty"`
	Count int    `json:"count"`
	// Last is the newest complete backup. Proven is the newest verified backup.
	Last   *BackupSummary `json:"last,omitempty"`
	Proven *BackupSummary `json:"proven,omitempty"`
	// Writable is set while the group has no backup yet, and the coordinator could write a test file to the store.
	Writable bool `json:"writable,omitempty"`
	// LogUntil is the time up to which writes are archived. While archiving, it can lag by 5 minutes. Followed is true
	// while writes are being archived.
	LogUntil time.Time `json:"log_until,omitzero"`
	Followed bool      `json:"log_followed,omitempty"`
	// Error is the current failure. Failing is when the failures began.
	Error   string    `json:"error,omitempty"`
	Failing time.Time `json:"failing_since,omitzero"`
}

// BackupSummary is a backup's ID, snapshot time and stored size.
type BackupSummary struct {
	ID string `json:"id"`
	// At is the recovery point.
	At    time.Time `json:"at"`
	Bytes int64     `json:"bytes"`
}

// BackupStatus is the current state of a group's backups.
type BackupStatus struct {
	Backups
	// Late is true if the newest verified backup is older than the schedule allows. If verification is disabled, any
	// backup counts.
	Late bool `json:"late"`
	// Now is the time of the assessment, for displaying ages.
	Now time.Time `json:"-"`
}

// minGrace allows for taking and verifying a backup, even across a change of leader.
const minGrace = 10 * time.Minute

// Status computes the backup status from the group record, ignoring data about other stores. It
// returns nil if no store is configured.
func (b BackupSpec) Status(rec Group, now time.Time) *BackupStatus {
	if b.To == "" {
		return nil
	}
	s := &BackupStatus{Backups: Backups{To: b.To}, Now: now}
	from := rec.Since // if the store was never read: the leader may predate backups
	if rec.Backups != nil && rec.Backups.To == b.To {
		s.Backups = *rec.Backups
		from = s.Since
	}
	s.Every = Period(b.Interval())
	counts := s.Proven
	if b.Prove == VerifyNever {
		counts = s.Last
	}
	if counts != nil {
		from = counts.At
	}
	gap, _ := b.VerifyInterval()
	s.Late = s.Every > 0 && rec.Phase == PhaseServing && now.Sub(from) > b.Interval()+gap+max(b.Interval()/2, minGrace)
	return s
}

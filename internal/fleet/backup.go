package fleet

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// BackupSpec sets the store, schedule and retention of a group's backups. Defaults are not filled
// in; the methods interpret omitted fields.
type BackupSpec struct {
	// To is the backup store: `/directory`, `s3://bucket/prefix` or `ssh://user@host/directory`.
	// Required.
	//
	// ParseStore parses it.
	To string `toml:"to,omitempty" json:"to,omitempty"`
	// Every is the interval between backups, at least 5s. Less than 10m causes a warning. Default:
	// `"1d"` if `at` is set.
	Every Period `toml:"every,omitzero" json:"every,omitempty"`
	// At is the time of day, as `"03:00"` (UTC) or `"03:00+02:00"`. `every` must then be a multiple
	// or a divisor of one day.
	At string `toml:"at,omitempty" json:"at,omitempty"`
	// Keep is the number of most recent backups to retain. With 7 or more, the last one from before a
	// [loss of keys](docs/guides/backup.md#after-a-loss-of-keys) stays for 30 days. Default: `7`, or `1` if `keep_for` is set.
	Keep int `toml:"keep,omitzero" json:"keep,omitempty"`
	// KeepFor also retains every backup younger than this duration.
	KeepFor Period `toml:"keep_for,omitzero" json:"keep_for,omitempty"`
	// Rate is the maximum upload per second, such as `"50MB"`. Units are powers of 1024. Default:
	// unlimited.
	Rate Rate `toml:"rate,omitzero" json:"rate,omitempty"`
	// Log archives every write for point-in-time recovery. Requires a schedule. Default: `false`.
	Log bool `toml:"log,omitempty" json:"log,omitempty"`
	// Prove is how often to verify backups: `"each"`, `"never"` or an interval such as `"7d"`.
	// Requires a schedule. Default: `"each"`.
	Prove string `toml:"prove,omitempty" json:"prove,omitempty"`
}

// How often backups are verified by a test restore.
const (
	VerifyEach  = "each"
	VerifyNever = "never"
)

// DefaultKeep is the default number of backups to keep.
const DefaultKeep = 7

const day = 24 * time.Hour

// Interval returns the time between backups, or 0 if there is no schedule.
func (b BackupSpec) Interval() time.Duration {
	if b.Every == 0 && b.At != "" {
		return day
	}
	return b.Every.Std()
}

// Retention returns the minimum number of backups to keep and how long to keep each.
func (b BackupSpec) Retention() (count int, age time.Duration) {
	if b.Keep == 0 && b.KeepFor == 0 {
		return DefaultKeep, 0
	}
	return max(b.Keep, 1), b.KeepFor.Std()
}

// Rate is a number of bytes per second, written as "50MB" or "50 MB/s". As in redis.conf, 1 MB is
// 1024 × 1024 bytes.
type Rate int64

// UnmarshalText reads a number with KB, MB or GB.
func (r *Rate) UnmarshalText(b []byte) error {
	text := strings.TrimSuffix(strings.ToLower(strings.ReplaceAll(string(b), " ", "")), "/s")
	number := strings.TrimRight(text, "kmgib")
	unit := map[string]float64{"b": 1, "kb": 1 << 10, "kib": 1 << 10, "mb": 1 << 20, "mib": 1 << 20, "gb": 1 << 30, "gib": 1 << 30}[text[len(number):]]
	n, err := strconv.ParseFloat(number, 64)
	if bytes := n * unit; err != nil || unit == 0 || math.IsNaN(bytes) || bytes < 0 || bytes > 1<<50 {
		return fmt.Errorf(`%q is not a valid rate; use bytes per second, such as "500KB", "50MB" or "1GB"`, b)
	}
	*r = Rate(n * unit)
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (r Rate) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// String formats r in the largest unit that divides it.
func (r Rate) String() string {
	units := []string{"B", "KB", "MB", "GB"}
	for len(units) > 1 && r != 0 && r%1024 == 0 {
		r, units = r/1024, units[1:]
	}
	return strconv.FormatInt(int64(r), 10) + units[0]
}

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
	// State is the first of these that applies: `failing`, `late`, `none`, and then `unverified` or `verified` for the
	// newest backup.
	State string `json:"state"`
	// Now is the time of the assessment, for displaying ages.
	Now time.Time `json:"-"`
}

// Values of BackupStatus.State.
const (
	BackupsFailing    = "failing"
	BackupsLate       = "late"
	BackupsNone       = "none"
	BackupsUnverified = "unverified"
	BackupsVerified   = "verified"
)

// minGrace allows for taking and verifying a backup, even across a change of leader.
const minGrace = 10 * time.Minute

// Status computes the backup status from the group record, ignoring data about other stores. It
// returns nil if no store is configured.
func (b BackupSpec) Status(rec Group, now time.Time) *BackupStatus {
	if b.To == "" {
		return nil
	}
	s := &BackupStatus{Backups: Backups{To: b.To}, Now: now}
	from := rec.Since // if the store was never read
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
	s.State = s.state()
	return s
}

func (s BackupStatus) state() string {
	switch {
	case s.Error != "":
		return BackupsFailing
	case s.Late:
		return BackupsLate
	case s.Last == nil:
		return BackupsNone
	case s.Proven == nil || s.Proven.ID != s.Last.ID:
		return BackupsUnverified
	}
	return BackupsVerified
}

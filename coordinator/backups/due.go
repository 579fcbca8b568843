package backups

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
)

// task is a kind of backup work. Its value prefixes error messages.
type task string

const (
	none   task = ""
	look   task = "checking the backup store"
	take   task = "creating a backup"
	prove  task = "verifying a backup"
	expire task = "removing old backups"
)

const (
	day = 24 * time.Hour
	// The store is polled every lookEvery for changes made by the CLI, plus lookEach per backup
	// that must be read.
	lookEvery, lookEach = time.Minute, 2 * time.Second
	// expireEvery is the retention interval while no new backup arrives.
	expireEvery = time.Hour
	// baseGap limits how often log gaps can trigger a backup, which forks a replica.
	baseGap = 5 * time.Minute
	// logStart is how long the first backup waits for archiving to start. The log cannot be
	// replayed on an older backup.
	logStart = 10 * time.Second
	// Bounds of the exponential retry backoff.
	firstRetry, longestRetry = 2 * time.Second, 30 * time.Minute
)

// facts is the input of scheduling decisions.
type facts struct {
	spec fleet.BackupSpec
	// own holds the group's backups, oldest first. listed counts all backups under its name.
	own    []backup.Entry
	listed int
	// writable is set if the last poll wrote a test file to the store.
	writable bool
	// looked and expired are the times of the last poll and retention run, or zero if outdated.
	looked, expired time.Time
	failed          map[task]failure
	// logBegun is when archiving started, until its first report. needsBase is when it restarted
	// after a gap, and based when a gap last triggered a backup.
	logBegun, needsBase, based time.Time
}

type failure struct {
	times int
	at    time.Time
	why   string
}

// next returns the due task, or none and the time to check again. Verification and retention come
// first, so that a tight schedule cannot starve them.
func (f facts) next(now time.Time) (task, time.Time) {
	wake := f.after(look, f.looked.Add(lookEvery+time.Duration(f.listed)*lookEach))
	if !wake.After(now) {
		return look, now
	}
	if _, blind := f.failed[look]; blind || f.spec.Interval() == 0 {
		return none, wake
	}
	for _, t := range []task{prove, expire, take} {
		at, ever := f.due(t)
		if at = f.after(t, at); ever && !at.After(now) {
			return t, now
		}
		if ever && at.Before(wake) {
			wake = at
		}
	}
	return none, wake
}

func (f facts) due(t task) (_ time.Time, ever bool) {
	last, proven := newest(f.own, backup.Entry.Good), newest(f.own, backup.Entry.Proven)
	switch {
	case t == take:
		return f.nextBackup(), true
	case last == nil:
		return time.Time{}, false
	case t == expire:
		return f.expired.Add(expireEvery), true
	case last.Proven() || f.spec.Prove == fleet.ProveNever:
		return time.Time{}, false
	case proven == nil:
		return time.Time{}, true
	}
	gap, _ := f.spec.ProofGap()
	return proven.Proof.At.Add(gap), true
}

func (f facts) nextBackup() time.Time {
	n := len(f.own)
	switch {
	case n == 0:
		return f.logBegun.Add(logStart)
	case !f.own[n-1].Good() && (n == 1 || f.own[n-2].Good()): // retry only once: more bad backups would fill the store
		return time.Time{}
	}
	at := following(f.spec, f.own[n-1].At)
	if base := f.based.Add(baseGap); f.lacksBase() && base.Before(at) {
		return base
	}
	return at
}

// lacksBase reports whether the current log has no base backup.
func (f facts) lacksBase() bool {
	last := newest(f.own, backup.Entry.Good)
	return !f.needsBase.IsZero() && (last == nil || !last.At.After(f.needsBase))
}

// following returns when the backup after last is due. Missed runs result in a single catch-up
// backup.
func following(b fleet.BackupSpec, last time.Time) time.Time {
	every := b.Interval()
	if b.At == "" {
		return last.Add(every)
	}
	at, _ := b.TimeOfDay()
	step := min(every, day)
	return last.Add(-at).Truncate(step).Add(at + every)
}

// after applies retry backoff to due. Polls retry sooner, since they put no load on the servers.
func (f facts) after(t task, due time.Time) time.Time {
	failed, has := f.failed[t]
	if !has {
		return due
	}
	longest := min(longestRetry, max(f.spec.Interval(), firstRetry))
	if t == look {
		longest = lookEvery
		if every := f.spec.Interval(); every > 0 {
			longest = min(longest, every)
		}
		due = time.Time{}
	}
	if again := failed.at.Add(min(firstRetry/2<<min(failed.times, 20), longest)); again.After(due) {
		return again
	}
	return due
}

func newest(all []backup.Entry, is func(backup.Entry) bool) *backup.Entry {
	for i := range slices.Backward(all) {
		if is(all[i]) {
			return &all[i]
		}
	}
	return nil
}

// ownOf filters out backups that do not protect the current data: those of an earlier group with
// the same name, for another key, or dated in the future. An unreadable manifest counts as a bad
// backup of this group, so a store that returns nothing gets no more backups than scheduled.
func ownOf(all []backup.Entry, groupID string, now time.Time) []backup.Entry {
	return slices.DeleteFunc(slices.Clone(all), func(e backup.Entry) bool {
		foreign := e.Manifest == nil && !e.Unreadable || e.Manifest != nil && e.Manifest.GroupID != groupID
		return foreign || e.At.After(now.Add(lookEvery))
	})
}

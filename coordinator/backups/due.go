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
	taskNone   task = ""
	taskList   task = "checking the backup store"
	taskBackup task = "creating a backup"
	taskVerify task = "verifying a backup"
	taskExpire task = "removing old backups"
	taskProbe  task = "testing the backup store"
)

const (
	day = 24 * time.Hour
	// The store is polled every listInterval for changes made by the CLI, plus listIntervalPerBackup per backup
	// that must be read.
	listInterval, listIntervalPerBackup = time.Minute, 2 * time.Second
	// probeInterval is the time between test writes to a store that has backups. An empty one is tested at each poll.
	probeInterval = 2 * time.Minute
	// expireInterval is the retention interval while no new backup arrives.
	expireInterval = time.Hour
	// baseInterval limits how often log gaps can trigger a backup, which forks a replica.
	baseInterval = 5 * time.Minute
	// logStartTimeout is how long the first backup waits for archiving to start. The log cannot be
	// replayed on an older backup.
	logStartTimeout = 10 * time.Second
	// Bounds of the exponential retry backoff.
	firstRetry, maxRetry = 2 * time.Second, 30 * time.Minute
)

// facts is the input of scheduling decisions.
type facts struct {
	spec fleet.BackupSpec
	// own holds the group's backups, oldest first. listed counts all backups under its name.
	own    []backup.Entry
	listed int
	// writable is set if the last poll wrote a test file to the store.
	writable bool
	// listedAt and expired are the times of the last poll and retention run, or zero if outdated.
	listedAt, expired time.Time
	// probed is when a test write or a backup last succeeded.
	probed time.Time
	failed map[task]failure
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
	wake := f.withBackoff(taskList, f.listedAt.Add(listInterval+time.Duration(f.listed)*listIntervalPerBackup))
	if !wake.After(now) {
		return taskList, now
	}
	if _, blind := f.failed[taskList]; blind || f.spec.Interval() == 0 {
		return taskNone, wake
	}
	for _, t := range []task{taskVerify, taskExpire, taskBackup, taskProbe} {
		at, ever := f.due(t)
		if at = f.withBackoff(t, at); ever && !at.After(now) {
			return t, now
		}
		if ever && at.Before(wake) {
			wake = at
		}
	}
	return taskNone, wake
}

func (f facts) due(t task) (_ time.Time, ever bool) {
	last, proven := newest(f.own, backup.Entry.Good), newest(f.own, backup.Entry.Verified)
	switch {
	case t == taskBackup:
		return f.nextBackup(), true
	case last == nil:
		return time.Time{}, false
	case t == taskExpire:
		return f.expired.Add(expireInterval), true
	case t == taskProbe:
		return f.probed.Add(probeInterval), true
	case last.Verified() || f.spec.Prove == fleet.VerifyNever:
		return time.Time{}, false
	case proven == nil:
		return time.Time{}, true
	}
	gap, _ := f.spec.VerifyInterval()
	return proven.Proof.At.Add(gap), true
}

func (f facts) nextBackup() time.Time {
	n := len(f.own)
	switch {
	case n == 0:
		return f.logBegun.Add(logStartTimeout)
	case !f.own[n-1].Good() && (n == 1 || f.own[n-2].Good()): // retry only once: more bad backups would fill the store
		return time.Time{}
	}
	at := nextDueAfter(f.spec, f.own[n-1].At)
	if base := f.based.Add(baseInterval); f.lacksBase() && base.Before(at) {
		return base
	}
	return at
}

// lacksBase reports whether the current log has no base backup.
func (f facts) lacksBase() bool {
	last := newest(f.own, backup.Entry.Good)
	return !f.needsBase.IsZero() && (last == nil || !last.At.After(f.needsBase))
}

// nextDueAfter returns when the backup after last is due. Missed runs result in a single catch-up
// backup.
func nextDueAfter(b fleet.BackupSpec, last time.Time) time.Time {
	every := b.Interval()
	if b.At == "" {
		return last.Add(every)
	}
	at, _ := b.TimeOfDay()
	step := min(every, day)
	return last.Add(-at).Truncate(step).Add(at + every)
}

// withBackoff applies retry backoff to due. Polls and test writes put no load on the servers, and retry sooner.
func (f facts) withBackoff(t task, due time.Time) time.Time {
	failed, has := f.failed[t]
	if !has {
		return due
	}
	longest := min(maxRetry, max(f.spec.Interval(), firstRetry))
	if t == taskList || t == taskProbe {
		longest = listInterval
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
		return foreign || e.At.After(now.Add(listInterval))
	})
}

package backups

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/backup"
	"github.com/redfleet/redfleet/internal/fleet"
)

// task is one piece of work for a group. Its text begins the message of its failure.
type task string

const (
	none   task = ""
	look   task = "looking into the store"
	take   task = "making a backup"
	prove  task = "proving a backup"
	expire task = "removing old backups"
)

const (
	day = 24 * time.Hour
	// lookEvery is how soon what a command did counts. Each backup in the store is read for it, and adds lookEach.
	lookEvery, lookEach = time.Minute, 2 * time.Second
	// expireEvery is for backups that grow old with no new one coming.
	expireEvery = time.Hour
	// baseGap keeps a log that breaks again and again from having replicas fork without end.
	baseGap = 5 * time.Minute
	// logStart is how long the first backup waits for the log, which is of no use with one from before it began.
	logStart = 10 * time.Second
	// The wait after a failure doubles from the first to the longest.
	firstRetry, longestRetry = 2 * time.Second, 30 * time.Minute
)

// facts are all that a decision goes by.
type facts struct {
	spec fleet.BackupSpec
	// own are the group's backups, the oldest first, and listed how many the store has under its name.
	own    []backup.Entry
	listed int
	// writable is set if the last look has written a test file to the store.
	writable bool
	// looked and expired are when that was last done; zero where something has changed since.
	looked, expired time.Time
	failed          map[task]failure
	// logBegun is when the log was started, while it has not said a word. needsBase is when it began anew after a gap,
	// and based when a backup was last made for that.
	logBegun, needsBase, based time.Time
}

type failure struct {
	times int
	at    time.Time
	why   string
}

// next is the task that is due, or else when to ask again. A backup is proven, and old ones go, before the next is made:
// a schedule that is too tight would never come to these.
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
	case !f.own[n-1].Good() && (n == 1 || f.own[n-2].Good()): // once: where the next is no better, more of them would only fill the store
		return time.Time{}
	}
	at := following(f.spec, f.own[n-1].At)
	if base := f.based.Add(baseGap); f.lacksBase() && base.Before(at) {
		return base
	}
	return at
}

// lacksBase: no backup leads into the log as it is now.
func (f facts) lacksBase() bool {
	last := newest(f.own, backup.Entry.Good)
	return !f.needsBase.IsZero() && (last == nil || !last.At.After(f.needsBase))
}

// following is when the backup after this one is due. One that was missed is made up for, once.
func following(b fleet.BackupSpec, last time.Time) time.Time {
	every := b.Interval()
	if b.At == "" {
		return last.Add(every)
	}
	at, _ := b.TimeOfDay()
	step := min(every, day)
	return last.Add(-at).Truncate(step).Add(at + every)
}

// after is when a task may run that is due at a time: after a failure, when its wait is over. To look costs the servers nothing.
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

// ownOf leaves out the backups of an earlier group of this name, those of another key, and those that a wrong clock has dated
// ahead: none of them says that the group's data is safe now. One whose manifest is unreadable counts as a bad one of its
// own, so that a store that returns nothing gets no more backups than the schedule makes.
func ownOf(all []backup.Entry, groupID string, now time.Time) []backup.Entry {
	return slices.DeleteFunc(slices.Clone(all), func(e backup.Entry) bool {
		foreign := e.Manifest == nil && !e.Unreadable || e.Manifest != nil && e.Manifest.GroupID != groupID
		return foreign || e.At.After(now.Add(lookEvery))
	})
}

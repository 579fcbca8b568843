package backups

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// logFailureDelay delays reporting a log archiving failure, since every failover causes one.
	logFailureDelay = 30 * time.Second
	// probeFailures is how many test writes must fail in a row to be reported. Their retries take 30 s.
	probeFailures = 5
	// recordInterval limits record updates that change only the log position or error text.
	recordInterval = 5 * time.Minute
	// maxErrorRunes limits recorded error text, in runes.
	maxErrorRunes = 500
)

// statusTracker derives a group's recorded backup status and events. Only the first success emits an event,
// to avoid flooding the history.
type statusTracker struct {
	// written is the status last published, at writtenAt, and cause its kind of failure.
	written   fleet.Backups
	writtenAt time.Time
	cause     string
	// inherited is set while a previous leader's error is kept, pending this leader's result.
	inherited bool
	// logUntil is the latest recoverable time, logFails when archiving began to fail, and gap the
	// last reported gap.
	logUntil, logFails, gap time.Time
}

// newStatusTracker resumes from the group's record unless the store has changed.
func newStatusTracker(g Group, now time.Time) statusTracker {
	b := statusTracker{written: fleet.Backups{To: g.Spec.Backup.To, Since: now.UTC(), Every: fleet.Period(g.Spec.Backup.Interval())}, writtenAt: now}
	if known := g.Record.Backups; known != nil && known.To == b.written.To {
		b.written, b.logUntil, b.inherited = *known, known.LogUntil, known.Error != ""
	}
	return b
}

// update returns the new status, or nil if no update is needed, and any events. log is nil until the
// archiver first reports.
func (st *statusTracker) update(f facts, log *backup.LogState, now time.Time) (_ *fleet.Backups, events []fleet.Event) {
	was, backups := st.written, st.written
	backups.Every = fleet.Period(f.spec.Interval())
	if was.Every == 0 && backups.Every > 0 {
		backups.Since = now.UTC()
	}
	if _, blind := f.failed[taskList]; f.listedAt.IsZero() && !blind {
		return nil, nil // a listing is pending
	} else if !blind {
		backups.Last = noteOf(newest(f.own, backup.Entry.Good))
		backups.Proven = noteOf(newest(f.own, backup.Entry.Verified))
		backups.Count = 0
		backups.Writable = f.writable
		for _, e := range f.own {
			if e.Good() {
				backups.Count++
			}
		}
	}
	if f.lacksBase() && len(f.own) > 0 && !f.needsBase.Equal(st.gap) && !st.logUntil.IsZero() {
		st.gap = f.needsBase
		events = append(events, fleet.Event{What: "the backup log has a gap", Why: fmt.Sprintf(
			"archiving could not resume from %s and restarts with a new backup; a larger repl-backlog-size covers longer interruptions", st.logUntil.UTC().Format(time.DateTime+" MST"))})
	}
	st.observeArchiver(f, log, now)
	cause, why := st.failing(f, log, now)
	backups.LogUntil = st.logUntil
	backups.Followed = log != nil && cause != logCause && !f.lacksBase() && !st.logUntil.IsZero()
	due, _ := f.next(now)
	pending := due != taskNone || backups.Every > 0 && backups.Last == nil
	st.inherited = st.inherited && cause == "" && pending && reflect.DeepEqual(backups.Last, was.Last)
	switch {
	case st.inherited:
	case cause == "":
		backups.Error, backups.Failing = "", time.Time{}
	default:
		words := []rune(why)
		backups.Error = cause + ": " + string(words[:min(len(words), maxErrorRunes)])
		backups.Failing = cmp.Or(backups.Failing, now.UTC())
	}
	quiet := backups
	quiet.Error, quiet.LogUntil = was.Error, was.LogUntil
	minorChange := reflect.DeepEqual(quiet, was) && cause == st.cause && backups.LogUntil.IsZero() == was.LogUntil.IsZero()
	if reflect.DeepEqual(backups, was) || minorChange && now.Sub(st.writtenAt) < recordInterval {
		return nil, events
	}
	st.written, st.writtenAt, st.cause = backups, now, cause
	return &backups, append(events, changes(was, backups)...)
}

func (st *statusTracker) observeArchiver(f facts, log *backup.LogState, now time.Time) {
	switch {
	case !f.spec.Log:
		st.logUntil, st.logFails = time.Time{}, time.Time{}
	case log == nil:
	case log.Problem == "":
		st.logFails = (time.Time{})
		if !f.lacksBase() && log.Until.After(st.logUntil) {
			st.logUntil = log.Until
		}
	case st.logFails.IsZero():
		st.logFails = now
	}
}

const logCause = "archiving the backup log"

// failing returns the most serious current failure.
func (st *statusTracker) failing(f facts, log *backup.LogState, now time.Time) (cause, why string) {
	for _, t := range []task{taskList, taskBackup, taskProbe, taskVerify, taskExpire} {
		failed, has := f.failed[t]
		mayBeBrief := t == taskProbe && failed.times < probeFailures && st.written.Error == ""
		if has && !mayBeBrief {
			return string(t), failed.why
		}
	}
	// An unverified backup does not clear the failure of an earlier one.
	if e := newest(f.own, func(e backup.Entry) bool { return !e.Good() || e.Verified() || f.spec.Prove == fleet.VerifyNever }); e != nil && !e.Good() {
		if why = e.Problem; why == "" {
			why = e.Proof.Problem
		}
		if e.Restorable() {
			return "backup " + e.ID + " failed verification", why
		}
		return "backup " + e.ID + " cannot be restored", why
	}
	if log != nil && !st.logFails.IsZero() && now.Sub(st.logFails) >= logFailureDelay {
		return logCause, log.Problem
	}
	return "", ""
}

func noteOf(e *backup.Entry) *fleet.BackupSummary {
	if e == nil {
		return nil
	}
	stored, _ := e.Manifest.Size()
	return &fleet.BackupSummary{ID: e.ID, At: e.At.UTC(), Bytes: stored}
}

func changes(was, is fleet.Backups) (events []fleet.Event) {
	if was.Last == nil && is.Last != nil {
		events = append(events, fleet.Event{What: "first backup available", Why: is.Last.ID + " in " + is.To})
	}
	if was.Proven == nil && is.Proven != nil {
		events = append(events, fleet.Event{What: "first backup verified", Why: is.Proven.ID + " was restored into a temporary server"})
	}
	if was.Last != nil && is.Last == nil {
		events = append(events, fleet.Event{What: "no usable backup is left", Why: is.To + " has no backup that can be restored with the fleet key"})
	}
	switch {
	case was.Error == "" && is.Error != "":
		events = append(events, fleet.Event{What: "backups are failing", Why: is.Error})
	case was.Error != "" && is.Error == "":
		events = append(events, fleet.Event{What: "backups are working again", Why: "they had been failing since " + was.Failing.Format(time.DateTime+" MST")})
	}
	return events
}

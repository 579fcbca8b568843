package backups

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
)

const hour = fleet.Period(time.Hour)

// noon returns noon on a Sunday.
func noon() time.Time { return time.Date(2030, 1, 20, 12, 0, 0, 0, time.UTC) }

func created(ago time.Duration) backup.Entry {
	at := noon().Add(-ago)
	return backup.Entry{ID: ago.String(), At: at, Manifest: &backup.Manifest{GroupID: "id", At: at}}
}

func proven(ago time.Duration) backup.Entry {
	e := created(ago)
	e.Proof = &backup.Proof{At: e.At, OK: true}
	return e
}

func bad(ago time.Duration) backup.Entry {
	e := created(ago)
	e.Proof = &backup.Proof{At: e.At, Problem: "keys are missing"}
	return e
}

// rested returns the facts just after the store was listed and retention applied.
func rested(own ...backup.Entry) facts {
	return facts{spec: fleet.BackupSpec{To: "/b", Every: hour}, own: own, listedAt: noon(), expired: noon(), probed: noon(),
		failed: map[task]failure{}}
}

func TestWhatIsDue(t *testing.T) {
	const minute = time.Minute
	now := noon()
	for _, c := range []struct {
		name string
		f    facts
		edit func(*facts)
		want task
		in   time.Duration
	}{
		{"nothing known", rested(), func(f *facts) { f.listedAt = time.Time{} }, taskList, 0},
		{"an empty store", rested(), nil, taskBackup, 0},
		{"no schedule", rested(), func(f *facts) { f.spec.Every = 0 }, taskNone, minute},
		{"many take longer to read", rested(proven(minute)), func(f *facts) { f.listed = 30 }, taskNone, 2 * minute},
		{"soon", rested(proven(time.Hour - time.Second)), nil, taskNone, time.Second},
		{"long ago", rested(proven(9 * time.Hour)), nil, taskBackup, 0},
		{"a proof comes first", rested(created(9 * time.Hour)), nil, taskVerify, 0},
		{"then retention", rested(proven(9 * time.Hour)), func(f *facts) { f.expired = time.Time{} }, taskExpire, 0},
		{"nothing goes without a good one", rested(bad(2*minute), bad(minute)), func(f *facts) { f.expired = time.Time{} }, taskNone, minute},
		{"no proofs", rested(created(minute)), func(f *facts) { f.spec.Prove = fleet.VerifyNever }, taskNone, minute},
		{"a proof each day", rested(proven(23*time.Hour), created(minute)), func(f *facts) { f.spec.Prove = "1d" }, taskNone, minute},
		{"and that day", rested(proven(24*time.Hour), created(minute)), func(f *facts) { f.spec.Prove = "1d" }, taskVerify, 0},
		{"a bad one is made again", rested(proven(time.Hour), bad(minute)), nil, taskBackup, 0},
		{"once", rested(proven(time.Hour), bad(2*minute), bad(minute)), nil, taskNone, minute},
		{"the first waits for the log", rested(), func(f *facts) { f.logBegun = now }, taskNone, logStartTimeout},
		{"a gap", rested(proven(minute)), func(f *facts) { f.needsBase = now }, taskBackup, 0},
		{"that has its base", rested(proven(minute)), func(f *facts) { f.needsBase = now.Add(-2 * minute) }, taskNone, minute},
		{"and the next gap", rested(proven(minute)), func(f *facts) { f.needsBase, f.based = now, now.Add(time.Second-baseInterval) }, taskNone, time.Second},
		{"a failure", rested(), func(f *facts) { f.failed[taskBackup] = failure{times: 3, at: now} }, taskNone, 8 * time.Second},
		{"a thousand", rested(), func(f *facts) { f.failed[taskBackup] = failure{times: 1000, at: now.Add(-maxRetry)} }, taskBackup, 0},
		{"a proof that fails stops no backup", rested(created(time.Hour)), func(f *facts) { f.failed[taskVerify] = failure{times: 1, at: now} }, taskBackup, 0},
		{"a test write", rested(proven(minute)), func(f *facts) { f.probed = now.Add(-probeInterval) }, taskProbe, 0},
		{"but not without a schedule", rested(proven(minute)), func(f *facts) { f.probed, f.spec.Every = time.Time{}, 0 }, taskNone, minute},
		{"it delays no backup", rested(proven(time.Hour)), func(f *facts) { f.probed = time.Time{} }, taskBackup, 0},
		{"and is retried each minute", rested(proven(minute)), func(f *facts) {
			f.failed[taskProbe] = failure{times: 1000, at: now.Add(-minute)}
		}, taskProbe, 0},
		{"a store that is away stops backups", rested(), func(f *facts) { f.failed[taskList] = failure{times: 1000, at: now} }, taskNone, minute},
	} {
		if c.edit != nil {
			c.edit(&c.f)
		}
		if got, at := c.f.next(now); got != c.want || at.Sub(now) != c.in {
			t.Errorf("%s: %q in %s, want %q in %s", c.name, got, at.Sub(now), c.want, c.in)
		}
	}
}

func TestTimeOfDay(t *testing.T) {
	for b, want := range map[fleet.BackupSpec]string{
		{At: "03:00"}:                       "Mon 03:00",
		{At: "12:01"}:                       "Sun 12:01",
		{At: "12:00"}:                       "Mon 12:00",
		{At: "01:00+02:00"}:                 "Sun 23:00",
		{At: "03:30", Every: 6 * hour}:      "Sun 15:30",
		{At: "03:00", Every: 3 * 24 * hour}: "Wed 03:00",
		{Every: 7 * hour}:                   "Sun 19:00",
	} {
		if got := nextDueAfter(b, noon()).Format("Mon 15:04"); got != want {
			t.Errorf("%+v: the next is due %s, want %s", b, got, want)
		}
	}
}

func TestOnlyItsOwnBackupsCount(t *testing.T) {
	earlier := proven(time.Hour)
	earlier.Manifest.GroupID = "another"
	own := ownOf([]backup.Entry{created(2 * time.Hour), earlier, {ID: "of another key", Problem: "x"}, proven(-time.Hour)}, "id", noon())
	if len(own) != 1 || own[0].ID != "2h0m0s" {
		t.Errorf("its own are %+v", own)
	}
	// A store that returns no object must not be filled with backups.
	denied := backup.Entry{At: noon(), Problem: "access is denied", Unreadable: true}
	if due, _ := rested(ownOf([]backup.Entry{denied, denied}, "id", noon())...).next(noon()); due != taskNone {
		t.Errorf("after two unreadable backups %q is due", due)
	}
}

// TestTheRecordIsSeldomWritten counts record writes during an hour of log archiving, in which the
// store fails for 12 minutes with varying errors.
func TestTheRecordIsSeldomWritten(t *testing.T) {
	f := rested(proven(time.Minute))
	f.spec.Log = true
	b := newStatusTracker(Group{Spec: fleet.GroupSpec{Backup: f.spec}}, noon())
	var writes int
	var messages []string
	for second := range 3600 {
		now := noon().Add(time.Duration(second) * time.Second)
		log := backup.LogState{Until: now}
		switch {
		case second >= 100 && second < 110: // a failover
			log.Problem = "no master"
		case second >= 1200 && second < 1920:
			log.Problem = fmt.Sprint("refused at port ", second)
		}
		written, events := b.update(f, &log, now)
		if written != nil {
			writes++
		}
		for _, e := range events {
			messages = append(messages, fmt.Sprint(second, " ", e.What))
		}
		if away := second >= 1230 && second < 1920; b.written.Followed == away || (b.written.Error != "") != away || !away && now.Sub(b.written.LogUntil) > recordInterval+logFailureDelay {
			t.Fatalf("after %d s the record is %+v", second, b.written)
		}
	}
	if got := strings.Join(messages, ", "); writes > 15 || got != "0 first backup available, 0 first backup verified, 1230 backups are failing, 1920 backups are working again" {
		t.Errorf("%d writes, and these events: %s", writes, got)
	}
}

func TestANewLeaderGoesOnFromTheRecord(t *testing.T) {
	f := rested(proven(time.Hour), bad(2*time.Minute), created(time.Minute))
	g := Group{Spec: fleet.GroupSpec{Backup: f.spec}}
	first := newStatusTracker(g, noon())
	g.Record.Backups, _ = first.update(f, nil, noon())
	if b := g.Record.Backups; b.Count != 2 || b.Last.ID != "1m0s" || b.Proven.ID != "1h0m0s" || b.Error != "backup 2m0s cannot be restored: keys are missing" {
		t.Fatalf("the record is %+v", b)
	}
	later := noon().Add(time.Minute)
	second, blind := newStatusTracker(g, later), rested()
	blind.listedAt, blind.failed[taskList] = time.Time{}, failure{why: strings.Repeat("é", 9000)}
	b, events := second.update(blind, nil, later)
	if b.Count != 2 || b.Proven == nil || !b.Since.Equal(noon()) || !b.Failing.Equal(noon()) || len(b.Error) > 3*maxErrorRunes || len(events) > 0 {
		t.Errorf("without the store the record is %+v, with the events %v", b, events)
	}
	g.Record.Backups = &fleet.Backups{To: "/b", Every: hour, Error: "creating a backup: no room", Failing: noon()}
	third := newStatusTracker(g, noon())
	if b, events := third.update(rested(), nil, noon()); b != nil || len(events) > 0 {
		t.Errorf("before it has tried, the record is %+v, with the events %v", b, events)
	}
	if b, _ := third.update(rested(created(0)), nil, noon()); b.Error != "" {
		t.Errorf("with a new backup the status is %+v", b)
	}
	g.Spec.Backup.To = "/new"
	if b := newStatusTracker(g, later).written; b.Count != 0 || !b.Since.Equal(later) {
		t.Errorf("with another store the status is %+v", b)
	}
}

func TestOnlyALastingWriteFailureIsReported(t *testing.T) {
	f := rested(proven(time.Minute))
	g := Group{Spec: fleet.GroupSpec{Backup: f.spec}}
	first := newStatusTracker(g, noon())
	for times := 1; times <= probeFailures; times++ {
		f.failed[taskProbe] = failure{times: times, at: noon(), why: "read-only"}
		if first.update(f, nil, noon()); (first.written.Error != "") != (times == probeFailures) || first.written.Count != 1 {
			t.Fatalf("after %d failures, the record is %+v", times, first.written)
		}
	}
	g.Record.Backups = &first.written
	second := newStatusTracker(g, noon())
	f.failed[taskProbe] = failure{times: 1, at: noon(), why: "read-only"}
	if _, events := second.update(f, nil, noon()); second.written.Error != "testing the backup store: read-only" || len(events) > 0 {
		t.Errorf("a new leader's record is %+v, with the events %v", second.written, events)
	}
}

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// schedule stores a manifest and applies the retention once a day, for each of the key counts. Those of a cluster's
// shards are joined by "+". It returns the counts of the backups that remain, and the time of the last run.
func (r *rig) schedule(k Keep, counts string) (remaining []string, now time.Time) {
	r.t.Helper()
	days := strings.Fields(counts)
	now = time.Now().AddDate(0, 0, -len(days))
	countsOf := map[string]string{}
	for _, shards := range days {
		now = now.AddDate(0, 0, 1)
		m := Manifest{ID: newID(now), At: now}
		for i, keys := range strings.Split(shards, "+") {
			slots := errtest.Value(fleet.ParseSlots(strconv.Itoa(i)))
			m.Shards = append(m.Shards, Shard{Position: Position{Slots: slots}, Keys: int64(errtest.Value(strconv.Atoi(keys)))})
		}
		countsOf[m.ID] = shards
		errtest.Must(r.t, r.putSigned(r.t.Context(), r.name(backupsDir, m.ID, manifestFile), m))
		errtest.Value(r.Expire(r.t.Context(), k, now))
	}
	for _, e := range r.list().Backups {
		remaining = append(remaining, countsOf[e.ID])
	}
	return remaining, now
}

func TestRetentionKeepsTheBackupFromBeforeALoss(t *testing.T) {
	t.Parallel()
	times := func(n int, counts string) string { return strings.Repeat(" "+counts, n) }
	for name, c := range map[string]struct {
		keep int
		// extra are the backups that remain in addition to the newest.
		counts, extra string
	}{
		"no loss":                      {7, times(10, "100"), ""},
		"exactly half":                 {7, "100" + times(9, "50"), ""},
		"a flush":                      {7, "102 101 100" + times(9, "0"), "100"},
		"most keys":                    {7, "100" + times(9, "49"), "100"},
		"the group has filled again":   {7, "100 0" + times(12, "150"), "100"},
		"on the 30th day":              {7, "100" + times(30, "0"), "100"},
		"after 30 days":                {7, "100" + times(32, "0"), ""},
		"a backup during the deletion": {7, "100 60 35" + times(8, "34"), "100"},
		"a slow decline":               {7, "100 95 90 85 80 75 70 65 60 55 50 46 42 40", ""},
		"small losses follow":          {7, "1000 0" + times(8, "10 0") + times(7, "0"), "1000 10 10 10"},
		"a queue":                      {7, times(10, "500 0"), "500 500 500"},
		"a flush after larger losses":  {7, "900 300 800 300 700 300 300" + times(8, "0"), "900 800 700 300"},
		"a cluster":                    {7, "30+30+30" + times(8, "1+0+2"), "30+30+30"},
		"one shard":                    {7, "30+30+30" + times(8, "30+0+30"), "30+30+30"},
		"a longer retention":           {9, "100" + times(12, "0"), "100"},
		"a shorter retention":          {6, "100" + times(9, "0"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			remaining, _ := newRepo(t).schedule(Keep{Count: c.keep}, c.counts)
			if got := strings.Join(remaining[:len(remaining)-c.keep], " "); got != c.extra {
				t.Errorf("%v remain, want %q and the newest %d", remaining, c.extra, c.keep)
			}
		})
	}
}

func TestAKeptLossIsListedAndCanBeDeleted(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	_, now := r.schedule(Keep{Count: fleet.DefaultKeep}, "100 3"+strings.Repeat(" 200", 8))
	first := r.list().Backups[0]
	if l := first.Loss; l == nil || l.Before != 100 || l.After != 3 || l.KeptUntil.Sub(l.At) != 30*24*time.Hour {
		t.Fatalf("the loss is %+v", l)
	}
	for _, file := range []string{lossFile, manifestFile} {
		ex, err := r.refusing(first.ID+"/"+file, true).Expiring(t.Context(), Keep{Count: fleet.DefaultKeep}, now)
		if err != nil || len(ex.Backups) > 0 {
			t.Errorf("while %s is unreadable, retention deletes %v (error: %v)", file, ex.Backups, err)
		}
	}
	ex := errtest.Value(r.Expire(t.Context(), Keep{Count: 3}, now))
	if !slices.Contains(ex.Backups, first.ID) || !strings.Contains(fmt.Sprint(ex.Warnings), "fell from 100 to 3") {
		t.Errorf("a shorter retention deletes %v, with the warnings %q", ex.Backups, ex.Warnings)
	}
	if _, err := os.Stat(filepath.Join(r.directory, r.name(backupsDir, first.ID, lossFile))); err == nil {
		t.Errorf("%s remains", lossFile)
	}
}

func TestTheBackupFromBeforeALossKeepsNoLog(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].fill(100)
	full := r.takePieces()
	f := r.follow(FollowOptions{})
	beforeFlush := r.second(f)
	r.servers[0].Do("FLUSHALL")
	r.second(f)
	f.stop()
	r.servers[0].Do("SET", "after", "the log")
	// The log is kept for logMargin before the oldest backup, so these are dated later.
	for i := range fleet.DefaultKeep {
		m := r.takePieces()
		m.At = m.At.Add(time.Duration(i+1) * time.Hour)
		errtest.Must(t, r.putSigned(t.Context(), r.name(backupsDir, m.ID, manifestFile), m))
	}
	ex := errtest.Value(r.Expire(t.Context(), Keep{Count: fleet.DefaultKeep}, time.Now()))
	if len(ex.Backups) > 0 || ex.Kept != fleet.DefaultKeep+1 || r.list().LogSize > 0 {
		t.Errorf("retention removed %+v, and left %d bytes of the log", ex, r.list().LogSize)
	}
	refused(t, r.unpackFails("", beforeFlush), "backup "+full.ID+" without the log")
	if keys := r.load(r.unpacked(r.find(full.ID, time.Time{}), 0)).Do("DBSIZE"); keys != int64(100) {
		t.Errorf("the kept backup has %v keys", keys)
	}
}

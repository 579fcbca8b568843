//go:build integration || long

package fleettest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestNewerDump checks that a snapshot from a newer engine puts the engine's error in the report,
// and that the crash loop produces one event.
func TestNewerDump(t *testing.T) {
	t.Parallel()
	id := fleet.NewInstanceID(fleet.KindRedis, "main", 6379)
	dump := snapshot(t)
	copy(dump, "REDIS9999")
	_, addr := StandIn(t)
	f := New(t, &nets, addr)
	putDump(t, f, 2, dump)
	dir := folder(f, 2, fleet.KindRedis)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, nil)})
	f.startDaemons(3)
	const words = "Can't handle RDB format version 9999"
	waittest.For(t, servingIn, "the engine's last words in the report", func() bool {
		w, err := f.World(t.Context())
		if err != nil {
			return false
		}
		for _, i := range w.Reports["n2"].Report.Instances {
			if i.ID == id && strings.Contains(i.Reason, words) {
				return true
			}
		}
		return false
	})
	time.Sleep(4 * time.Second) // twenty starts without backoff
	starts := func() int { return strings.Count(read(t, filepath.Join(dir, "redis.log")), words) }
	waittest.For(t, servingIn, "a third start", func() bool { return starts() >= 3 })
	if n := starts(); n > 7 {
		t.Errorf("it was started %d times", n)
	}
	entries, err := f.Client.List(t.Context(), f.Keys.Events())
	if err != nil {
		t.Fatal(err)
	}
	series, after := 0, []string{}
	for _, e := range entries { // oldest first
		switch text := string(e.Value); {
		case !strings.Contains(text, `"agent n2"`) || !strings.Contains(text, string(id)):
		case strings.Contains(text, "ends at each start"):
			series++
		case series > 0:
			after = append(after, text)
		}
	}
	if series != 1 || len(after) > 0 {
		t.Errorf("%d events say that it ends at each start, want one, and none after it:\n%s", series, strings.Join(after, "\n"))
	}
	if got, err := os.ReadFile(filepath.Join(dir, "dump.rdb")); err != nil || string(got) != string(dump) {
		t.Errorf("the snapshot was changed (%v)", err)
	}
}

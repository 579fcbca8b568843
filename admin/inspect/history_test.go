package inspect

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWatchShowsEventsFromASlowClock(t *testing.T) {
	f := eventFilter{keys: fleet.KeysOf("shop")}
	var entries []consul.Entry
	for _, id := range []string{"01MAY7KN9ZAQMH77FQ56GQFDA2", "01MAY7KN9ZAQMH77FQ56GQFDA1"} {
		entries = append(entries, consul.Entry{Key: f.keys.Event(id), Value: []byte(`{"what":"` + id + `"}`)})
		if got := f.fresh(entries); len(got) != 1 || got[0].What != id {
			t.Errorf("after event %s was written, the watch shows %+v", id, got)
		}
	}
}

func TestMoment(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 10, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"03:12": "01-02 03:12:00", "3:12": "01-02 03:12:00", " 23:59:30 ": "01-01 23:59:30", "2h": "01-02 08:00:00", "-90m": "01-02 08:30:00", "2h ago": "01-02 08:00:00",
		"2026-01-01 03:04:05.678": "01-01 03:04:05", "2026-01-01T03:04:05Z": "01-01 04:04:05", "2026-01-01 03:04": "01-01 03:04:00", "yesterday": "01-01 00:00:00", "25:00": "",
	} {
		got, err := parseTime("--at", text, now)
		if want == "" && admin.ExitCode(err) != admin.ExitUsage ||
			want != "" && (err != nil || got.In(now.Location()).Format("01-02 15:04:05") != want) {
			t.Errorf("%q is %s (%v), want %q", text, got, err, want)
		}
	}
}

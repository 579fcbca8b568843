package restore

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func zone(t *testing.T, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	errtest.Must(t, err)
	return zone
}

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 12, 26, 14, 0, 0, 5e8, zone(t, "Europe/Berlin"))
	for want, spellings := range map[string][]string{
		"2026-12-26 12:03:17 +01:00": {
			"12:03:17", "12:03:17 CET", "today at 12:03:17", "12:03:17 PM", "2026-12-26  12:03:17", "'2026/12/26 12:03:17'",
			"2026-12-26 12:03:17,999", "2026-12-26t12:03:17+01", "2026-12-26_12-03-17", "20261226120317",
			"26 Dec 2026 12:03:17.123", "812:M 26 Dec 2026 12:03:17.123", "26 Dec 12:03:17", "Dec 26 12:03:17",
			"Sat Dec 26 12:03:17 PM CET 2026", "Sat 26 Dec 2026 12:03:17 CET", "Sat, 26 Dec 2026 12:03:17 +0100",
			"Sat Dec 26 2026 12:03:17 GMT+0100 (Central European Standard Time)", "[26/Dec/2026:12:03:17 +0100]",
			"2026-12-26 12:03:17.5 +0100 CET", "December 26th, 2026, 12:03:17\u202fp.m.", "26.12.2026 12:03:17",
			"26/12/2026 12:03:17", "12/26/2026, 12:03:17 PM", "12:03:17 UTC+1", "12:03:17 GMT +01:00",
			"1798282997", "@1798282997", "1798282997.123456", "1798282997123", "1798282997123-0",
		},
		"2026-12-26 12:03:17 +00:00": {
			"12:03:17 utc", "2026-12-26T12:03:17.9Z", `time="2026-12-26T12:03:17Z"`, "20261226T120317Z", "Sat Dec 26 12:03:17 UTC 2026",
			"2026-12-26 12:03:17 +0000 UTC", "12:03:17 Europe/London",
		},
		"2026-12-26 12:50:00 +01:00": {
			"1h 10m ago", "1H10M AGO", "70 minutes ago", "an hour and 10 mins ago", "4200.0s ago", "-70m", "now-70m", "70m", "70 min",
		},
		"2026-12-25 14:00:00 +01:00": {"1d ago", "a day ago", "yesterday 14:00", "2pm yesterday"},
		"2026-12-25 12:03:17 -05:00": {
			"2026-12-25 12:03:17 -0500", "2026-12-25 12:03:17 EST", "2026-12-25 12:03:17 \u221205:00",
			"2026-12-25 12:03:17 America/New_York",
		},
		"2026-12-25 12:03:17 -03:30": {"2026-12-25 12:03:17 -03:30"},
		"2026-12-26 14:00:00 +01:00": {"now", "0s", "0.0s ago"},
		"2026-12-25 00:00:00 +01:00": {"2026-12-25", "yesterday", "25 Dec 2026"},
		"2026-12-12 14:00:00 +01:00": {"2 weeks ago", "12/12/2026 14:00"},
		"2026-12-26 09:03:00 +01:00": {" 9:03 "},
		"2026-12-26 00:03:00 +01:00": {"12:03 am"},
		"2026-12-27 00:30:00 +12:00": {"00:30:00 +12:00"},
		"2025-12-31 23:00:00 +01:00": {"31 Dec 23:00"},
		"2026-09-01 12:03:17 +02:00": {"2026-09-01 12:03:17", "1 Sept 12:03:17", "1.9.2026 12:03:17"},
		"2026-08-01 12:03:17 +02:00": {"1 August 12:03:17"},
		"2026-10-25 02:30:00 +02:00": {"2026-10-25 02:30:00 +02:00", "Sun Oct 25 02:30:00 CEST 2026"},
		"2026-10-25 02:30:00 +01:00": {"2026-10-25 02:30:00 CET"},
	} {
		for _, text := range spellings {
			if at, err := ParseTime(text, now); err != nil || at.Format(TimeLayout) != want || at.Nanosecond() != 0 {
				t.Errorf("%q: %s, %v; want %s", text, at, err, want)
			}
			if at, err := ParseHistoryTime(text, now); err != nil || at.Format(TimeLayout) != want {
				t.Errorf("%q in the history: %s, %v; want %s", text, at, err, want)
			}
		}
	}
	for want, spellings := range map[string][]string{
		"occurred twice":           {"2026-10-25 02:30:00", "2026-10-25 02:30 Europe/Paris"},
		"did not occur":            {"2026-03-29 02:30:00"},
		"in the future":            {"14:00:01", "2026-12-27 01:00"},
		"2026-02-01 or 2026-01-02": {"01/02/2026 12:00", "1-2-2026 12:00"},
		"ambiguous or unknown":     {"12:03 CST", "12:03 IST", "12:03 PST", "12:03 Europe/Nowhere", "12:03 +25"},
		`"6m ago" for minutes`:     {"6M ago", "-6M"},
		"vary in length":           {"1 month ago", "6mo ago", "1y ago"},
		"is a Saturday":            {"Fri 2026-12-26 12:00"},
		"--backup":                 {"20261226T030000Z-idmw"},
		"is not a recognized time": {
			"", "soon", "10", "+10m", "UTC", "Friday", "ago", "1,5h ago", "999999999d ago", "25:00", "13:00 pm", "12:3", "12:03:7",
			"2026-02-30 12:00", "26/12/26 12:00", "12:00 +01:00 +02:00", "12:00 CET UTC", "12:00 13:00", "179828299",
		},
	} {
		for _, text := range spellings {
			if at, err := ParseTime(text, now); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %s, %v; want an error with %q", text, at, err, want)
			}
		}
	}
}

func TestParseMomentReadsWhatRedfleetPrints(t *testing.T) {
	for _, name := range []string{"UTC", "America/Chicago", "America/Sao_Paulo", "Asia/Kolkata", "Asia/Kathmandu"} {
		now := time.Date(2026, 12, 26, 14, 0, 0, 0, zone(t, name))
		for _, at := range []time.Time{now, now.AddDate(0, -5, 0)} {
			for _, text := range []string{
				at.Format(TimeLayout), at.Format(time.DateTime), at.Format(time.RFC3339Nano), at.Format("2006-01-02 15:04 MST"),
				at.Format("2006-01-02 15:04:05.000 MST"), at.Format("2 Jan 15:04:05"), at.Format(time.Stamp), at.String(),
				at.UTC().Format(time.DateTime + " MST"), at.UTC().Format("20060102T150405Z"),
			} {
				if got, err := ParseTime(text, now); err != nil || !got.Equal(at) {
					t.Errorf("%q in %s: %s, %v", text, name, got, err)
				}
				if got, err := ParseHistoryTime(text, now); err != nil || !got.Equal(at) {
					t.Errorf("%q in the history in %s: %s, %v", text, name, got, err)
				}
			}
		}
	}
}

// TestParseHistoryTime covers the text that ParseTime refuses or rounds.
func TestParseHistoryTime(t *testing.T) {
	now := time.Date(2026, 12, 26, 14, 0, 0, 0, zone(t, "Europe/Berlin"))
	for text, want := range map[string]string{
		"2026-12-26 12:03:17.678": "2026-12-26 12:03:17.678", "23:50": "2026-12-25 23:50:00", "14:00:30": "2026-12-26 14:00:30",
		"2026-12-27 01:00": "2026-12-27 01:00:00", "2026-10-25 02:30": "2026-10-25 02:30:00", "+10m": "2026-12-26 13:50:00",
		"20261226T030000Z-idmw": "2026-12-26 04:00:00",
	} {
		if got, err := ParseHistoryTime(text, now); err != nil || got.In(now.Location()).Format(time.DateTime+".999") != want {
			t.Errorf("%q: %s, %v; want %s", text, got, err, want)
		}
	}
}

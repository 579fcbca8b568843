package restore

import (
	"fmt"
	"strings"
	"time"
)

// Shown is how a moment is told: with the zone that was understood, and so that ParseMoment reads it.
const Shown = "2006-01-02 15:04:05 -07:00"

// ParseMoment reads a second of the past as people type it. Without a date it is of today, and without a zone of now's.
func ParseMoment(text string, now time.Time) (time.Time, error) {
	typed := strings.Join(strings.Fields(strings.ToUpper(text)), " ")
	t, zoned, ok := readMoment(typed, now)
	switch {
	case !ok:
		return t, fmt.Errorf(`%q is no time; write it as 12:03:17, "2026-12-26 12:03:17", 2026-12-26T12:03:17Z or "10m ago", with UTC or +01:00 after it for another zone`, text)
	case t.After(now):
		return t, fmt.Errorf("%q is understood as %s, which is still to come; give the date, or the zone", text, t.Format(Shown))
	}
	for _, other := range []time.Time{t.Add(-time.Hour), t.Add(time.Hour)} {
		if !zoned && other.Format(time.DateTime) == t.Format(time.DateTime) {
			return t, fmt.Errorf("%q was twice, since the clocks were set back; write %q or %q", text, t.Format(Shown), other.Format(Shown))
		}
	}
	return t.Truncate(time.Second), nil
}

func readMoment(typed string, now time.Time) (t time.Time, zoned, ok bool) {
	if span, ago := strings.CutSuffix(typed, " AGO"); ago {
		d, err := time.ParseDuration(strings.ToLower(strings.ReplaceAll(span, " ", "")))
		return now.Add(-d), true, err == nil
	}
	// Go takes the name of any other zone for UTC.
	name, _ := now.Zone()
	typed = strings.NewReplacer("UTC", "Z", "GMT", "Z").Replace(typed)
	if rest, own := strings.CutSuffix(typed, " "+name); own {
		typed = rest + now.Format(" -07:00")
	}
	for _, date := range []string{"2006-01-02 ", "2006-01-02T", ""} {
		for _, clock := range []string{"15:04:05", "15:04"} {
			for _, zone := range []string{"", "Z07:00", " Z07:00", "Z0700", " Z0700", "Z07", " Z07"} {
				t, err := time.ParseInLocation(date+clock+zone, typed, now.Location())
				if err != nil {
					continue
				}
				if date == "" {
					in := now.Location()
					if _, offset := t.Zone(); zone != "" {
						in = time.FixedZone("", offset)
					}
					year, month, day := now.In(in).Date()
					t = time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), 0, in)
				}
				return t, zone != "", true
			}
		}
	}
	return t, false, false
}

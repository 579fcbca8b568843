package restore

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// TimeLayout is the display layout for times. It includes the zone, and ParseTime accepts it.
const TimeLayout = "2006-01-02 15:04:05 -07:00"

// errNoTime reports an unknown format. Like all parser errors, it is printed after the input.
var errNoTime = errors.New(`is not a recognized time format; write it as 12:03:17, "2026-12-26 12:03:17", ` +
	`2026-12-26T12:03:17Z or "10m ago", followed by UTC, +01:00 or Europe/Berlin for another zone`)

var (
	unixTime = regexp.MustCompile(`^@?(\d{10})(?:[.,]\d+|\d{3}(?:-\d+)?|\d{6}|\d{9})?$`)
	backupID = regexp.MustCompile(`^\d{8}T\d{6}Z-[a-z2-7]{4}$`)
	relative = regexp.MustCompile(`(?i)^(?:(.+?) ?ago|(?:now ?)?- ?(.+))$`)
	spanTerm = regexp.MustCompile(`(?i)^(\d*\.?\d+|an? ) ?([a-zµ]+),? ?(?:and )?`)
)

// ParseTime parses a second in the past, as people type it or paste it from a log. The date defaults to today and
// the zone to that of now. Text that could mean two different times is refused.
func ParseTime(text string, now time.Time) (time.Time, error) {
	typed := strings.NewReplacer("\u2212", "-", "\u2013", "-", "\ufeff", "").Replace(text)
	t, err := parseSpelling(strings.Trim(strings.Join(strings.Fields(typed), " "), ` "'“”[]`), now)
	if err != nil {
		return t, fmt.Errorf("%q %w", text, err)
	}
	if t = t.Truncate(time.Second); t.After(now) {
		return t, fmt.Errorf("%q means %s, which is in the future; specify the date or time zone",
			text, t.Format(TimeLayout))
	}
	return t, nil
}

func parseSpelling(text string, now time.Time) (time.Time, error) {
	if strings.EqualFold(text, "now") {
		return now, nil
	}
	if backupID.MatchString(text) {
		return now, errors.New("is a backup ID; pass it with --backup")
	}
	if m := unixTime.FindStringSubmatch(text); m != nil {
		seconds, err := strconv.ParseInt(m[1], 10, 64)
		return time.Unix(seconds, 0).In(now.Location()), err
	}
	if m := relative.FindStringSubmatch(text); m != nil {
		span, err := parseSpan(m[1] + m[2])
		return now.Add(-span), err
	}
	return parseCalendarTime(text, now)
}

// parseSpan parses a length of time such as "1h30m" or "2 days and 5 minutes".
func parseSpan(text string) (span time.Duration, _ error) {
	const day, longest = 24 * time.Hour, 100 * 365 * 24 * time.Hour
	units := map[string]time.Duration{
		"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "ms": time.Millisecond,
		"s": time.Second, "sec": time.Second, "second": time.Second,
		"m": time.Minute, "min": time.Minute, "minute": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
		"d": day, "day": day, "w": 7 * day, "wk": 7 * day, "week": 7 * day,
	}
	for text != "" {
		m := spanTerm.FindStringSubmatch(text)
		if m == nil {
			return 0, errNoTime
		}
		count, err := strconv.ParseFloat(m[1], 64)
		if err != nil { // "a" or "an"
			count = 1
		}
		name := strings.ToLower(m[2])
		if units[name] == 0 {
			name = strings.TrimSuffix(name, "s")
		}
		switch {
		case m[2] == "M" && span == 0:
			return 0, fmt.Errorf("is ambiguous: M could mean minutes or months; write \"%gm ago\" for minutes, "+
				"or give a date", count)
		case strings.HasPrefix(name, "mo") || strings.HasPrefix(name, "y"):
			return 0, errors.New(`is ambiguous: months and years vary in length; write days, as in "30d ago", or a date`)
		case units[name] == 0 || count*float64(units[name]) > float64(longest-span):
			return 0, errNoTime
		}
		span, text = span+time.Duration(count*float64(units[name])), text[len(m[0]):]
	}
	return span, nil
}

package restore

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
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
)

// ParseTime parses a second in the past, as people type it or paste it from a log. The date defaults to today and
// the zone to that of now. Text that could mean two different times is refused, because a wrong guess would lose data.
func ParseTime(text string, now time.Time) (time.Time, error) {
	t, err := timeParser{now: now}.parse(text)
	if t = t.Truncate(time.Second); err == nil && t.After(now) {
		return t, fmt.Errorf(`%q means %s, which is in the future; specify the date or time zone, as in "yesterday 23:50" or "12:03 UTC"`,
			text, t.Format(TimeLayout))
	}
	return t, err
}

// ParseHistoryTime parses the same spellings as ParseTime, for commands that only read the history. It keeps fractions
// of a second and accepts the future. A time of day means its latest occurrence, and a clock change is no error.
func ParseHistoryTime(text string, now time.Time) (time.Time, error) {
	return timeParser{now: now, guess: true}.parse(text)
}

// timeParser parses times relative to now.
type timeParser struct {
	now time.Time
	// guess selects the likely meaning of text that has two.
	guess bool
}

func (p timeParser) parse(text string) (time.Time, error) {
	typed := strings.NewReplacer("\u2212", "-", "\u2013", "-", "\ufeff", "", "time=", "").Replace(text)
	t, err := p.parseSpelling(strings.Trim(strings.Join(strings.Fields(typed), " "), ` "'“”[],`))
	if err != nil {
		return t, fmt.Errorf("%q %w", text, err)
	}
	return t, nil
}

func (p timeParser) parseSpelling(text string) (time.Time, error) {
	now := p.now
	if strings.EqualFold(text, "now") {
		return now, nil
	}
	if backupID.MatchString(text) {
		if !p.guess {
			return now, errors.New("is a backup ID; pass it with --backup")
		}
		text, _, _ = strings.Cut(text, "-")
	}
	if m := unixTime.FindStringSubmatch(text); m != nil {
		seconds, err := strconv.ParseInt(m[1], 10, 64)
		return time.Unix(seconds, 0).In(now.Location()), err
	}
	if m := relative.FindStringSubmatch(text); m != nil {
		span, err := parseSpan(m[1] + m[2])
		return now.Add(-span), err
	}
	t, err := p.parseCalendarTime(text)
	if errors.Is(err, errNoTime) && !strings.Contains(text, ":") && (p.guess || !strings.HasPrefix(text, "+")) {
		span, err := parseSpan(text)
		return now.Add(-span), err
	}
	return t, err
}

// parseSpan parses the length of time in "10m ago".
func parseSpan(text string) (time.Duration, error) {
	span, err := fleet.ParseDuration(text)
	switch count, _, _ := strings.Cut(text, "M"); {
	case errors.Is(err, fleet.ErrMonths) && strings.Trim(count, "0123456789. ") == "":
		return 0, fmt.Errorf(`is ambiguous: M could mean minutes or months; write "%sm ago" for minutes, or give a date`, count)
	case errors.Is(err, fleet.ErrMonths):
		return 0, errors.New(`is ambiguous: months and years vary in length; write days, as in "30d ago", or a date`)
	case err != nil:
		return 0, errNoTime
	}
	return span.Abs(), nil
}

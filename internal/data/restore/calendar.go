package restore

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	// decoration is the process prefix of a Redis log line, or the zone description that JavaScript appends.
	decoration  = regexp.MustCompile(`^\d+:[MSCX] | \([^)]*\)$`)
	compactTime = regexp.MustCompile(`(?i)^(\d{4})-?(\d\d)-?(\d\d)[T_ -]?(\d\d)-?(\d\d)-?(\d\d)` +
		`((?:[.,]\d+)?(?:[Z +-].*)?)$`)
	// clockTime splits text into what precedes the time of day, its hour, minute, second and AM or PM, and the rest.
	clockTime = regexp.MustCompile(`(?i)^(|.*? |.*?\dT|.*?\d_|\S+/\d{4}:)(\d\d?)` +
		`(?::(\d\d)(?::(\d\d(?:[.,]\d+)?))?(?: ?([AP])\.?M\b\.?)?| ?([AP])\.?M\b\.?)(|[^\d:.].*)$`)
	zoneOffset = regexp.MustCompile(`(?i)^(?:UTC|GMT)?([+-])(\d\d?)(?::?([0-5]\d))?$`)
	zoneName   = regexp.MustCompile(`(?i)^(?:Z|UTC|MSK|[A-Z]{1,4}T)$`)
	ordinal    = regexp.MustCompile(`(?i)(\d)(?:st|nd|rd|th)\b`)
)

// parseCalendarTime parses a time of day with an optional date, weekday and zone in any order. A date alone means
// the start of that day.
func (p timeParser) parseCalendarTime(text string) (time.Time, error) {
	now := p.now
	text = compactTime.ReplaceAllString(decoration.ReplaceAllString(text, ""), "$1-$2-$3 $4:$5:$6$7")
	m := clockTime.FindStringSubmatch(text)
	dateOnly := m == nil
	if dateOnly {
		m = clockTime.FindStringSubmatch(text + " 00:00")
	}
	if m == nil || dateOnly && len(sortWords(text).date) == 0 {
		return now, errNoTime
	}
	layout, clock := time.TimeOnly, m[2]+":"+cmp.Or(m[3], "00")+":"+cmp.Or(m[4], "00")
	if half := m[5] + m[6]; half != "" {
		layout, clock = "3:04:05PM", clock+strings.ToUpper(half)+"M"
	}
	wall, err := time.Parse(layout, clock)
	if err != nil {
		return now, errNoTime
	}
	words := sortWords(strings.TrimRight(m[1], "Tt_:") + " " + m[7])
	zone, err := parseZone(words.zone, now)
	if err != nil {
		return now, err
	}
	day, err := parseDate(strings.Join(words.date, " "), now.In(zone))
	if err != nil {
		return now, err
	}
	if words.weekday != "" && words.weekday != day.Weekday().String() {
		return now, fmt.Errorf("names a %s, but %s is a %s; correct the date",
			words.weekday, day.Format(time.DateOnly), day.Weekday())
	}
	t, err := resolveWallClock(day, wall, zone)
	if !p.guess {
		return t, err
	}
	if len(words.date) == 0 && t.Sub(now) > time.Minute {
		t = t.AddDate(0, 0, -1)
	}
	return t, nil
}

// calendarWords are the words around a time of day, by meaning.
type calendarWords struct {
	date, zone []string
	weekday    string
}

func sortWords(text string) (words calendarWords) {
	weekdays := []string{"Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"}
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		lower := strings.ToLower(word)
		weekday := slices.IndexFunc(weekdays, func(name string) bool {
			return len(lower) >= 3 && strings.HasPrefix(strings.ToLower(name), lower)
		})
		switch {
		case lower == "at":
		case weekday >= 0:
			words.weekday = weekdays[weekday]
		case lower == "oct" || lower == "sept": // these look like zone abbreviations
			words.date = append(words.date, lower[:3])
		case zoneOffset.MatchString(word), zoneName.MatchString(word),
			strings.Contains(word, "/") && lower[0] >= 'a':
			words.zone = append(words.zone, word)
		default:
			words.date = append(words.date, word)
		}
	}
	return words
}

// parseZone returns the zone that the words name. An offset may be followed by an abbreviation, as in "+0100 CET".
func parseZone(words []string, now time.Time) (*time.Location, error) {
	if len(words) == 0 {
		return now.Location(), nil
	}
	if len(words) == 2 && slices.Contains([]string{"UTC", "GMT"}, strings.ToUpper(words[0])) {
		words = []string{words[0] + words[1]}
	}
	if m := zoneOffset.FindStringSubmatch(words[0]); m != nil && len(words) <= 2 {
		hours, _ := strconv.Atoi(m[1] + m[2])
		minutes, _ := strconv.Atoi(m[1] + m[3])
		last := words[len(words)-1]
		if max(hours, -hours) <= 14 && (strings.HasPrefix(m[0], last) || zoneName.MatchString(last)) {
			return time.FixedZone("", hours*3600+minutes*60), nil
		}
	}
	if len(words) > 1 {
		return nil, errNoTime
	}
	if strings.Contains(words[0], "/") {
		if zone, err := time.LoadLocation(words[0]); err == nil {
			return zone, nil
		}
	}
	name := strings.ToUpper(words[0])
	for _, period := range []time.Time{now, now.AddDate(0, -4, 0), now.AddDate(0, -8, 0)} {
		if local, offset := period.Zone(); local == name {
			return time.FixedZone(name, offset), nil
		}
	}
	// Each of these has one meaning in the time zone database, unlike CST, IST and PST.
	hours, known := map[string]int{
		"Z": 0, "UT": 0, "UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3,
		"JST": 9, "KST": 9, "AEST": 10, "AEDT": 11, "EDT": -4, "EST": -5, "MDT": -6, "MST": -7, "PDT": -7,
	}[name]
	if !known {
		return nil, fmt.Errorf("has the time zone %s, which is ambiguous or unknown; write an offset such as -06:00, "+
			"or a name such as America/Chicago", words[0])
	}
	return time.FixedZone("", hours*3600), nil
}

// parseDate returns a time whose year, month and day are those of the text. A date without a year is the latest one.
func parseDate(text string, now time.Time) (time.Time, error) {
	switch strings.ToLower(text) {
	case "", "today":
		return now, nil
	case "yesterday":
		return now.AddDate(0, 0, -1), nil
	}
	if day, err := time.Parse("2.1.2006", text); err == nil { // with dots the day always comes first
		return day, nil
	}
	text = strings.NewReplacer("-", " ", "/", " ", ".", " ").Replace(ordinal.ReplaceAllString(text, "$1"))
	text = strings.Join(strings.Fields(text), " ")
	named := []string{"2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006"}
	for _, layout := range append(named, "2006 1 2", "2006 Jan 2", "20060102") {
		if day, err := time.Parse(layout, text); err == nil {
			return day, nil
		}
	}
	for _, year := range []int{now.Year(), now.Year() - 1} {
		for _, layout := range named {
			day, err := time.Parse(layout, fmt.Sprint(text, " ", year))
			if err == nil && (year < now.Year() || day.YearDay() <= now.YearDay()) {
				return day, nil
			}
		}
	}
	dayFirst, dayErr := time.Parse("2 1 2006", text)
	monthFirst, monthErr := time.Parse("1 2 2006", text)
	switch {
	case dayErr != nil && monthErr != nil:
		return now, errNoTime
	case dayErr != nil:
		return monthFirst, nil
	case monthErr != nil || dayFirst.Equal(monthFirst):
		return dayFirst, nil
	}
	return now, fmt.Errorf("is ambiguous: the day or the month could come first; write the date as %s or %s",
		dayFirst.Format(time.DateOnly), monthFirst.Format(time.DateOnly))
}

// resolveWallClock returns the instant at which clocks in the zone showed a day and time. Around a daylight saving
// change there can be two such instants, or none.
func resolveWallClock(day, wall time.Time, zone *time.Location) (time.Time, error) {
	t := time.Date(day.Year(), day.Month(), day.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), zone)
	if t.Format(time.TimeOnly) != wall.Format(time.TimeOnly) {
		return t, errors.New("did not occur, because the clocks were set forward; append an offset or UTC")
	}
	for _, shift := range []time.Duration{-time.Hour, time.Hour, -time.Hour / 2, time.Hour / 2} {
		if other := t.Add(shift); other.Format(time.DateTime) == t.Format(time.DateTime) {
			return t, fmt.Errorf("occurred twice, because the clocks were set back; write %q or %q",
				t.Format(TimeLayout), other.Format(TimeLayout))
		}
	}
	return t, nil
}

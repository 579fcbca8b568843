package inspect

import (
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TimeText is a time as an operator typed it, such as "03:12" or "10m". It stays text until it is used, so that a
// coordinator reads it in the zone in which it prints times.
type TimeText string

// Set validates and stores a flag's value. Durations get Go's notation, which coordinators of every release parse.
func (t *TimeText) Set(text string) error {
	if d, err := fleet.ParseDuration(text); err == nil {
		text = d.String()
	}
	*t = TimeText(text)
	_, err := restore.ParseHistoryTime(text, time.Now())
	return err
}

// String returns the text.
func (t *TimeText) String() string { return string(*t) }

// Type names the value in the help.
func (*TimeText) Type() string { return "time" }

// start returns the time at which a listing begins: t, or else age before now. A duration of 0 lists everything.
func (t *TimeText) start(age time.Duration, now time.Time) (time.Time, error) {
	text := string(*t)
	if text == "" {
		text = age.String()
	}
	if d, err := fleet.ParseDuration(text); err == nil && d == 0 {
		return time.Time{}, nil
	}
	return parseTime("--since", text, now)
}

// parseTime parses the value of a flag that selects from the history.
func parseTime(flag, text string, now time.Time) (time.Time, error) {
	t, err := restore.ParseHistoryTime(text, now)
	if err != nil {
		return t, admin.Usagef("%s %w", flag, err)
	}
	return t, nil
}

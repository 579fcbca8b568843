package view

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestControlCharactersAreShownAsText checks that a value looks the same as its escaped spelling, with and without color,
// and that wrapping keeps the colors intact.
func TestControlCharactersAreShownAsText(t *testing.T) {
	text.EnableColors() // regardless of NO_COLOR and TERM
	show := func(value string, s Style) string {
		var b strings.Builder
		w, st, long := terminal.NewWriter(&b), degraded(), strings.Repeat("in zone "+value+" ", 9)
		st.Groups[0].Zones, st.Groups[0].Reason = map[string]string{"n2": value}, long
		st.Groups[0].Warnings = []string{long}
		errtest.Must(t, Status(w, st, s))
		errtest.Must(t, Verdict(w, fleetstatus.Verdict{Checks: []fleet.Check{{Name: "zones", Seen: long, Want: long}}}, s))
		errtest.Must(t, Events(w, []fleet.Event{{Who: value, What: long, Why: long}}, time.UTC, s))
		errtest.Must(t, Audit(w, []fleet.Audit{{Who: value, Args: []string{value}, Changes: []string{value}}}, time.UTC, s))
		return b.String()
	}
	const value, spelled = "\x1b[35meu-west\r\n\x1b[2J", `\x1b[35meu-west\r\n\x1b[2J`
	for _, s := range []Style{{}, {Width: 80}, {Width: 80, Color: true}} {
		got := show(value, s)
		if want := show(spelled, s); got != want {
			t.Errorf("%+v: got\n%s\nwant\n%s", s, got, want)
		}
		rest := regexp.MustCompile(`\x1b\[\d\d?(;\d\d?)*m`).ReplaceAllString(got, "")
		if (rest != got) != s.Color || strings.Contains(strings.ReplaceAll(rest, spelled, ""), `\x1b`) {
			t.Errorf("%+v: wrong colors in %q", s, got)
		}
	}
}

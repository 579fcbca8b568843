package refdocs

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/packaging/prometheus"
)

var (
	alertComment = regexp.MustCompile(`^((?: +# .*\n)+)`)
	alertFor     = regexp.MustCompile(`(?m)^ +for: (\w+)$`)
)

// TestReferenceAlerts generates the table in alerts.md, sorted by severity and name.
func TestReferenceAlerts(t *testing.T) {
	rows := map[string]string{}
	for _, rule := range strings.Split(doctest.Read(t, root+"packaging/prometheus/alerts.yml"), "- alert: ")[1:] {
		name, body, _ := strings.Cut(rule, "\n")
		get := func(pattern *regexp.Regexp) string {
			m := pattern.FindStringSubmatch(body)
			if len(m) == 0 {
				t.Fatalf("alert %s has no match for %s", name, pattern)
			}
			return m[1]
		}
		condition, links := cutSee(t, oneLine(strings.ReplaceAll(get(alertComment), " # ", " ")))
		placeholders := fleet.Subject{Group: "GROUP", Node: "NODE", Unit: "UNIT", Operation: "ID", Proxy: "NAME"}
		step := prometheus.Describe("FLEET", fleet.Alert{Name: name, Subject: placeholders}).FirstStep
		if step == "" || links == "" {
			t.Errorf(`alert %s needs the annotation first_step, and "See:" in its comment`, name)
		}
		severity := string(prometheus.Rules()[name].Severity)
		rows[severity+name] = doctest.Row(name, severity, get(alertFor), condition, step, links)
	}
	table := doctest.Header("Alert", "Severity", "For", "Condition", "First step", "Troubleshooting")
	for _, order := range slices.Sorted(maps.Keys(rows)) {
		table += rows[order]
	}
	doctest.Blocks(t, reference+"alerts.md", "alerts", map[string]string{"rules": table})
}

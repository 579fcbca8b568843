//go:build long

package alerts

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
)

// TestAlertRulesLong checks that the rules pass promtool, each trouble kind has a rule, and each
// rule is documented.
//
//suite:ci
func TestAlertRulesLong(t *testing.T) {
	for _, args := range [][]string{{"check", "rules", rules}, {"test", "rules", "testdata/rules.yml"}} {
		if out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
	each := func(pattern, from, in, before, after string) {
		found, text := regexp.MustCompile(pattern).FindAllStringSubmatch(fleettest.ReadFile(t, from), -1), strings.ReplaceAll(fleettest.ReadFile(t, in), "**", "")
		if len(found) == 0 {
			t.Errorf("%s has no %s", from, pattern)
		}
		for _, m := range found {
			if !strings.Contains(text, before+m[1]+after) {
				t.Errorf("%s lacks %s", in, m[1])
			}
		}
	}
	each(`Kind = "(\w+)"`, "../../../coordinator/trouble/trouble.go", rules, `{trouble="`, `"}`)
	each(`alert: (Redfleet\w+)`, rules, "../../../docs/reference/alerts.md", "\n| ", " |")
}

//go:build long

package alerts

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
)

// TestAlertRulesLong checks that the rules pass promtool and that each trouble kind has a rule.
//
//suite:ci
func TestAlertRulesLong(t *testing.T) {
	for _, args := range [][]string{{"check", "rules", rules}, {"test", "rules", "testdata/rules.yml"}} {
		if out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
	kinds := regexp.MustCompile(`Kind = "(\w+)"`).FindAllStringSubmatch(fleettest.ReadFile(t, "../../../coordinator/assess/problems.go"), -1)
	if len(kinds) == 0 {
		t.Error("found no trouble kinds")
	}
	text := fleettest.ReadFile(t, rules)
	for _, kind := range kinds {
		hasOwnMetric := strings.HasPrefix(kind[1], "Consul")
		if !strings.Contains(text, "alert: Redfleet"+kind[1]+"\n") || !hasOwnMetric && !strings.Contains(text, `{trouble="`+kind[1]+`"}`) {
			t.Errorf("%s lacks %s", rules, kind[1])
		}
	}
}

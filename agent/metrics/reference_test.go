package metrics

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
)

// TestReferenceInfoFields generates the table of INFO fields in docs/reference/metrics.md.
func TestReferenceInfoFields(t *testing.T) {
	var rows []string
	add := func(name, kind, field string) {
		if name != "" {
			rows = append(rows, doctest.Row(doctest.Code("redis_"+name), kind, doctest.Code(field)))
		}
	}
	// The fields are listed only in the case clauses of gaugeOf and counterOf.
	clauses := regexp.MustCompile(`\tcase [^:]+:`).FindAllString(doctest.Read(t, "names.go"), -1)
	for _, m := range regexp.MustCompile(`"([^"]+)"`).FindAllStringSubmatch(strings.Join(clauses, ""), -1) {
		add(gaugeOf(m[1]), "gauge", m[1])
		add(counterOf(m[1]), "counter", m[1])
	}
	for _, r := range renamed() {
		add(r[1], "gauge", r[0])
	}
	slices.Sort(rows)
	table := doctest.Header("Metric", "Type", "Field") + strings.Join(rows, "")
	doctest.Blocks(t, "../../docs/reference/metrics.md", "info", map[string]string{"fields": table})
}

package refdocs

import (
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
)

// TestReferencePorts generates the table of ports from the numeric constants in internal/fleet
// whose exported names end in Port or Offset.
func TestReferencePorts(t *testing.T) {
	var ports []constant
	numbers := map[string]int{}
	for _, file := range parse(t, "internal/fleet/*.go") {
		for _, c := range constants(file.syntax) {
			number, err := strconv.Atoi(c.value)
			if err == nil && token.IsExported(c.name) && (strings.HasSuffix(c.name, "Port") || strings.HasSuffix(c.name, "Offset")) {
				ports, numbers[c.name] = append(ports, c), number
			}
		}
	}
	rows := map[int]string{}
	for _, c := range ports {
		text, setting := cutLabel(describe(t, c.name, c.doc), "Setting")
		text, users := cutLabel(text, "Used by")
		if users == "" || setting == "" {
			t.Errorf(`the comment of %s needs "Used by:" and "Setting:"`, c.name)
		}
		number, rule := numbers[c.name], ""
		if strings.HasSuffix(c.name, "Offset") {
			number, rule = number+numbers["DefaultPort"], " (server port + "+c.value+")"
		}
		rows[number] += doctest.Row(strconv.Itoa(number)+rule, text, users, setting)
	}
	table := doctest.Header("Default", "Purpose", "Used by", "Setting")
	for _, number := range slices.Sorted(maps.Keys(rows)) {
		table += rows[number]
	}
	doctest.Blocks(t, reference+"ports-and-files.md", "ports", map[string]string{"tcp": table})
}

package safeconf

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

//go:embed allowed.txt
var allowed string

// Unclassified returns those of names that are neither allowed, overridden nor owned by redfleet. It returns nothing
// below the level Acknowledged, where no particular write is promised to survive.
func Unclassified(config fleet.Directives, names []string) []string {
	if !reaches(config, fleet.Acknowledged) {
		return nil
	}
	known := table().Names()
	for line := range strings.Lines(allowed) {
		if !strings.HasPrefix(line, "#") {
			known = append(known, strings.Fields(line)...)
		}
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, owned := fleet.OwnedDirective(name)
		return owned || slices.Contains(known, redisconf.Canonical(name))
	})
}

package redisconf

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// LimitsClients reports whether a server with this configuration closes ordinary connections that buffer too much.
// A limit of 1 GB or more counts as none: that is the engine's own for queries.
func LimitsClients(config fleet.Directives) bool {
	low := func(limit string) bool {
		size, _ := Size(limit)
		return size > 0 && size < 1<<30 || strings.HasSuffix(limit, "%") && limit != "0%"
	}
	for name, lines := range config {
		for _, line := range lines {
			words, _ := Split(line) // the spec was validated
			var limits []string
			switch Canonical(name) {
			case "maxmemory-clients", "client-query-buffer-limit":
				limits = words
			case "client-output-buffer-limit":
				for class := range slices.Chunk(words, 4) {
					if len(class) == 4 && strings.EqualFold(class[0], "normal") {
						limits = class[1:3]
					}
				}
			}
			if slices.ContainsFunc(limits, low) {
				return true
			}
		}
	}
	return false
}

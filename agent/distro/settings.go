package distro

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// persistent returns the directives that an adopted spec always sets, because redfleet's defaults
// differ from the engine's.
func persistent() []string { return []string{"appendonly", "save"} }

// ownSettings returns the directives that a spec needs to reproduce a server: those that redfleet
// does not own and that differ from its template (seeds) or the defaults. All three maps hold
// values normalized by the engine. The file's lines supply the quoting.
func ownSettings(lines []redisconf.Directive, live, defaults, seeds map[string]string) fleet.Directives {
	out := fleet.Directives{}
	for name, value := range live {
		if _, owned := fleet.OwnedDirective(name); owned || redisconf.Canonical(name) != name {
			continue // an alias also appears under its canonical name
		}
		if name == fleet.BusProtection { // each start sets it
			continue
		}
		usual, known := seeds[name]
		if !known {
			usual, known = defaults[name]
		}
		if known && value != usual || slices.Contains(persistent(), name) {
			out[name] = valuesOf(name, value, lines)
		}
	}
	return out
}

// multiArgDirectives maps multi-argument directives to their arguments per line, or to 0 if they take a
// single line.
func multiArgDirectives() map[string]int {
	return map[string]int{
		"save": 2, "client-output-buffer-limit": 4,
		"oom-score-adj-values": 0, "latency-tracking-info-percentiles": 0,
		"shutdown-on-sigint": 0, "shutdown-on-sigterm": 0,
	}
}

// valuesOf converts a CONFIG GET value to configuration lines. CONFIG GET drops quotes and joins
// lines, which older engines read only separately. The result does not depend on how the file
// splits them.
func valuesOf(name, value string, lines []redisconf.Directive) []string {
	per, several := multiArgDirectives()[name]
	for _, d := range lines {
		if per == 0 && d.Name == name && len(d.Args) > 0 && strings.Join(d.Args, " ") == value {
			return []string{redisconf.Join(d.Args...)}
		}
	}
	words := strings.Fields(value)
	switch {
	case value == "":
		return []string{""}
	case !several:
		return []string{redisconf.Quote(value)}
	case per == 0 || len(words) <= per:
		return []string{value}
	}
	var out []string
	for len(words) >= per {
		out = append(out, strings.Join(words[:per], " "))
		words = words[per:]
	}
	return out
}

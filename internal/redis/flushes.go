package redis

import "strings"

// OwnFlushMarker is the command that a restore or import sends right after its FLUSHALL, so that agents can tell that
// flush from an application's by the call counters alone. It has no effect, every engine has it, and applications do not
// use it.
const OwnFlushMarker = "LOLWUT"

// Flushes counts the successful calls of FLUSHALL, FLUSHDB and OwnFlushMarker since startup or CONFIG RESETSTAT.
type Flushes struct{ All, DB, Own int64 }

// parseFlushes reads INFO commandstats. It runs at every poll, so it parses only the lines that it needs.
func parseFlushes(section string) Flushes {
	succeeded := func(prefix string) (n int64) {
		_, line, _ := strings.Cut(section, prefix)
		line, _, _ = strings.Cut(line, "\r")
		eachField(line, func(key, value string) {
			switch key {
			case "calls":
				n += number(value)
			case "failed_calls":
				n -= number(value)
			}
		})
		return n
	}
	return Flushes{All: succeeded("cmdstat_flushall:"), DB: succeeded("cmdstat_flushdb:"), Own: succeeded("cmdstat_lolwut:")}
}

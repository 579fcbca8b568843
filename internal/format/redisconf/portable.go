package redisconf

import (
	"slices"
	"strings"
)

// Portable converts CONFIG REWRITE output to equivalent syntax that every engine accepts, including
// older ones.
func (f *File) Portable() {
	var lines []line
	for _, l := range f.lines {
		switch {
		case l.name == "latency-tracking-info-percentiles" && strings.Join(l.args, " ") == "50 99 99.9": // always written since 7.0
		case l.name == "save" && len(l.args) > 2: // as Valkey 9 writes it
			for pair := range slices.Chunk(l.args, 2) {
				lines = append(lines, newLine(l.name, pair))
			}
		case l.name == "user" && len(l.args) > 1 && slices.Contains(l.args[1:], "alldbs"): // Valkey 9.1 only; implied elsewhere
			rules := slices.DeleteFunc(slices.Clone(l.args[1:]), func(rule string) bool { return rule == "alldbs" })
			lines = append(lines, newLine(l.name, append(l.args[:1:1], rules...)))
		case l.name != "" && !strings.HasPrefix(strings.ToLower(strings.TrimSpace(l.raw)), l.name): // primaryauth
			lines = append(lines, newLine(l.name, l.args))
		default:
			lines = append(lines, l)
		}
	}
	f.lines = lines
}

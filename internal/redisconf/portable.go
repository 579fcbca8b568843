package redisconf

import (
	"slices"
	"strings"
)

// Portable puts what an engine's rewrite has written into words that each engine takes, so that another one, an older one
// too, starts with the file. The meaning stays.
func (f *File) Portable() {
	var lines []line
	for _, l := range f.lines {
		switch {
		case l.name == "latency-tracking-info-percentiles" && strings.Join(l.args, " ") == "50 99 99.9": // written unasked, from 7.0 on
		case l.name == "save" && len(l.args) > 2: // as Valkey 9 writes it
			for pair := range slices.Chunk(l.args, 2) {
				lines = append(lines, newLine(l.name, pair))
			}
		case l.name == "user" && len(l.args) > 1 && slices.Contains(l.args[1:], "alldbs"): // Valkey 9.1's word for what each user has elsewhere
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

package redisconf

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Quote returns arg unchanged if that is safe, or else quoted as by sdscatrepr. Split reverses it
// for any string, including empty and non-ASCII ones.
func Quote(arg string) string {
	if needsNoQuotes(arg) {
		return arg
	}
	const hexDigits = "0123456789abcdef"
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(arg) {
		switch c := arg[i]; c {
		case '\\', '"':
			b.WriteByte('\\')
			b.WriteByte(c)
		case '\n':
			b.WriteString(`\n`)
		case '\r':
			b.WriteString(`\r`)
		case '\t':
			b.WriteString(`\t`)
		case '\a':
			b.WriteString(`\a`)
		case '\b':
			b.WriteString(`\b`)
		default:
			if c >= 0x20 && c < 0x7f {
				b.WriteByte(c)
				continue
			}
			b.WriteString(`\x`)
			b.WriteByte(hexDigits[c>>4])
			b.WriteByte(hexDigits[c&15])
		}
	}
	b.WriteByte('"')
	return b.String()
}

// Join quotes args and joins them with spaces.
func Join(args ...string) string {
	quoted := make([]string, len(args))
	for i, arg := range args {
		quoted[i] = Quote(arg)
	}
	return strings.Join(quoted, " ")
}

// needsNoQuotes reports whether arg needs no quotes. A leading # could start a comment, and the engine
// quotes it too.
func needsNoQuotes(arg string) bool {
	if arg == "" || arg[0] == '#' {
		return false
	}
	for i := range len(arg) {
		if c := arg[i]; c <= 0x20 || c >= 0x7f || c == '"' || c == '\'' || c == '\\' {
			return false
		}
	}
	return true
}

// SafeUnquoted reports whether arg parses correctly without quotes. Sentinel writes auth-pass,
// sentinel-pass and names unquoted, and fails to restart if they do not parse (seen on 7.0.15 with
// a space or quote in a password). Backslashes and non-ASCII bytes are safe.
func SafeUnquoted(arg string) bool {
	if strings.IndexByte(arg, 0) >= 0 {
		return false
	}
	args, err := Split("x " + arg + " x")
	return err == nil && len(args) == 3 && args[1] == arg
}

// Split splits a line into arguments as the engine does. Spec values share this syntax; see
// fleet.SplitArgs.
func Split(line string) ([]string, error) { return fleet.SplitArgs(line) }

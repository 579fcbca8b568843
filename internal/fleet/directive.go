package fleet

import "strings"

// Value returns the last value of a directive, without quotes or surrounding spaces, or "" if it is
// not set. names lists the directive's aliases and is matched case-insensitively. The value is not
// normalized; only the engine can do that.
func (d Directives) Value(names ...string) string {
	value, _ := d.counts(names...)
	return value
}

// counts is like Value but distinguishes an empty directive from an unset one.
func (d Directives) counts(names ...string) (value string, set bool) {
	for _, written := range d.Names() {
		for _, name := range names {
			if values := d[written]; strings.EqualFold(written, name) && len(values) > 0 {
				return plainValue(values[len(values)-1]), true
			}
		}
	}
	return "", false
}

// plainValue unquotes value as the engine would. Unbalanced quotes are left for the engine to
// reject.
func plainValue(value string) string {
	words, err := SplitArgs(value)
	if err != nil {
		return strings.TrimSpace(value)
	}
	return strings.Join(words, " ")
}

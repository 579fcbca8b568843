//go:build long

package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// sameOutput compares the JSON output of both versions for the same fleet.
func (f *releasedFleet) sameOutput(when string) {
	f.t.Helper()
	for _, command := range []string{"status", "verify", "events"} {
		// The fleet can change between the two runs, so wait until it is stable.
		eventually(f.t, waitLimit, when+": both versions answer the same", func() string { return f.differs(command, "-o", "json") })
	}
}

// differs runs a command with both versions and describes any change that would break a script
// written for the release, or returns "".
func (f *releasedFleet) differs(args ...string) string {
	f.t.Helper()
	was, is := f.run(f.released, args...), f.run(f.present, args...)
	what := "redfleet " + strings.Join(args, " ")
	if was.Code != is.Code {
		return fmt.Sprintf("%s ends with %d, and did with %d:\n%s%s", what, is.Code, was.Code, is.Stdout, is.Stderr)
	}
	if (was.Stdout == "") != (is.Stdout == "") {
		return fmt.Sprintf("%s wrote %q to stdout, and writes %q", what, was.Stdout, is.Stdout)
	}
	if !slices.Contains(args, "json") || was.Stdout == "" {
		return ""
	}
	if lost := missing(was.Stdout, is.Stdout); len(lost) > 0 {
		return what + ": " + strings.Join(lost, "; ")
	}
	return ""
}

// missing lists the fields of was that are absent from is or differ in type or value. Values of
// unstableFields fields may differ.
func missing(was, is string) []string {
	before, now := map[string]any{}, map[string]any{}
	for text, leaves := range map[string]map[string]any{was: before, is: now} {
		var document any
		if err := json.Unmarshal([]byte(text), &document); err != nil {
			return []string{fmt.Sprintf("%v in %s", err, text)}
		}
		flatten(leaves, "", document)
	}
	var lost []string
	for path, old := range before {
		value, there := now[path]
		field, _, _ := strings.Cut(path[strings.LastIndex(path, ".")+1:], "[")
		switch {
		case !there:
			lost = append(lost, path+" is gone")
		case old == nil && value == "a list": // as docs/reference/json.md specifies
		case fmt.Sprintf("%T", old) != fmt.Sprintf("%T", value):
			lost = append(lost, fmt.Sprintf("%s was %v and is %v", path, old, value))
		case strings.Contains(path, ".figures."), strings.Contains(path, "].total."): // measured every second, while the test writes
		case !slices.Contains(unstableFields, field) && old != value:
			lost = append(lost, fmt.Sprintf("%s was %v and is %v", path, old, value))
		}
	}
	slices.Sort(lost)
	return lost
}

// unstableFields lists the fields that hold prose or varying measurements (docs/reference/json.md).
var unstableFields = []string{"reason", "seen", "want", "age_s", "lag_bytes", "waits", "found", "why", "version",
	"commit", "modified", "refused", "warnings"}

// identifyingFields lists the fields that identify a list element.
var identifyingFields = []string{"name", "group", "node", "id", "at", "what"}

// flatten stores each value in out under its path. List elements are keyed by name, so insertions
// do not matter.
func flatten(out map[string]any, path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, inner := range v {
			flatten(out, path+"."+key, inner)
		}
	case []any:
		out[path] = "a list"
		for i, element := range v {
			flatten(out, fmt.Sprintf("%s[%s]", path, nameOf(i, element)), element)
		}
	default:
		out[path] = v
	}
}

func nameOf(i int, element any) string {
	fields, _ := element.(map[string]any)
	if fields["name"] != nil {
		fields = maps.Clone(fields)
		delete(fields, "id") // a later version may add one
	}
	var names []string
	for _, key := range identifyingFields {
		if text, ok := fields[key].(string); ok {
			names = append(names, text)
		}
	}
	if len(names) == 0 {
		return fmt.Sprint(i)
	}
	return strings.ReplaceAll(strings.Join(names, " "), ".", "·")
}

// TestOutputComparisonLong checks the comparison itself.
//
//suite:ci
func TestOutputComparisonLong(t *testing.T) {
	const was = `{"ok": true, "checks": [{"name": "roles", "ok": true, "seen": "a", "age_s": 1}], "none": []}`
	if lost := missing(`{"found": null}`, `{"found": []}`); len(lost) > 0 {
		t.Errorf("a list that was null: %q", lost)
	}
	for is, want := range map[string]string{
		was: "",
		`{"ok": true, "more": 1, "checks": [{"name": "new"}, {"name": "roles", "ok": true, "seen": "b", "age_s": 2}], "none": []}`: "",
		strings.Replace(was, `"name"`, `"id": "added", "name"`, 1):                                                                 "",
		`{"checks": [{"name": "roles", "ok": true, "seen": "a", "age_s": 1}], "none": []}`:                                         ".ok is gone",
		`{"ok": "yes", "checks": [{"name": "roles", "ok": true, "seen": "a", "age_s": 1}], "none": []}`:                            ".ok was true and is yes",
		`{"ok": true, "checks": [{"name": "roles", "ok": false, "seen": "a", "age_s": "1"}], "none": null}`: ".checks[roles].age_s was 1 and is 1; " +
			".checks[roles].ok was true and is false; .none was a list and is <nil>",
	} {
		if got := strings.Join(missing(was, is), "; "); got != want {
			t.Errorf("%s\nmisses %q, want %q", is, got, want)
		}
	}
}

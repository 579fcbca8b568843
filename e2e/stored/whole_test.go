package stored

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// dropped lists the fields that may differ from the fixtures, as patterns for "NAME#/field/…", with the reason. So far
// they are all in the output of commands.
func dropped() map[string]string {
	return map[string]string{
		"operations --all#/operations/*/what":    "a description for people, which is not stored",
		"operations --all#/operations/*/outcome": `shown without the prefix "done: "; TestRecords checks the stored text`,
		"operations --all#/leader":               "no coordinator runs in the test",
		"backup list *#/log_size":                "the log grew after the command",
		"backup list *#/windows/*/to":            "the log grew after the command",
		"backup list *#/backups/*/size":          "includes a verification that ended after the command",
	}
}

// checkWhole checks that today's value has every field of the stored JSON, unchanged. It may have more fields.
func checkWhole(t *testing.T, name string, stored []byte, today any) {
	t.Helper()
	was, is := leaves(t, stored), leaves(t, errtest.Value(json.Marshal(today)))
	patterns := slices.Collect(maps.Keys(dropped()))
	for _, field := range slices.Sorted(maps.Keys(was)) {
		isDropped := func(pattern string) bool { return matches(pattern, name+"#"+field) }
		if is[field] != was[field] && !slices.ContainsFunc(patterns, isDropped) {
			t.Errorf("%s#%s was stored as %s, but is read as %s", name, field, was[field], cmp.Or(is[field], "nothing"))
		}
	}
}

// leaves returns the scalars of a JSON document by path. A null counts as missing.
func leaves(t *testing.T, text []byte) map[string]string {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var document any
	errtest.Must(t, decoder.Decode(&document))
	found := map[string]string{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case nil:
		case map[string]any:
			for name, field := range value {
				walk(path+"/"+name, field)
			}
		case []any:
			for i, item := range value {
				walk(fmt.Sprintf("%s/%d", path, i), item)
			}
		default:
			found[path] = string(errtest.Value(json.Marshal(value)))
		}
	}
	walk("", document)
	return found
}

// parse decodes a file that its owner reads as plain JSON, and checks that T keeps all of it.
func parse[T any](t *testing.T, name string, stored []byte) (value T) {
	t.Helper()
	errtest.Must(t, json.Unmarshal(stored, &value))
	checkWhole(t, name, stored, value)
	return value
}

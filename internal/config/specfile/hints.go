package specfile

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// fieldsOf maps a struct's TOML keys to field indexes.
func fieldsOf(t reflect.Type) map[string]int {
	fields := map[string]int{}
	for i := range t.NumField() {
		key, _, _ := strings.Cut(t.Field(i).Tag.Get("toml"), ",")
		fields[key] = i
	}
	delete(fields, "-")
	return fields
}

// unknownKey records an unknown key and returns the key that was probably intended.
func (d *decoder) unknownKey(path, key string, values map[string]any, table reflect.Type) (meant string, ok bool) {
	if len(d.problems) >= maxShown { // hints are expensive
		d.problemf(path, "unknown key")
		return "", false
	}
	if d.misplaced(path, key) {
		return "", false
	}
	fields := d.fieldsOf(table)
	known := slices.Sorted(maps.Keys(fields))
	meant, ok = text.Nearest(key, known)
	if fits := !isScalar(values[key]) || isSettable(table.Field(fields[meant]).Type); ok && fits && values[meant] == nil {
		d.problemf(path, "unknown key; did you mean %s?", meant)
		return meant, true
	}
	hint := "valid keys are " + strings.Join(known, ", ")
	if table == reflect.TypeFor[fleet.GroupSpec]() {
		hint += "; engine directives belong in [group.config]"
	}
	d.problemf(path, "unknown key; %s", hint)
	return "", false
}

// misplaced records a problem if key belongs in another table. A key in a group is looked up in that group first.
func (d *decoder) misplaced(path, key string) bool {
	home := ""
	if strings.HasPrefix(path, "group[") {
		home = d.homeOf(key, reflect.TypeFor[fleet.GroupSpec](), "[[group]]")
	}
	if home = cmp.Or(home, d.homeOf(key, d.root, "")); home != "" {
		d.problemf(path, "unknown key here; %s belongs %s", key, home)
	}
	return home != ""
}

// homeOf describes the table in which a misplaced key belongs, or returns "" if there is none.
func (d *decoder) homeOf(key string, table reflect.Type, path string) string {
	fields := d.fieldsOf(table)
	if _, ok := fields[key]; ok {
		if path == "" {
			return "at the top of the file, before the first [table]"
		}
		return "in " + path + ", so put it directly below that header"
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		at := strings.Trim(path, "[]")
		inner := table.Field(fields[name]).Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		brackets := "[" + child(at, name) + "]"
		if inner.Kind() == reflect.Slice {
			inner, brackets = inner.Elem(), "["+brackets+"]"
		}
		if inner.Kind() == reflect.Map {
			inner, brackets = inner.Elem(), "["+child(at, name)+".NAME]"
		}
		if inner.Kind() != reflect.Struct {
			continue
		}
		if home := d.homeOf(key, inner, brackets); home != "" {
			return home
		}
	}
	return ""
}

func (d *decoder) wrongType(path string, want reflect.Type, raw any) {
	d.problemf(path, "%s", typeMessage(path, want, raw))
}

func typeMessage(path string, want reflect.Type, raw any) string {
	is := describeValue(raw)
	if kind := reflect.ValueOf(raw).Kind(); want == reflect.TypeFor[fleet.PasswordSpec]() && (kind == reflect.Int64 || kind == reflect.Float64) {
		is = "a number" // omit the value: it may be the password
	}
	message := fmt.Sprintf("expected %s, found %s", describeType(want), is)
	if fix := fixOf(want, raw); fix != "" {
		message += "; " + fix
	} else if strings.HasSuffix(path, ".backup.keep") {
		message += "; for a duration, use keep_for"
	}
	return message
}

// describeType describes a Go type in TOML terms.
func describeType(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[fleet.Duration]():
		return `a duration in quotes with the unit ms, s, m, h or d, as in "1m"`
	case reflect.TypeFor[fleet.Period]():
		return `a duration in quotes with its unit, as in "6h" or "7d"`
	case reflect.TypeFor[fleet.Rate]():
		return `bytes per second as a string, as in "50MB"`
	case reflect.TypeFor[fleet.PasswordSpec]():
		return `a table: { generate = true } or { file = "/path" }`
	}
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Int:
		return "an integer"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Struct {
			return "a list of tables"
		}
		return "a list of strings"
	case reflect.Map:
		return "a table of strings"
	default:
		return "a table"
	}
}

// describeValue describes a value in TOML terms. It omits the content of strings, which may be passwords
// (promise secrets-stay-secret).
func describeValue(raw any) string {
	switch v := raw.(type) {
	case string:
		return "a string"
	case int64:
		return "the integer " + strconv.FormatInt(v, 10)
	case float64:
		return "the number " + strconv.FormatFloat(v, 'g', -1, 64)
	case bool:
		return strconv.FormatBool(v)
	case map[string]any:
		return "a table"
	case []map[string]any:
		return "a list of tables"
	default:
		return "a list"
	}
}

// fixOf suggests a fix for a type error, or returns "" if none is obvious.
func fixOf(want reflect.Type, raw any) string {
	s, isString := raw.(string)
	switch {
	case want == reflect.TypeFor[fleet.PasswordSpec]():
		return "the password itself must not be in a spec"
	case want.Kind() == reflect.Int && isString:
		if n, err := strconv.Atoi(strings.TrimSpace(s)); err == nil {
			return fmt.Sprintf("write %d without quotes", n)
		}
	case want.Kind() == reflect.Bool && isString && (s == "true" || s == "false"):
		return "write " + s + " without quotes"
	case want.Kind() == reflect.Slice && want.Elem().Kind() == reflect.String && isString:
		return `put each item in its own quotes, in the form ["a", "b"]`
	case want.Kind() == reflect.String && isScalar(raw):
		return fmt.Sprintf(`write "%v" with the quotes`, raw)
	}
	return ""
}

// isScalar reports whether a value is neither a list nor a table.
func isScalar(raw any) bool {
	kind := reflect.ValueOf(raw).Kind()
	return kind != reflect.Slice && kind != reflect.Map
}

package specfile

import (
	"reflect"
	"strconv"
	"strings"
)

// Source is where a daemon's settings come from.
type Source struct {
	// File is the settings file. It is optional if Getenv is set.
	File string
	// Getenv, if set, reads the variables that override the file: REDFLEET_KEY for each top-level value or list, and
	// REDFLEET_CONSUL_KEY for [consul]. Lists are comma-separated. Surrounding whitespace is removed, and an empty
	// variable counts as unset. It is called for no other names.
	Getenv func(name string) string
}

// read decodes the settings into the struct that into points to.
func (s Source) read(into any) (f *file, err error) {
	if s.Getenv == nil {
		return read(s.File, into)
	}
	if s.File == "" {
		f, err = parse("environment", nil, into)
	} else {
		f, err = read(s.File, into)
	}
	if err != nil {
		return nil, err
	}
	f.variables = map[string]string{}
	v := reflect.ValueOf(into).Elem()
	s.override(f, v, "")
	s.override(f, fieldAt(v, "consul"), "consul")
	return f, nil
}

// override sets the fields of table, which is at path, from the environment.
func (s Source) override(f *file, table reflect.Value, path string) {
	d := &decoder{root: table.Type()}
	for key, i := range fieldsOf(table.Type()) {
		at := child(path, key)
		name := "REDFLEET_" + strings.ToUpper(strings.ReplaceAll(at, ".", "_"))
		field := table.Field(i)
		if !isSettable(field.Type()) {
			continue
		}
		text := strings.TrimSpace(s.Getenv(name))
		if text != "" || !f.has(at) {
			f.variables[at] = name
		}
		switch {
		case strings.Contains(text, "AGE-SECRET-KEY-"), strings.Contains(text, "PRIVATE KEY-----"): // other messages quote the value
			d.problemf(at, "expected the path of a file, not the key itself; mount the key as a file")
		case text != "":
			d.assign(at, field, fromText(field.Type(), text))
		}
	}
	f.problems, f.undecoded = append(f.problems, d.problems...), append(f.undecoded, d.undecoded...)
}

// isSettable reports whether a variable can hold a value of type t, which excludes tables.
func isSettable(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	return t.Kind() != reflect.Struct && t.Kind() != reflect.Map
}

// fromText converts a variable to the TOML value for a field of type t. Invalid text stays a string, which the decoder
// rejects.
func fromText(t reflect.Type, text string) any {
	switch t.Kind() {
	case reflect.Pointer:
		return fromText(t.Elem(), text)
	case reflect.Slice:
		var list []any
		for item := range strings.SplitSeq(text, ",") {
			list = append(list, strings.TrimSpace(item))
		}
		return list
	case reflect.Int:
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
	case reflect.Bool:
		if b, err := strconv.ParseBool(text); err == nil {
			return b
		}
	}
	return text
}

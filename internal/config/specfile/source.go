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
	// REDFLEET_CONSUL_KEY for [consul]. Lists are comma-separated, and an empty variable counts as unset.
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
		text := s.Getenv(name)
		raw, settable := fromText(table.Field(i).Type(), text)
		if settable && (text != "" || !f.has(at)) {
			f.variables[at] = name
		}
		if settable && text != "" {
			d.assign(at, table.Field(i), raw)
		}
	}
	f.problems, f.undecoded = append(f.problems, d.problems...), append(f.undecoded, d.undecoded...)
}

// fromText converts a variable to the TOML value for a field of type t. Invalid text stays a string, which the decoder
// rejects. Tables are not settable.
func fromText(t reflect.Type, text string) (raw any, settable bool) {
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return nil, false
	case reflect.Pointer:
		return fromText(t.Elem(), text)
	case reflect.Slice:
		var list []any
		for item := range strings.SplitSeq(text, ",") {
			list = append(list, strings.TrimSpace(item))
		}
		return list, t.Elem().Kind() == reflect.String
	case reflect.Int:
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n, true
		}
	case reflect.Bool:
		if b, err := strconv.ParseBool(text); err == nil {
			return b, true
		}
	}
	return text, true
}

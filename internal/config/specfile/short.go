package specfile

import (
	"cmp"
	"reflect"
	"regexp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ShortSpecText is like SpecText, but omits the values that are defaults. It always writes the ports, durability and
// tls, because the meaning of their absence depends on the fleet.
func ShortSpecText(s fleet.Spec) ([]byte, error) {
	s = s.WithDefaults()
	for i, full := range s.Groups {
		short := withDefaults(s.Fleet, full) // a copy with its own users
		clearDefaults(reflect.ValueOf(&short).Elem(), func() bool { return reflect.DeepEqual(withDefaults(s.Fleet, short), full) })
		short.Port, short.Sentinel.Port = full.Port, full.Sentinel.Port
		short.Durability, short.TLS = full.Durability, cmp.Or(full.TLS, fleet.TLSOff)
		if full.EngineVersion != "" { // a table needs the name
			short.Engine = full.Engine
		}
		s.Groups[i] = short
	}
	text, err := SpecText(s)
	text = emptyCertificates.ReplaceAll(text, []byte("$1"))
	return configTable.ReplaceAllFunc(text, func(table []byte) []byte { return singleValue.ReplaceAll(table, []byte(" = $1")) }), err
}

var (
	// emptyCertificates matches a table that the encoder never omits.
	emptyCertificates = regexp.MustCompile(`(?m)^\[group\.certificates]\n(\[|\n|\z)`)
	// configTable matches the directives of a group, and singleValue one that the encoder has written as a list of one.
	configTable = regexp.MustCompile(`(?m)^\[group\.config]\n(?:[^\[\n].*\n)*`)
	singleValue = regexp.MustCompile(`(?m) = \[("[^"\n]*")]$`)
)

func withDefaults(in fleet.FleetSpec, g fleet.GroupSpec) fleet.GroupSpec {
	return fleet.Spec{Fleet: in, Groups: []fleet.GroupSpec{g}}.WithDefaults().Groups[0]
}

// clearDefaults zeroes v or, failing that, each of its parts, as long as unchanged still reports true.
func clearDefaults(v reflect.Value, unchanged func() bool) {
	if v.IsZero() {
		return
	}
	was := reflect.ValueOf(v.Interface())
	if v.SetZero(); unchanged() {
		return
	}
	v.Set(was)
	switch {
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			clearDefaults(v.Field(i), unchanged)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			clearDefaults(v.Index(i), unchanged)
		}
	}
}

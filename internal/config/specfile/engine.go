package specfile

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// engine decodes the table form of a group's engine and reports whether it handled the key. The
// records use three separate fields.
func (d *decoder) engine(path string, v reflect.Value, key string, raw any) bool {
	g, isGroup := v.Addr().Interface().(*fleet.GroupSpec)
	table, isTable := raw.(map[string]any)
	if !isGroup || !isTable || key != "engine" {
		return false
	}
	var e fleet.EngineSpec
	d.table(path, reflect.ValueOf(&e).Elem(), table)
	*g = g.WithEngine(e)
	return true
}

// engineLine matches an engine string produced by withEngineInName.
var engineLine = regexp.MustCompile(`(?m)^engine = "([a-z]+) ([0-9.]+) ([a-z]*)"$`)

// withEngineInName packs each engine's values into its name. After encoding, engineTables expands
// them to an inline table.
func withEngineInName(s fleet.Spec) fleet.Spec {
	s.Groups = slices.Clone(s.Groups)
	for i, g := range s.Groups {
		if g.EngineVersion != "" {
			s.Groups[i].Engine = strings.Join([]string{g.Engine, g.EngineVersion, g.EngineInstall}, " ")
		}
	}
	return s
}

func engineTables(text []byte) []byte {
	return engineLine.ReplaceAllFunc(text, func(line []byte) []byte {
		values := engineLine.FindSubmatch(line)
		table := fmt.Appendf(nil, "engine = { name = %q, version = %q", values[1], values[2])
		if len(values[3]) > 0 {
			table = fmt.Appendf(table, ", install = %q", values[3])
		}
		return append(table, " }"...)
	})
}

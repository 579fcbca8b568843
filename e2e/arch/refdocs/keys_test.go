package refdocs

import (
	"go/ast"
	"go/types"
	"reflect"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
)

// key is a struct field with a toml tag.
type key struct {
	name, goType, text string
	// fallback is the default, or a phrase that starts with "Required".
	fallback string
}

// tomlTables returns the keys of the structs in a package, by struct name.
func tomlTables(t *testing.T, dir string) map[string][]key {
	t.Helper()
	tables := map[string][]key{}
	for _, file := range parse(t, dir+"/*.go") {
		for _, spec := range find[*ast.TypeSpec](file.syntax) {
			for _, field := range find[*ast.Field](spec) {
				if field.Tag == nil {
					continue
				}
				name, _, _ := strings.Cut(reflect.StructTag(literal(field.Tag)).Get("toml"), ",")
				if name == "" || name == "-" {
					continue
				}
				text, fallback := cutLabel(describe(t, field.Names[0].Name, field.Doc), "Default")
				if before, condition, ok := strings.Cut(text, " Required"); ok {
					text, fallback = before, "Required"+strings.TrimSuffix(condition, ".")
				}
				tables[spec.Name.Name] = append(tables[spec.Name.Name], key{name, types.ExprString(field.Type), text, fallback})
			}
		}
	}
	return tables
}

// TestReferenceKeys generates the tables of keys in spec.md and settings.md.
func TestReferenceKeys(t *testing.T) {
	for page, dir := range map[string]string{"spec.md": "internal/fleet", "settings.md": "internal/config/specfile"} {
		blocks := map[string]string{}
		for name, keys := range tomlTables(t, dir) {
			blocks[name] = doctest.Header("Key", "Default", "Description")
			for _, k := range keys {
				blocks[name] += doctest.Row(doctest.Code(k.name), k.fallback, k.text)
			}
		}
		delete(blocks, "Spec") // its two keys are headings of the page
		doctest.Blocks(t, reference+page, "keys", blocks)
	}
}

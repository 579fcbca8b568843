package refdocs

import (
	"go/ast"
	"go/types"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
)

// jsonTypes lists the types that are not expanded: basic types, types with their own encoding, and
// objects that are internal or documented elsewhere. A declared type is named DIRECTORY/NAME.
var jsonTypes = map[string]string{
	"string": "string", "bool": "boolean", "float64": "number",
	"int": "integer", "int64": "integer", "uint64": "integer",
	"time/Time":                      "time",
	"internal/data/backup/Piece":     "object",
	"internal/config/specdiff/Asked": "object",
	"internal/fleet/Addr":            "string",
	"internal/fleet/Duration":        "duration",
	"internal/fleet/GroupSpec":       "[object](#spec)",
	"internal/fleet/Period":          "duration",
	"internal/fleet/Slots":           "string",
}

// publicFields lists the supported fields of stored records whose other fields are internal.
var publicFields = map[string]string{
	"internal/data/backup/Shard":  "source engine version rdb keys expiring fading base tail",
	"internal/fleet/EngineReport": "name version",
	"internal/fleet/Event":        "at who node group what why code shared_why kind severity alert move marks",
	"internal/fleet/TraceEvent":   "at word of",
}

var (
	headingOrTable  = regexp.MustCompile(`(?m)^#+ (.+)|make docs: json (\w+)`)
	sentenceSubject = regexp.MustCompile(`^(\w+(?:(?:, | and )[A-Z]\w*)*) (?:(?:is|are|lists?|holds|names|identif(?:y|ies)) )?`)
	mixedCaseWord   = regexp.MustCompile(`\b[A-Z][a-z]\w*`)
)

type jsonRow struct{ name, kind, text string }

type jsonReader struct {
	t        *testing.T
	packages map[string][]sourceFile
	anchors  map[string]string // the section of each type that has its own table
}

// TestReferenceJSON generates a table for each struct that a marker in json.md names.
func TestReferenceJSON(t *testing.T) {
	r := jsonReader{t, map[string][]sourceFile{}, map[string]string{}}
	var anchor string
	for _, m := range headingOrTable.FindAllStringSubmatch(doctest.Read(t, reference+"json.md"), -1) {
		if m[1] != "" {
			anchor = strings.NewReplacer("`", "", ",", "", " ", "-").Replace(strings.ToLower(m[1]))
		} else {
			r.anchors[strings.ReplaceAll(m[2], "_", "/")] = anchor
		}
	}
	blocks := map[string]string{}
	for id := range r.anchors {
		table := doctest.Header("Field", "Type", "Description")
		_, rows := r.declared(id, "")
		var names []string
		for i, row := range rows { // adjacent fields with the same type and description share a row
			names = append(names, row.name)
			if i+1 == len(rows) || rows[i+1].kind != row.kind || rows[i+1].text != row.text {
				table += doctest.Row(doctest.Code(names...), row.kind, row.text)
				names = nil
			}
		}
		blocks[strings.ReplaceAll(id, "/", "_")] = table
	}
	doctest.Blocks(t, reference+"json.md", "json", blocks)
}

// typeID returns the name of a basic type, or DIRECTORY/NAME for a declared type.
func typeID(file sourceFile, e ast.Expr) string {
	pkg, name, imported := strings.Cut(types.ExprString(e), ".")
	for _, spec := range file.syntax.Imports {
		dir := strings.TrimPrefix(literal(spec.Path), "github.com/redfleet/redfleet/")
		if imported && (spec.Name.String() == pkg || spec.Name == nil && path.Base(dir) == pkg) {
			return dir + "/" + name
		}
	}
	if jsonTypes[pkg] != "" {
		return pkg
	}
	return path.Dir(file.path) + "/" + pkg
}

// value returns the JSON type of the value at a path such as "groups[].master", and its fields.
func (r jsonReader) value(file sourceFile, e ast.Expr, at string) (string, []jsonRow) {
	switch e := e.(type) {
	case *ast.StarExpr:
		return r.value(file, e.X, at)
	case *ast.MapType:
		return "object", nil
	case *ast.ArrayType:
		kind, rows := r.value(file, e.Elt, at+"[]")
		return kind + " array", rows
	}
	id := typeID(file, e)
	if kind := jsonTypes[id]; kind != "" {
		return kind, nil
	}
	if anchor := r.anchors[id]; anchor != "" {
		return "[object](#" + anchor + ")", nil
	}
	return r.declared(id, at)
}

// declared is like value, but always expands the declaration of the type.
func (r jsonReader) declared(id, at string) (string, []jsonRow) {
	dir, name := path.Split(id)
	if r.packages[dir] == nil {
		r.packages[dir] = parse(r.t, dir+"*.go")
	}
	for _, file := range r.packages[dir] {
		for _, spec := range find[*ast.TypeSpec](file.syntax) {
			if spec.Name.Name != name {
				continue
			}
			if s, ok := spec.Type.(*ast.StructType); ok {
				return "object", r.fields(file, s.Fields.List, strings.Fields(publicFields[id]), at)
			}
			return r.value(file, spec.Type, at)
		}
	}
	r.t.Errorf("cannot find the type %s; correct its marker or add it to jsonTypes", id)
	return "", nil
}

// fields returns the rows of a struct. If public is not empty, it selects the fields.
func (r jsonReader) fields(file sourceFile, fields []*ast.Field, public []string, at string) (rows []jsonRow) {
	texts := describeFields(fields)
	for _, field := range fields {
		name, optional := jsonTag(field)
		if field.Names == nil && field.Tag == nil {
			_, embedded := r.declared(typeID(file, field.Type), at)
			rows = append(rows, embedded...)
		}
		if name == "" || name == "-" || len(public) > 0 && !slices.Contains(public, name) {
			continue
		}
		full := strings.TrimPrefix(at+"."+name, ".")
		kind, nested := r.value(file, field.Type, full)
		if optional {
			kind += ", optional"
		} else if _, ok := field.Type.(*ast.StarExpr); ok {
			kind += " or null"
		}
		text := oneLine(texts[name])
		if condition, ok := strings.CutPrefix(text, "Set "); ok && types.ExprString(field.Type) == "bool" {
			text = "True " + condition
		}
		rows = append(append(rows, jsonRow{full, kind, text}), nested...)
	}
	return rows
}

func jsonTag(field *ast.Field) (name string, optional bool) {
	if field.Tag == nil {
		return "", false
	}
	name, options, _ := strings.Cut(reflect.StructTag(literal(field.Tag)).Get("json"), ",")
	return name, strings.Contains(options, "omit")
}

// describeFields returns the descriptions of a struct's fields, by JSON name. A sentence describes
// the fields that it starts with, or else the same fields as the previous sentence.
func describeFields(fields []*ast.Field) map[string]string {
	names, texts := map[string]string{}, map[string]string{}
	for _, field := range fields {
		for _, ident := range field.Names {
			names[ident.Name], _ = jsonTag(field)
		}
	}
	translate := func(word string) string {
		if names[word] == "" {
			return word
		}
		return doctest.Code(names[word])
	}
	wording := strings.NewReplacer(" nil ", " null ", "Nil ", "Null ", "Counts the ", "The number of ", "Counts ", "The number of ")
	for _, field := range fields {
		paragraph, _, _ := strings.Cut(field.Doc.Text(), "\n\n")
		name, _ := jsonTag(field)
		subjects := []string{name}
		for sentence := range strings.SplitAfterSeq(oneLine(paragraph), ". ") {
			if m := sentenceSubject.FindStringSubmatch(sentence); m != nil {
				var named []string
				for word := range strings.SplitSeq(strings.ReplaceAll(m[1], " and ", ", "), ", ") {
					named = append(named, names[word])
				}
				if named[0] != "" {
					subjects, sentence = named, sentence[len(m[0]):]
				}
			}
			for _, subject := range subjects {
				texts[subject] += " " + wording.Replace(capitalize(mixedCaseWord.ReplaceAllStringFunc(sentence, translate)))
			}
		}
	}
	return texts
}

package refdocs

import (
	"cmp"
	"go/ast"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
)

// metricSections maps source files or directories to tables. The page's text names the common
// labels, which must include all labels that a function's callers add.
var metricSections = map[string]struct{ name, commonLabels string }{
	"coordinator/metrics":          {"coordinator", "fleet coordinator"},
	"coordinator/metrics/group.go": {"groups", "fleet coordinator group"},
	"coordinator/notify":           {"notifications", "fleet coordinator"},
	"proxy":                        {"proxy", "fleet proxy node group"},
	"agent/metrics/service.go":     {"agent", "fleet node"},
	"agent/metrics":                {"instances", "fleet node group instance kind shard"},
	"agent/metrics/sentinel.go":    {"sentinel", "fleet node group instance kind"},
}

// metricTypes maps the methods of metrics.Samples to Prometheus types.
var metricTypes = map[string]string{"Gauge": "gauge", "Flag": "gauge", "Counter": "counter", "Histogram": "histogram", "Summary": "summary"}

// TestReferenceMetrics generates the tables in metrics.md from the calls that emit metrics.
func TestReferenceMetrics(t *testing.T) {
	rows := map[string][]string{}
	for _, file := range parse(t, "agent/*.go", "agent/*/*.go", "coordinator/*.go", "coordinator/*/*.go", "proxy/*.go", "proxy/*/*.go") {
		section := cmp.Or(metricSections[file.path], metricSections[path.Dir(file.path)])
		emit := func(name, kind, help string, labels []string) {
			if strings.HasPrefix(help, "INFO field ") {
				return // listed by a test in agent/metrics
			}
			if section.name == "" || strings.Contains(name+help, notConstant) {
				t.Errorf("%s: metric %q needs an entry in metricSections, and a constant name and help text", file.path, name)
			}
			labels = slices.DeleteFunc(slices.Clone(labels), func(label string) bool {
				return slices.Contains(strings.Fields(section.commonLabels), label)
			})
			rows[section.name] = append(rows[section.name], doctest.Row(doctest.Code(name), kind, doctest.Code(labels...), help))
		}
		for _, fn := range find[*ast.FuncDecl](file.syntax) {
			if fn.Name.Name != "gauge" { // a wrapper whose callers are read instead
				ast.Walk(metricFinder{constants(fn), map[string][]string{}, emit}, fn)
			}
		}
	}
	blocks := map[string]string{}
	for name, lines := range rows {
		slices.Sort(lines)
		blocks[name] = doctest.Header("Metric", "Type", "Extra labels", "Description") + strings.Join(slices.Compact(lines), "")
	}
	doctest.Blocks(t, reference+"metrics.md", "metrics", blocks)
}

// metricFinder visits one function and tracks the labels that With has added to each variable.
type metricFinder struct {
	constants []constant
	labels    map[string][]string
	emit      func(name, kind, help string, labels []string)
}

func (f metricFinder) Visit(node ast.Node) ast.Visitor {
	switch n := node.(type) {
	case *ast.BlockStmt:
		return metricFinder{f.constants, maps.Clone(f.labels), f.emit}
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			f.labels[types.ExprString(n.Lhs[i])] = f.labelsOf(value)
		}
	case *ast.CallExpr:
		if method, ok := n.Fun.(*ast.SelectorExpr); ok && metricTypes[method.Sel.Name] != "" && len(n.Args) >= 3 {
			f.emit(f.text(n.Args[0]), metricTypes[method.Sel.Name], f.text(n.Args[1]), f.labelsOf(method.X))
		} else if types.ExprString(n.Fun) == "gauge" {
			f.emit(f.text(n.Args[1]), "gauge", f.text(n.Args[2]), f.labelsOf(n.Args[0]))
		}
	}
	return f
}

// labelsOf returns the label names of a variable or a chain of With calls.
func (f metricFinder) labelsOf(e ast.Expr) []string {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return f.labels[types.ExprString(e)]
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || method.Sel.Name != "With" {
		return nil
	}
	labels := slices.Clone(f.labelsOf(method.X))
	for pair := range slices.Chunk(call.Args, 2) {
		labels = append(labels, f.text(pair[0]))
	}
	return labels
}

// notConstant stands for text that is known only at run time.
const notConstant = "…"

// text evaluates a concatenation of literals and local constants.
func (f metricFinder) text(e ast.Expr) string {
	if sum, ok := e.(*ast.BinaryExpr); ok {
		return f.text(sum.X) + f.text(sum.Y)
	}
	for _, c := range f.constants {
		if c.name == types.ExprString(e) {
			return c.value
		}
	}
	return cmp.Or(literal(e), notConstant)
}

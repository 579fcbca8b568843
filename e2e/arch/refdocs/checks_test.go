package refdocs

import (
	"cmp"
	"go/ast"
	"regexp"
	"testing"

	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
)

var checkConstant = regexp.MustCompile(`^[Cc]heck[A-Z]`)

// checkSections maps source files to tables. Checks in other files belong to optional features.
var checkSections = map[string]string{
	"internal/ha/fleetstatus/verdict.go":      "fleet",
	"internal/ha/fleetstatus/binaries.go":     "fleet",
	"coordinator/assess/check.go":             "groups",
	"internal/ha/topology/sentinel/checks.go": "sentinel",
	"internal/ha/topology/cluster/checks.go":  "cluster",
}

// TestReferenceChecks generates the tables in checks.md.
func TestReferenceChecks(t *testing.T) {
	blocks := map[string]string{"preflight": preflightTable(t)}
	header := doctest.Header("Check", "Passes when", "If it fails")
	for _, file := range parse(t, "coordinator/assess/*.go", "internal/ha/fleetstatus/*.go", "internal/ha/topology/*/*.go", "admin/security/tls.go") {
		section := cmp.Or(checkSections[file.path], "optional")
		for _, c := range constants(file.syntax) {
			if checkConstant.MatchString(c.name) {
				text, links := cutSee(t, describe(t, c.name, c.doc))
				blocks[section] = cmp.Or(blocks[section], header) + doctest.Row(doctest.Code(c.value), text, links)
			}
		}
	}
	doctest.Blocks(t, reference+"checks.md", "checks", blocks)
}

// preflightTable lists the name, comment and reason of each element of preflight's checks.
func preflightTable(t *testing.T) string {
	t.Helper()
	file := parse(t, "agent/preflight/checks.go")[0]
	comments := ast.NewCommentMap(file.positions, file.syntax, file.syntax.Comments)
	table := doctest.Header("Check", "Requirement", "Reason")
	for _, check := range find[*ast.CompositeLit](file.syntax) {
		if check.Type != nil {
			continue // the enclosing slice
		}
		name, reason := literal(check.Elts[0]), ""
		for _, part := range find[*ast.BasicLit](check.Elts[1]) {
			reason += literal(part)
		}
		if len(comments[check]) != 1 {
			t.Fatalf("preflight check %s needs a comment with its requirement", name)
		}
		table += doctest.Row(doctest.Code(name), oneLine(comments[check][0].Text()), reason)
	}
	return table
}

package doccheck_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

var makeRule = regexp.MustCompile(`(?m)^([a-z][a-z0-9% -]*):`)

// TestMakeTargetsAreListed checks the page to which `make help` refers for the targets that it omits.
func TestMakeTargetsAreListed(t *testing.T) {
	makefile, err := os.ReadFile("../../../Makefile")
	errtest.Must(t, err)
	page, err := os.ReadFile("../../../docs/development/make.md")
	errtest.Must(t, err)

	listed := strings.ReplaceAll(string(page), "`make ", "`")
	rules := makeRule.FindAllStringSubmatch(string(makefile), -1)
	if len(rules) == 0 {
		t.Fatal("found no rule in the Makefile")
	}
	for _, rule := range rules {
		for target := range strings.FieldsSeq(strings.ReplaceAll(rule[1], "%", "NAME")) {
			if !strings.Contains(listed, "`"+target+"`") {
				t.Errorf("docs/development/make.md does not list the target %s", target)
			}
		}
	}
}

package cmdutil

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/coordinator/adopt"
)

// TestAdoptPrintsItsDocumentOnceBeforeWaiting checks the order of the output, so that a script has the findings
// even if it kills the wait.
func TestAdoptPrintsItsDocumentOnceBeforeWaiting(t *testing.T) {
	var out strings.Builder
	term, result := &Terminal{Out: &out, Format: "json"}, data.AdoptResult{Finding: &adopt.Finding{Group: "main"}}
	var doc adopt.Finding
	if err := errors.Join(term.Show(result), json.Unmarshal([]byte(out.String()), &doc)); err != nil || doc.Group != "main" {
		t.Fatalf("before the wait: %q, %v", &out, err)
	}
	before := out.String()
	result.Submitted = true
	err := errors.Join(term.Show(result), term.finish(&result, context.Canceled))
	if !errors.Is(err, context.Canceled) || out.String() != before {
		t.Errorf("after an interrupted wait: %q, %v", &out, err)
	}
}

func TestPromptEndsItsLineWithoutAnAnswer(t *testing.T) {
	for in, want := range map[string]string{"": "Stop? [y/N] \n", "n\n": "Stop? [y/N] ", " Yes\nno\n": "Stop? [y/N] "} {
		var out strings.Builder
		if yes := Confirmed(strings.NewReader(in), &out, "Stop?"); yes != strings.Contains(in, "Yes") || out.String() != want {
			t.Errorf("%q: %t, printed %q", in, yes, &out)
		}
	}
}

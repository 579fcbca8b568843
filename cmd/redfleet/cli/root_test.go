package cli

import (
	"strings"
	"testing"
)

func TestAgentHasTheSameHelpInItsOwnTree(t *testing.T) {
	t.Parallel()
	help := func(args ...string) string {
		var out strings.Builder
		if code := Run(t.Context(), "", args, nil, &out, &out); code != 0 {
			t.Fatalf("%v: exit code %d: %s", args, code, &out)
		}
		return out.String()
	}
	if own, whole := help("agent", "--help"), help("help", "agent"); own != whole {
		t.Errorf("agent --help:\n%s\nhelp agent:\n%s", own, whole)
	}
}

//go:build long

package page

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
)

// TestSpareLong checks that the UI shows why a dead node is not replaced, then marks a spare and counts down.
func TestSpareLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--nodes", "4")
	s.Run("node", "remove", "n4", "--yes", "--wait")
	spec := strings.Replace(s.Run("spec", "show"), "[[group]]", "[[group]]\nreplace_after = \"30m\"", 1)
	s.Run("apply", s.WriteFile("spec.toml", spec), "--yes", "--wait")
	s.Run("lab", "kill", "n3")
	s.Await(pagetest.HasText(`[aria-label="Unhealthy nodes"] .replacement`, "blocked: there is no spare"))

	s.Run("lab", "kill", "n4", "--only", "agent")
	s.AppendFile("n4/agent.toml", "[labels]\nspare = \"true\"")
	s.Run("lab", "start", "n4")
	s.Go("#/nodes")
	s.Await(pagetest.HasText(`[data-node="n3"] .replacement`, "Spare n4 will replace it in 2"))
	checkCondition(t, s.Page, "only n4 is a spare",
		pagetest.Has(`[data-node="n4"] [data-spare]`)+"&& document.querySelectorAll('[data-spare]').length === 1")
	checkCondition(t, s.Page, "a removed server is no fault", pagetest.HasText(`[data-node="n4"][data-state="ok"]`, "removed"))
	checkPhoneWidth(t, s.Page, "#/", "#/nodes", "#/node/n3", "#/node/n4")
}

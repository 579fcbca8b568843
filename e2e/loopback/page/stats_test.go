//go:build long

package page

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
)

// inChart returns an expression for the first match of selector inside the chart of a field.
func inChart(field, selector string) string {
	return fmt.Sprintf(`document.querySelector('[data-chart=%q] stats-chart')?.shadowRoot.querySelector(%q)`, field, selector)
}

// TestChartsLong checks that the charts are loaded only for a group, move under load, and mark a failover and an
// operation.
func TestChartsLong(t *testing.T) {
	s := newSite(t, "--proxy")
	s.Await(pagetest.HasText("h1", "main is serving"))
	checkCondition(t, s.Page, "the overview neither initializes charts nor loads figures",
		`!customElements.get('stats-chart') && !performance.getEntriesByType('resource').some((r) => /v1\/top/.test(r.name))`)

	proxy, password := s.group("main").Master.Addr.Host, s.Run("credentials", "show", "main")
	redis := func(ctx context.Context, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "redis-cli", append([]string{"-h", proxy, "-p", "7379"}, args...)...)
		cmd.Env = append(os.Environ(), "REDISCLI_AUTH="+password)
		return cmd
	}
	s.Go("#/group/main")
	canvas := inChart("commands_per_s", "canvas")
	s.Await(canvas)
	const write = "local n = redis.call('incr', 'n') redis.call('set', n, string.rep('x', 500)) redis.call('get', n) redis.call('get', n + n % 3)"
	load := redis(t.Context(), "-r", "30000", "-i", "0.01", "eval", write, "0")
	fleettest.Must(t, load.Start())
	t.Cleanup(func() { _ = load.Wait() })
	for range 3 {
		before := pagetest.Eval[string](s.Page, canvas+".toDataURL()")
		s.Await(canvas + ".toDataURL() !== " + pagetest.Quote(before))
	}
	s.Await(`parseFloat(document.querySelector('[data-chart="keys"] strong').innerText) > 100`)
	s.Await(pagetest.HasText(`[data-chart="hit_rate"] strong`, "%") + "&& document.querySelectorAll('[data-server]').length === 3")
	checkCondition(t, s.Page, "nothing is marked yet", "!"+inChart("keys", ".marks .failover"))

	s.Run("apply", s.AppendFile("spec.toml", "\n[group.config]\nmaxmemory = \"64mb\"\n"), "--yes", "--wait")
	s.Await(inChart("memory_bytes", ".marks .operation") + "&&" + pagetest.HasText(`[data-chart="memory_bytes"] strong`, "of 64 MiB"))
	s.Run("failover", "main", "--yes")
	s.Await(inChart("commands_per_s", ".marks .failover") + "?.title.includes(" + strconv.Quote(s.master("main")) + ")")
	s.Await("parseFloat(" + inChart("commands_per_s", ".marks .failover") + ".style.left) < 95")

	const argument = "<b>a-secret-argument</b>"
	fleettest.Exec(redis(t.Context(), "eval", "for i = 1, 1e7 do end", "0", argument)).Must(t)
	s.Await(pagetest.Has(`[data-slow="EVAL"]`))
	checkCondition(t, s.Page, "arguments are shown only on request", "!"+pagetest.HasText("main", argument))
	s.Click("#slow-arguments")
	s.Await(pagetest.HasText(`[data-slow="EVAL"]`, argument))

	checkCondition(t, s.Page, "the figures are at the top too", pagetest.HasText(".figures", "of 64 MiB"))
	s.Screen(1280, 1180, "light")
	pagetest.Eval[bool](s.Page, "scrollTo(0, 0), true")
	s.screenshot("charts")
	checkPhoneWidth(t, s.Page, "#/group/main")
}

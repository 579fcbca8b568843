//go:build long

package page

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// inChart returns an expression for the first match of selector inside the chart of a field.
func inChart(field, selector string) string {
	return fmt.Sprintf(`document.querySelector('[data-chart=%q] stats-chart')?.shadowRoot.querySelector(%q)`, field, selector)
}

// figureOf returns an expression for the number above the chart of a field.
func figureOf(field string) string {
	return fmt.Sprintf(`parseFloat(document.querySelector('[data-chart=%q] strong').innerText)`, field)
}

// TestChartsLong checks that the charts are loaded only for a group, move under load, mark a failover and an
// operation, and outlast the master's node.
func TestChartsLong(t *testing.T) {
	s := newSite(t, "--proxy")
	s.Await(pagetest.HasText("h1", "main is serving"))
	checkCondition(t, s.Page, "the overview does not initialize charts", `!customElements.get('stats-chart')`)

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
	errtest.Must(t, load.Start())
	t.Cleanup(func() { _ = load.Wait() })
	for range 50 {
		client, err := net.Dial("tcp", proxy+":7379")
		errtest.Must(t, err)
		defer client.Close()
		fmt.Fprintf(client, "AUTH %s\r\nGET n\r\n", strings.TrimSpace(password))
	}
	s.Await(figureOf("clients") + "> 50 && " + figureOf("latency_us") + "> 0")
	for range 3 {
		before := pagetest.Eval[string](s.Page, canvas+".toDataURL()")
		s.Await(canvas + ".toDataURL() !== " + pagetest.Quote(before))
	}
	s.Await(figureOf("keys") + "> 100")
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
	mark := inChart("keys", ".marks .failover")
	checkCondition(t, s.Page, "marks are above the plot", mark+".offsetTop + parseFloat(getComputedStyle("+mark+", '::before').height) <= 0")
	if os.Getenv("REDFLEET_PAGE_SHOTS") != "" {
		s.until("the history fills the charts", func() bool { return len(s.history().Masters) > 24 })
	}
	s.Screen(1280, 1180, "light")
	pagetest.Eval[bool](s.Page, "scrollTo(0, 0), true")
	s.screenshot("charts")
	checkPhoneWidth(t, s.Page, "#/group/main")

	s.keepsHistory()
	s.Go("#/")
	s.Await(`parseFloat(document.querySelector('[data-group="main"] [data-title="Keys"]').innerText) > 0`)
	checkCondition(t, s.Page, "free memory has no colour", "!"+pagetest.Has(`[data-title="Memory"] .status`))
	s.Run("cli", "main", "config", "set", "maxmemory", "1mb")
	s.Await(pagetest.Has(`[data-group="main"] [data-title="Memory"] .status.bad`))
	saveForReview(t, s.Page, "full", 1280, 800, "light")
	for _, width := range []int64{770, 1210} {
		s.Screen(width, 800, "light")
		checkCondition(t, s.Page, fmt.Sprint("the table fits its column at ", width),
			"document.querySelector('table').offsetWidth <= document.querySelector('.columns > div').offsetWidth")
	}
}

func (s *site) history() *stats.History {
	return document[inspect.Top](s, "top", "main").Groups[0].History
}

// keepsHistory checks that the loss of the master's node leaves its part of the history in place.
func (s *site) keepsHistory() {
	lost, from := s.master("main"), len(s.history().Masters)
	s.until("three more samples", func() bool { return len(s.history().Masters) >= from+3 })
	s.Run("lab", "kill", lost)
	s.until("another master", func() bool { return !slices.Contains([]string{"", lost}, s.master("main")) })
	h := s.history()
	for i := from; i < from+3; i++ {
		if h.Commands[i] == nil || *h.Clients[i] < 50 || h.Latency[i] == nil {
			s.t.Errorf("sample %d is incomplete:\n%s", i, s.Run("top", "main"))
		}
	}
	s.Await("parseFloat(" + inChart("keys", ".marks .failover:last-child") + ".style.left) < 95 && " + figureOf("keys") + "> 0")
	saveForReview(s.t, s.Page, "lost", 1280, 800, "light")
}

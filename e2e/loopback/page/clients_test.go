//go:build long

package page

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestClientsViewLong checks that the view shows a proxy's client and a direct one, with their names only as text,
// and that it finds and sorts by the top client of a measure.
func TestClientsViewLong(t *testing.T) {
	s := newSite(t, "--proxy")
	s.Await(pagetest.HasText("h1", "main is serving"))
	checkCondition(t, s.Page, "the proof has left the URL", "!location.href.includes('proof')")
	pagetest.Eval[bool](s.Page, "location.hash = '#proof=wrong', true")
	s.Await("location.hash === '#/'")
	s.Go("#/clients/main")
	s.Await(pagetest.HasText("main", "need proof of the fleet key"))
	pagetest.Eval[bool](s.Page, "location.hash = '#proof="+s.Run("key", "proof")+"', true")
	s.Await("location.hash === '#/'")
	host, password := s.group("main").Master.Addr.Host, s.Run("credentials", "show", "main")
	start := func(port, interval string, command ...string) {
		args := append([]string{"-h", host, "-p", port, "-r", "30000", "-i", interval}, command...)
		cmd := exec.CommandContext(t.Context(), "redis-cli", args...)
		cmd.Env = append(os.Environ(), "REDISCLI_AUTH="+password)
		replies, err := cmd.StdoutPipe()
		errtest.Must(t, err)
		errtest.Must(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() })
		_, err = replies.Read(make([]byte, 1)) // the view samples only once, so the client must be connected by then
		errtest.Must(t, err)
		go io.Copy(io.Discard, replies)
	}
	load := func(port, name, key string) {
		if name != "" { // one connection that is named in every command
			start(port, "0.005", "client", "setname", name)
		} else {
			start(port, "0.005", "incr", key)
		}
	}
	const name, key = "<b>nightly-batch</b>", "<img src=x>"
	load("7379", name, "")
	load("7379", "", key)
	load("6379", "", strings.Repeat("long:", 100))

	s.Go("#/group/main")
	s.Click("#clients")
	s.Await(pagetest.HasText("[data-client*=nightly]", name) + "&&" + pagetest.HasText("[data-client*=nightly]", "proxy "))
	s.Await(pagetest.HasText("[data-hot-key*=img]", key) + "&&" + pagetest.HasText("[data-hot-key*=long]", "…"))
	checkCondition(t, s.Page, "names are not markup", "!"+pagetest.Has("main b, main img"))

	checkCondition(t, s.Page, "a client has its commands", pagetest.HasText(`[data-client=""] [data-title=Commands]`, "INCR"))

	load("6379", "latecomer", "")
	s.Click("#sample")
	s.Await(pagetest.HasText("[data-client=latecomer]", "direct"))

	for range 3 {
		load("6379", "<i>pool</i>", "")
	}
	start("7379", "0.1", "eval", "for i = 1, 1e6 do end", "0")
	s.Click("#sample")
	const first = "[data-client]:first-child"
	s.Await(pagetest.HasText(".leaders [data-sort=time][aria-pressed=true]", "EVAL") + "&&" + pagetest.HasText(first, "EVAL"))
	checkCondition(t, s.Page, "the client with most connections is named", pagetest.HasText(".leaders [data-sort=connections]", "<i>pool</i>"))
	checkPhoneWidth(t, s.Page, "#/clients/main")
	s.Click("th [data-sort=connections]")
	s.Await(pagetest.HasText(first, "<i>pool</i>"))
	s.Screen(375, 740, "dark") // a phone has no column headings
	s.Click(".leaders [data-sort=time]")
	s.Await(pagetest.HasText(first, "EVAL"))
}

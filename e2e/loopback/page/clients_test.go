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

// TestClientsViewLong checks that the view shows a proxy's client and a direct one, and their names only as text.
func TestClientsViewLong(t *testing.T) {
	s := newSite(t, "--proxy")
	s.Await(pagetest.HasText("h1", "main is serving"))
	host, password := s.group("main").Master.Addr.Host, s.Run("credentials", "show", "main")
	load := func(port, name, key string) {
		cmd := exec.CommandContext(t.Context(), "redis-cli", "-h", host, "-p", port, "-r", "30000", "-i", "0.005", "incr", key)
		if name != "" { // one connection that is named in every command
			cmd.Args = append(cmd.Args[:len(cmd.Args)-2], "client", "setname", name)
		}
		cmd.Env = append(os.Environ(), "REDISCLI_AUTH="+password)
		replies, err := cmd.StdoutPipe()
		errtest.Must(t, err)
		errtest.Must(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() })
		_, err = replies.Read(make([]byte, 1)) // the view samples only once, so the client must be connected by then
		errtest.Must(t, err)
		go io.Copy(io.Discard, replies)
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

	load("6379", "latecomer", "")
	s.Click("#sample")
	s.Await(pagetest.HasText("[data-client=latecomer]", "direct"))
	checkPhoneWidth(t, s.Page, "#/clients/main")
}

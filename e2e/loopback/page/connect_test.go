//go:build long

package page

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
)

const shopUser = `
[[group.user]]
name = "shop"
commands = ["+@all"]
keys = ["~*"]
`

// TestConnectLong checks the Connect view and the certificates of a TLS group, and runs the view's Python code.
func TestConnectLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--tls", "--proxy")
	s.Run("apply", s.AppendFile("spec.toml", shopUser), "--yes", "--wait")
	s.Run("tls", "issue", "main", "shop", "--for", "3d", "--wait")
	s.Run("verify", "--wait")
	s.Go("#/group/main")
	s.Click(`a[href="#/connect/main"]`)
	s.Await(pagetest.HasText(`[data-text="URL"]`, s.Run("url", "main")))
	s.Click(`[data-user="shop"]`)
	s.Await(pagetest.HasText(`[data-text="URL"]`, "rediss://shop@"))
	s.Click(`[data-text="URL"] button`)
	s.Await(pagetest.HasText(`[data-text="URL"] button`, "Copied"))
	ca := pagetest.Eval[string](s.Page, `decodeURIComponent(document.querySelector('a[download="ca.pem"]').href.split(',')[1])`)
	if ca != fleettest.ReadFile(t, filepath.Join(s.WorkDir, "main-shop", "ca.pem")) {
		t.Errorf("the download is not the CA:\n%s", ca)
	}
	password := s.Run("credentials", "show", "main", "--user", "shop")
	for _, via := range []string{"sentinel", "master", "proxy"} {
		s.runPython(via, password, filepath.Join(s.WorkDir, "main-shop"))
	}
	checkCondition(t, s.Page, "no password is shown", "!"+pagetest.HasText("body", password))
	s.screenshot("connect")

	s.Click(`nav a[href="#/certificates"]`)
	s.Await(pagetest.HasText(`[data-certificate="client"]:first-child`, "expires soon"))
	checkCondition(t, s.Page, "all certificates are listed", `document.querySelectorAll('[data-certificate]').length === 8`)
	s.Go("#/nodes")
	checkCondition(t, s.Page, "the leader is listed", pagetest.HasText(`[data-coordinator][data-leader]`, "c1"))
	checkPhoneWidth(t, s.Page, "#/connect/main", "#/certificates")
}

// runPython runs the redis-py code that the Connect view shows for an address, in dir.
func (s *site) runPython(via, password, dir string) {
	s.t.Helper()
	for _, choice := range []string{`[data-client="redis-py"]`, fmt.Sprintf("[data-via=%q]", via)} {
		s.Click(choice)
		s.Await(pagetest.Has(choice + `[aria-pressed="true"]`))
	}
	code := "password = input()\n" + s.Text(`[data-text="code"] pre`) + "\nprint(client.set('a', 1))"
	cmd := exec.CommandContext(s.t.Context(), "/usr/bin/python3", "-c", code)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(password+"\n")
	if r := fleettest.Exec(cmd); r.Stdout != "True\n" {
		s.t.Errorf("via %s: %s", via, r)
	}
}

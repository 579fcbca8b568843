//go:build long

package page

import (
	"path/filepath"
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

// TestConnectLong checks the Connect view and the certificates of a TLS group, and runs the view's client code.
func TestConnectLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--tls", "--proxy", "--coordinators", "3")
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
	s.runSnippets(password, "sentinel", "master", "proxy")
	checkCondition(t, s.Page, "no password is shown", "!"+pagetest.HasText("body", password))
	s.screenshot("connect")

	s.Click(`nav a[href="#/certificates"]`)
	s.Await(pagetest.HasText(`[data-certificate="client"]:first-child`, "expires soon"))
	checkCondition(t, s.Page, "all certificates are listed", `document.querySelectorAll('[data-certificate]').length === 8`)
	s.Go("#/nodes")
	s.Await(`document.querySelectorAll('[data-coordinator]').length === 3`)
	checkCondition(t, s.Page, "one leads", `document.querySelectorAll('[data-coordinator][data-leader]').length === 1`)
	checkPhoneWidth(t, s.Page, "#/connect/main", "#/certificates", "#/nodes")
}

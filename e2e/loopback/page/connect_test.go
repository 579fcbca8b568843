//go:build long

package page

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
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
	s.Run("tls", "issue", "main", "batch", "--for", "1s", "--wait")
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
	s.runSnippets("shop", password, "sentinel", "master", "proxy")
	checkCondition(t, s.Page, "no password is shown", "!"+pagetest.HasText("body", password))
	s.screenshot("connect")

	s.Click(`nav a[href="#/certificates"]`)
	s.Await(pagetest.HasText(`[data-certificate="client"]:nth-child(2)`, "expires soon"))
	s.Run("tls", "issue", "main", "shop", "--out", "renewed", "--wait")
	s.Await(pagetest.HasText(`[data-certificate="client"]:nth-child(2)`, "a newer one exists"))
	checkCondition(t, s.Page, "the expired one stays", pagetest.HasText(`[data-certificate="client"]:first-child`, "expired"))
	checkCondition(t, s.Page, "all certificates are listed", `document.querySelectorAll('[data-certificate]').length === 10`)
	if status := s.Run("status", "main"); !strings.Contains(status, "certificate expired: client batch") {
		t.Errorf("status:\n%s", status)
	}
	saveForReview(t, s.Page, "certificates", 1280, 800, "light")
	s.Run("tls", "revoke", "main", "batch", "--yes", "--wait")
	s.Await("!" + pagetest.HasText("main", "batch"))
	s.Go("#/nodes")
	s.Await(`document.querySelectorAll('[data-coordinator]').length === 3`)
	checkCondition(t, s.Page, "one leads", `document.querySelectorAll('[data-coordinator][data-leader]').length === 1`)
	checkPhoneWidth(t, s.Page, "#/connect/main", "#/certificates", "#/nodes")
}

// TestConnectAsApplicationLong checks the view for a group as `redfleet init` and `deploy` set it up.
func TestConnectAsApplicationLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--tls", "--proxy")
	for _, node := range []string{"n1", "n2", "n3"} {
		file := filepath.Join(node, "proxy.toml")
		s.WriteFile(file, "optional_client_certs = true\n"+fleettest.ReadFile(t, filepath.Join(s.WorkDir, file)))
		s.Run("lab", "kill", node, "--only", "proxy")
		s.Run("lab", "start", node)
	}
	s.Run("apply", s.AppendFile("spec.toml", s.ApplicationUser()), "--yes", "--wait")
	s.Run("verify", "--wait")
	if r := s.Try("url"); !r.Contains("redfleet tls ca") || r.Contains("tls issue") {
		t.Errorf("url: %s", r)
	}
	s.Go("#/connect/main")
	s.Await(pagetest.HasText(`[data-text="URL"]`, "rediss://app@"))
	s.Await(pagetest.HasText(`[data-text="password command"]`, "credentials show main --user app"))
	s.Await(pagetest.HasText(`[data-text="CA command"]`, "redfleet tls ca"))
	checkCondition(t, s.Page, "no certificate is asked for", "!"+pagetest.HasText("body", "tls issue"))
	errtest.Must(t, os.Mkdir(filepath.Join(s.WorkDir, "main-app"), 0o700))
	s.WriteFile("main-app/ca.pem", s.Run("tls", "ca"))
	s.runSnippets("app", s.Run("credentials", "show", "main", "--user", "app"), "proxy")

	s.Click(`[data-via="master"]`)
	s.Await(pagetest.HasText(`[data-text="certificate command"]`, "tls issue main app"))
	s.Click(`[data-user="default"]`)
	s.Await(pagetest.HasText(`[data-text="URL"]`, s.Run("url", "--user", "default", "--via", "master")))
}

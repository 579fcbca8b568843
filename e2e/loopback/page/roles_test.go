//go:build long

package page

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// markup creates elements if it is parsed as HTML, in text or in an attribute.
const markup = `"'><img/src=x/onerror=alert(1)><b>bold</b>&amp;`

// checkEscaped checks that markup is displayed literally and creates no elements.
func checkEscaped(t *testing.T, p *pagetest.Page, where string) {
	t.Helper()
	p.Await(pagetest.HasText(where, markup))
	checkCondition(t, p, "no markup in "+where, "!"+pagetest.Has("b, img:not(.brand img)"))
}

// createToken returns the secret of a new token with the policy p.
func createToken(t *testing.T, acl *consultest.ACL, p policy.Policy) string {
	t.Helper()
	root := acl.Root(t)
	errtest.Must(t, root.CreatePolicy(t.Context(), consul.Policy{Name: p.Name(), Rules: p.HCL()}))
	created, err := root.CreateToken(t.Context(), markup, p.Name())
	errtest.Must(t, err)
	return created.Secret
}

// TestWithACLLong checks which buttons each role sees, using the ACLs of a real Consul from .ci/fetch/consul.
func TestWithACLLong(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	s := newSite(t, "--consul", acl.Addr, "--token-file", acl.RootFile(t))
	token := func(p policy.Policy) string { return createToken(t, acl, p) }
	s.Await("document.activeElement.id === 'token'")
	for _, wrong := range []string{"00000000-1111-2222-3333-444444444444", "two wörds"} {
		if s.SignIn(wrong) {
			t.Errorf("%q was let in", wrong)
		}
		s.Visit(s.url)
	}

	s.Run("apply", s.AppendFile("spec.toml", fmt.Sprintf("[[group]]\nname = \"other\"\ntopology = \"replication\"\nnodes = [\"n1\", \"n2\"]\nport = 6380\nconfig = { syslog-ident = %s }", strconv.Quote(strconv.Quote(markup)))), "--yes", "--wait")
	s.Run("restart", "main", "--yes", "--soak", "1h") // so that an operation has buttons
	views := []string{"#/", "#/group/main", "#/nodes", "#/node/n1", "#/operations", "#/events", "#/settings", "#/audit"}
	offers := func(who, secret string, want ...string) {
		t.Helper()
		if !s.SignIn(" " + secret + " ") {
			t.Fatalf("%s was not let in: %s", who, s.Text("main"))
		}
		s.Go("#/group/main")
		s.Await(pagetest.Has(`[data-master]`) + "&&" + pagetest.Has(`[data-phase="soak"]`) + "&&" + pagetest.Has(`.pill[data-state="serving"]`))
		if got := s.Commands(views...); !slices.Equal(got, want) {
			t.Errorf("%s has buttons for %q, want %q", who, got, want)
		}
		t.Logf("page role=%s buttons=%q", who, want)
	}
	offers("viewer", token(policy.OfFleet(lab.Fleet, rbac.Viewer)))
	checkEscaped(t, s.Page, ".who")
	s.Go("#/group/main")
	if text := s.OpenDialog(pagetest.Disabled("restart", "role")); !strings.Contains(text, "The role viewer does not allow this") {
		t.Errorf("a disabled button opens:\n%s", text)
	}
	s.Close()
	offers("operator-of-main", token(policy.OfGroup(lab.Fleet, lab.Group, lab.Fleet+"-"+lab.Group, rbac.Operator)), "operations abort", "operations pause")
	s.Go("#/group/main")
	checkCondition(t, s.Page, "the rollout disables these, not the role", pagetest.Has(pagetest.Disabled("restart", "already in progress"))+
		"&&"+pagetest.Has(pagetest.Disabled("failover", "Failing: drift")))
	s.Go("#/connect/main")
	s.Await(pagetest.Has(`[data-endpoint="sentinel"]`) + "&&" + pagetest.HasText(".note", "cannot see proxies"))
	for group, want := range map[string]int{"main": http.StatusBadRequest, "other": http.StatusForbidden, "": http.StatusForbidden} {
		status := pagetest.Eval[int](s.Page, fmt.Sprintf(`fetch('v1/backup/list?group=%s',
			{headers: {Authorization: 'Bearer ' + sessionStorage.getItem(sessionStorage.key(0))}}).then((r) => r.status)`, group))
		if status != want { // main has no store
			t.Errorf("listing the backups of %q: status %d, want %d", group, status, want)
		}
	}
	s.Go("#/")
	checkCondition(t, s.Page, "it sees its group alone", "!"+pagetest.HasText("body", "other"))
	s.Await(pagetest.HasText(`[data-group="main"] [data-title="Memory"]`, "B"))
	secret, err := os.ReadFile(acl.RootFile(t))
	errtest.Must(t, err)
	offers("admin", strings.TrimSpace(string(secret)), "drain", "operations abort", "operations pause")

	s.SignIn(token(policy.OfFleet(lab.Fleet, rbac.Operator)))
	s.checkUserText()
	s.Visit(s.url)
	s.Await(pagetest.Has("nav")) // the token outlasts a reload
	checkCondition(t, s.Page, "the token is kept in the tab alone", "document.cookie === '' && localStorage.length === 0 && sessionStorage.length === 1")
	s.Click("#sign-out")
	s.Await(pagetest.Has("#token"))
	checkCondition(t, s.Page, "nothing is left", "sessionStorage.length === 0 && !"+pagetest.HasText("body", "main"))
}

// checkUserText checks that a token description, a setting, a label and an error are escaped wherever
// they appear.
func (s *site) checkUserText() {
	s.Go("#/operations")
	s.press(pagetest.Button("operations pause"), "Paused")
	checkEscaped(s.t, s.Page, ".operation")
	for view, where := range map[string]string{"#/audit": `[data-audit="operations pause"]`, "#/events": ".events", "#/group/other": ".facts"} {
		s.Go(view)
		checkEscaped(s.t, s.Page, where)
	}
	visit(s.Page, "#/audit")
	checkCondition(s.t, s.Page, "the audit log names the web UI", pagetest.HasText(`[data-audit="operations pause"] [data-title="Via"]`, "web UI"))
	checkCondition(s.t, s.Page, "it names the operation", pagetest.HasText(`[data-audit="restart"]`, "operation "+s.operations(fleet.OperationRollout)[0].ID))
	s.Go("#/settings")
	s.Await(pagetest.HasText(".spec", "<b>bold</b>"))

	s.Run("lab", "kill", "n3", "--only", "agent")
	s.AppendFile("n3/agent.toml", "[labels]\nrack = "+strconv.Quote(markup))
	s.Run("lab", "start", "n3")
	s.Go("#/node/n3")
	checkEscaped(s.t, s.Page, ".facts")
}

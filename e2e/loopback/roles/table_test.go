//go:build long

package roles

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// table records the interfaces through which each token may run each command.
type table struct {
	*site
	tokens []aclToken
	page   *pagetest.Page
	// signed is the token signed in to the web UI. out holds those that were rejected.
	signed string
	out    map[string]bool
	cells  map[[2]string]string
	onPage map[string]bool
	tried  int
	// used is true if a command may have changed state since commandCase.before last ran.
	used bool
}

// TestRolesLong checks the permission table in docs/security/access-control.md. Set
// REDFLEET_ROLES_WRITE=1 to update it.
func TestRolesLong(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	tb := &table{site: s, cells: map[[2]string]string{}, onPage: map[string]bool{}, out: map[string]bool{}, page: pagetest.Open(t, "http://"+s.api+"/"),
		tokens: []aclToken{{name: "none"}, s.saveToken("wrong", s.WriteFile("wrong.token", "99999999-2222-3333-4444-555555555555")), s.deletedToken()}}
	for _, group := range []string{"other", "main", ""} {
		for _, r := range rbac.All() {
			tb.tokens = append(tb.tokens, s.createToken(string(r), group))
		}
	}
	s.ownGroup()
	s.forgeries()
	for _, tr := range s.liveCases() {
		tb.each(tr)
	}
	tb.each(s.rotationCases()...)
	own := s.ownSpec(`timeout = "77"`)
	s.blockQueues()
	for _, tr := range s.queuedCases(own) {
		tb.each(tr)
	}
	tb.checkBackupList()
	text := tb.text()
	t.Logf("\n%s\nroles holders=%d commands=%d tried=%d", text, len(tb.tokens), len(rbac.Commands()), tb.tried)
	tb.checkDocs(text)
}

// each runs the cases in order with every token and interface.
func (tb *table) each(trials ...commandCase) {
	began := time.Now()
	tb.used = true
	for _, t := range tb.tokens {
		for _, way := range []struct {
			letter string
			try    func(aclToken, commandCase) bool
		}{{"C", tb.byCommand}, {"A", tb.byAPI}, {"P", tb.byPage}} {
			for _, tr := range trials {
				if tb.onPage[tr.command] = tr.view != ""; way.letter == "P" && tr.view == "" {
					continue
				}
				if tb.used && tr.before != nil {
					tr.before()
				}
				if tb.used {
					tb.waitIdle()
				}
				v, _ := rbac.Named(tr.command)
				before := tb.state()
				may := way.try(t, tr)
				if tb.tried++; may {
					tb.cells[[2]string{tr.command, t.name}] += way.letter
				}
				if tb.used = may && !v.Reads; !tb.used {
					if after := tb.state(); !maps.Equal(before, after) {
						tb.t.Errorf("%s, %s, by %s: Consul has changed:\n%s", tr.command, t.name, way.letter, gocmp.Diff(before, after))
					}
				}
			}
		}
	}
	tb.t.Logf("%s took %s", trials[0].command, time.Since(began).Round(time.Second/10))
}

var (
	denied   = regexp.MustCompile(`missing permission|unknown token|token is unknown to Consul`)
	nextStep = regexp.MustCompile(`redfleet role policy|--token-file`)
)

// checkAuthorized checks the outcome of an authorized command and reports whether its output covers group
// main.
func (tb *table) checkAuthorized(t aclToken, tr commandCase, exit int, output string) bool {
	tb.t.Helper()
	// For a fleet-wide role, a single-group spec omits the other groups.
	if (tr.command == "plan" || tr.command == "apply") && !strings.HasSuffix(t.name, " of main") {
		tr.refused = "missing from the new spec"
	}
	if tr.refused == "" && exit != 0 || tr.refused != "" && (exit != 1 || !strings.Contains(output, tr.refused)) {
		tb.t.Errorf("%s, %s: exit code %d\n%s", tr.command, t.name, exit, output)
	}
	return strings.Contains(output, tr.shows)
}

func (tb *table) byCommand(t aclToken, tr commandCase) bool {
	exit, output := tb.command(t, tr.commandLine()...)
	if strings.Contains(output, "use --api, which needs no key") { // only the fleet admin has the key
		return false
	}
	if !denied.MatchString(output) {
		return tb.checkAuthorized(t, tr, exit, output)
	}
	if exit != 1 || !nextStep.MatchString(output) {
		tb.t.Errorf("%s, %s: it is refused with exit code %d, and has to say how to go on:\n%s", tr.command, t.name, exit, output)
	}
	return false
}

func (tb *table) byAPI(t aclToken, tr commandCase) bool {
	query, body, files := url.Values{}, map[string]any{}, map[string]string{}
	for _, p := range tr.params {
		name, value, _ := strings.Cut(p, "=")
		if query[name], body[name] = []string{value}, value; strings.HasSuffix(name, "file") {
			text, err := os.ReadFile(filepath.Join(tb.Dir, value))
			errtest.Must(tb.t, err)
			files[value], body["files"] = string(text), files
		}
	}
	method, at, sent := http.MethodGet, "http://"+tb.api+"/v1/"+strings.ReplaceAll(tr.command, " ", "/"), []byte(nil)
	if v, _ := rbac.Named(tr.command); v.Reads && len(files) == 0 {
		at += "?" + query.Encode()
	} else {
		method = http.MethodPost
		sent, _ = json.Marshal(body) // strings always encode
	}
	status, header, text := tb.send(method, at, t, sent)
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		return false
	}
	exit := -1
	_, _ = fmt.Sscan(header.Get("Redfleet-Exit"), &exit) // absent if the command did not run
	return tb.checkAuthorized(t, tr, exit, text)
}

// byPage runs a case in the web UI. It waits for the element only if the API allowed the command.
func (tb *table) byPage(t aclToken, tr commandCase) bool {
	p, selector := tb.page, cmp.Or(tr.button, tr.sight)
	if !tb.out[t.name] && tb.signed != t.name {
		if t.secret == "" { // the first holder, before any sign-in
			p.Await(pagetest.Has("#token, nav"))
			tb.out[t.name] = !pagetest.Eval[bool](p, pagetest.Has("nav"))
		} else if tb.out[t.name] = !p.SignIn(t.secret); tb.out[t.name] {
			p.Visit("http://" + tb.api + "/")
		}
		tb.signed = t.name
	}
	if tb.out[t.name] {
		return false
	}
	if p.Go(tr.view); strings.Contains(tb.cells[[2]string{tr.command, t.name}], "A") {
		p.Await(pagetest.Has(selector))
	}
	if there := pagetest.Eval[bool](p, pagetest.Has(selector)); !there || tr.button == "" {
		return there
	}
	if tr.command == "restart" { // the web UI follows the operation, which is blocked
		p.OpenDialog(tr.button)
		p.Answer("yes")
		p.Await(pagetest.HasText("dialog", "submitted"))
		p.Close()
		return true
	}
	exit, output := p.Press(tr.button)
	return tb.checkAuthorized(t, tr, exit, output)
}

// checkBackupList checks the one endpoint outside rbac.Commands: it admits the same tokens as status, and a second group
// parameter opens no other group. No group has a store, so an authorized call ends with that error.
func (tb *table) checkBackupList() {
	for _, t := range tb.tokens {
		mayView := strings.Contains(tb.cells[[2]string{"status", t.name}], "A")
		for query, want := range map[string]bool{"main": mayView, "other&group=main": false, "main&group=other": false} {
			status, _, text := tb.send(http.MethodGet, "http://"+tb.api+"/v1/backup/list?group="+query, t, nil)
			refused := status == http.StatusUnauthorized || status == http.StatusForbidden
			if strings.Contains(text, "no backup store") != want || !mayView && !refused {
				tb.t.Errorf("backup/list?group=%s, %s: status %d: %s", query, t.name, status, text)
			}
		}
	}
}

// text returns the manual's table. It has no column for tokens that may run nothing, so those are checked here.
func (tb *table) text() string {
	text := "| Command | Fleet role | Group role | In the web UI |\n|---|---|---|---|\n"
	for _, v := range rbac.Commands() {
		offered, tried := tb.onPage[v.Name]
		if !tried {
			tb.t.Errorf("the command %s has no trial", v.Name)
		}
		for _, t := range tb.tokens {
			hasRole := slices.Contains(rbac.All(), rbac.Role(strings.TrimSuffix(t.name, " of main")))
			if ways := tb.cells[[2]string{v.Name, t.name}]; ways != "" && !hasRole {
				tb.t.Errorf("the token %q may run %s by %s", t.name, v.Name, ways)
			}
		}
		text += fmt.Sprintf("| `%s` | %s | %s | %s |\n", v.Name, tb.lowestRoles(v.Name, ""), tb.lowestRoles(v.Name, " of main"),
			map[bool]string{true: "yes", false: "no"}[offered])
	}
	return text
}

// lowestRoles lists each role of a scope whose access to a command differs from that of the role below it.
func (tb *table) lowestRoles(command, scope string) string {
	all := "CA"
	if tb.onPage[command] {
		all += "P"
	}
	limits := map[string]string{all: "", "C": " (command line only)", all[1:]: " (API and web UI only)"}
	var roles []string
	below := ""
	for _, role := range rbac.All() {
		ways := tb.cells[[2]string{command, string(role) + scope}]
		if ways == below {
			continue
		}
		limit, known := limits[ways]
		if !known {
			tb.t.Errorf("%s%s may run %s by %q, and the role below it by %q", role, scope, command, ways, below)
		}
		roles, below = append(roles, string(role)+limit), ways
	}
	return cmp.Or(strings.Join(roles, ", "), "–")
}

func (tb *table) checkDocs(text string) {
	const path = "../../../docs/security/access-control.md"
	doc, err := os.ReadFile(path)
	errtest.Must(tb.t, err)
	stands := regexp.MustCompile(`(?m)^\| Command \| Fleet role \|.*\n(\|.*\n)*`)
	if os.Getenv("REDFLEET_ROLES_WRITE") != "" && !tb.t.Failed() {
		errtest.Must(tb.t, os.WriteFile(path, stands.ReplaceAllLiteral(doc, []byte(text)), 0o600))
	} else if diff := gocmp.Diff(string(stands.Find(doc)), text); diff != "" {
		tb.t.Errorf("docs/security/access-control.md has another table (- there, + found):\n%s", diff)
	}
}

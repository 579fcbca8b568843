package main

import (
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestHelpListsGroupsWithDaemonsLast(t *testing.T) {
	t.Parallel()
	help, at := redfleet(t, "--help").stdout, 0
	for _, text := range []string{"Inspect a fleet:", "\n  status ", "Change the spec:", "\n  apply ", "\n  failover ", "\n  backup ",
		"\n  credentials ", "\n  init ", "Daemons and systemd hooks:", "\n  agent ", "\n  fence ", "\n  yield ", "\nFlags:"} {
		i := strings.Index(help[at:], text)
		if i < 0 {
			t.Fatalf("%q is missing or out of order in:\n%s", text, help)
		}
		at += i
	}
	if strings.Contains(help, "Additional Commands") {
		t.Errorf("a command is in no group:\n%s", help)
	}
}

func TestHelpShowsOneSpelling(t *testing.T) {
	t.Parallel()
	for parent, others := range map[string][]string{
		"":           {"--version"},
		"group":      {"\n  list "},
		"node":       {"\n  list ", "\n  drain ", "\n  undrain "},
		"operations": {"\n  list "},
		"backup":     {"\n  restore "},
	} {
		help := redfleet(t, append(strings.Fields(parent), "--help")...).stdout
		for _, other := range others {
			if !strings.Contains(help, "Usage:") || strings.Contains(help, other) {
				t.Errorf("the help of %q should omit %q:\n%s", parent, other, help)
			}
		}
	}
}

func TestAliases(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	serve(t, s.client, "shop")
	if got, want := redfleet(t, "--version"), redfleet(t, "version"); got != want {
		t.Errorf("--version: %+v, want %+v", got, want)
	}
	for _, tc := range []struct {
		line, stdout, stderr string
		code                 int
	}{
		{"group list main -o json", `"name": "main"`, "", exitGood},
		{"group list mian", "", `did you mean "main"?`, exitUsage},
		{"node list -o json", `"name": "n3"`, "", exitGood},
		{"node drain n9", "", `has no node "n9"`, exitUsage},
		{"node undrain n1 --wait=false", "submitted", "", exitGood},
		{"operations list", "n1", "", exitGood},
		{"audit -o json", `"--wait=false"`, "", exitGood},
		{"backup restore main --overwrite other", "", "does not match the target group", exitUsage},
		{"backup restore", "", `backs up a group named "restore"`, exitUsage},
	} {
		s.run(strings.Fields(tc.line)...).want(t, tc.code, tc.stdout, tc.stderr)
	}
	redfleet(t, "node", "list", "--api", s.serveAPI()).want(t, exitGood, "n3", "")
}

func TestUserList(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	applied(s)
	s.run("user", "list").want(t, exitGood, "no users", "")
	rec := shopRecord()
	rec.Spec.Groups[0].Users = []fleet.UserSpec{{Name: "app", Commands: []string{"+get"}, Keys: []string{"~a:*"}}}
	s.put(s.keys.Spec(), rec)
	s.run("user", "list", "main").want(t, exitGood, "app   password  ~a:* +get", "")
	list := decoded[security.UserList](t, s.run("user", "list", "-o", "json").stdout)
	if len(list.Users) != 1 || list.Users[0].Group != "main" {
		t.Errorf("%+v", list)
	}
}

// TestEveryCommandHasTheUsualFlags lists the commands that have no result to print as JSON.
func TestEveryCommandHasTheUsualFlags(t *testing.T) {
	t.Parallel()
	var textOnly []string
	for _, cmd := range documentedCommands(newRoot(io.Discard, io.Discard)) {
		name, flags := cmdutil.Name(cmd), cmd.Flags()
		if flags.Lookup("output") == nil && cmd.HasParent() && !strings.HasPrefix(name, "completion") {
			textOnly = append(textOnly, name)
		}
		if wait := flags.Lookup("wait"); wait != nil && wait.Value.Type() == "bool" && flags.Lookup("timeout") == nil {
			t.Errorf("%s has --wait but no --timeout", name)
		}
	}
	want := []string{"agent", "cli", "coordinator", "fence", "man", "proxy", "run", "yield"}
	if !slices.Equal(textOnly, want) {
		t.Errorf("without -o json: %q, want %q", textOnly, want)
	}
}

func TestJSONOfFormerlyTextOnlyCommands(t *testing.T) {
	t.Parallel()
	s, path := newSite(t), file(t, "spec.toml", shopSpec)
	if r := decoded[spec.SpecCheck](t, redfleet(t, "spec", "check", path, "-o", "json").stdout); !r.Valid || r.Groups != 1 {
		t.Errorf("spec check: %+v", r)
	}
	if r := decoded[spec.ApplyResult](t, s.run("apply", path, "-o", "json").stdout); !r.Changed || len(r.Lines) == 0 {
		t.Errorf("apply: %+v", r)
	}
	if r := decoded[spec.ForgottenProxy](t, s.run("proxy", "forget", "app1", "-o", "json").stdout); r.Removed || r.Proxy != "app1" {
		t.Errorf("proxy forget: %+v", r)
	}
	if r := decoded[map[string]string](t, s.run("group", "policy", "main", "-o", "json").stdout); !strings.Contains(r["rules"], "key_prefix") {
		t.Errorf("group policy: %+v", r)
	}
	out := redfleet(t, "init", "--fleet", "shop", "--nodes", "n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13", "--dir", filepath.Join(t.TempDir(), "shop"), "-o", "json")
	if r := decoded[struct{ Policies []string }](t, out.stdout); len(r.Policies) == 0 || !strings.Contains(out.stderr, "fleet.key") {
		t.Errorf("init: %+v", out)
	}
}

func TestNotWaitingRequiresALeader(t *testing.T) {
	t.Parallel()
	s := scalingSite(t)
	s.run("cluster", "repair", "main", "--wait=false", "--give-up", "1", "--yes").want(t, exitUsage, "", "omit --wait=false")
	s.run("cluster", "repair", "main", "--wait=false").want(t, exitUnreachable, "", "no coordinator is leader")
	keepsGroupRecords(t, s.client, "shop", s.keys.Lease())
	s.run("cluster", "repair", "main", "--wait=false").want(t, exitGood, "submitted", "")
}

// TestAPIResponses checks the responses to calls that are not streamed.
func TestAPIResponses(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	applied(s)
	address, before := s.serveAPI(), s.raw()
	for _, tc := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"group/remove", `{"group": "main"}`, http.StatusPreconditionRequired, `remove it from the fleet? [y/N]"`},
		{"group/remove", `{}`, http.StatusBadRequest, "GROUP is missing; usage: redfleet group remove GROUP [flags]"},
		{"group/remove", `{"group": "main", "timeout": "soon"}`, http.StatusBadRequest, `for \"--timeout\" flag`},
		{"plan", `{"file": "a", "out": "b"}`, http.StatusBadRequest, `does not accept \"out\"`},
		{"plan", `{"file": "a"}`, http.StatusConflict, "a coordinator does not read local files"},
		{"fleet/migrate", `{"fleet": "other"}`, http.StatusBadRequest, "this coordinator belongs to fleet"},
		{"proxy/forget", `{"name": "app1"}`, http.StatusOK, `{"text":"fleet shop has no proxy app1\n"}`},
		{"proxy/forget", `{"name": "app1", "output": "json"}`, http.StatusOK, `"removed": false`},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/"+tc.path, strings.NewReader(tc.body))
		errtest.Must(t, err)
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set(api.ProofHeader, s.key.Proof("shop"))
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		errtest.Must(t, err)
		body, err := io.ReadAll(response.Body)
		errtest.Must(t, errors.Join(err, response.Body.Close()))
		if response.StatusCode != tc.status || !strings.Contains(string(body), tc.want) {
			t.Errorf("%s %s: %s %s; want %d with %s", tc.path, tc.body, response.Status, body, tc.status, tc.want)
		}
	}
	if after := s.raw(); after != before {
		t.Errorf("the records were:\n%s\nand are:\n%s", before, after)
	}
}

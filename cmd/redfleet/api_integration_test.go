//go:build integration || long

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"github.com/google/go-cmp/cmp"
	"github.com/google/jsonschema-go/jsonschema"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// called is an API response.
type called struct {
	status int
	body   string
}

// callAPI sends a POST, or a GET if body is nil.
func callAPI(t *testing.T, url, token string, body any, proof ...string) called {
	t.Helper()
	resp := openAPICall(t, url, token, body, proof...)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	errtest.Must(t, err)
	return called{resp.StatusCode, string(text)}
}

func openAPICall(t *testing.T, url, token string, body any, proof ...string) *http.Response {
	t.Helper()
	method, text := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		text, _ = json.Marshal(body)
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(text))
	errtest.Must(t, err)
	req.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"bearer " + token}, api.ProofHeader: proof}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	errtest.Must(t, err)
	return resp
}

func (c called) want(t *testing.T, status int, has string) called {
	t.Helper()
	if c.status != status || !strings.Contains(c.body, has) {
		t.Errorf("%d %s\nwant %d with %q", c.status, c.body, status, has)
	}
	return c
}

// described validates a response against the OpenAPI schema for path.
func described(t *testing.T, description, path string, c called) {
	t.Helper()
	type operation struct {
		Responses map[string]struct {
			Content map[string]struct{ Schema json.RawMessage }
		}
	}
	doc := decoded[struct {
		Paths      map[string]map[string]operation
		Components struct{ Schemas json.RawMessage }
	}](t, strings.ReplaceAll(description, "#/components/schemas/", "#/$defs/"))
	if len(doc.Paths[path]) != 1 {
		t.Fatalf("%s is not described", path)
	}
	for _, op := range doc.Paths[path] {
		r, ok := op.Responses[fmt.Sprint(c.status)]
		if !ok {
			r = op.Responses["default"]
		}
		schema, err := decoded[*jsonschema.Schema](t, fmt.Sprintf(`{"allOf": [%s], "$defs": %s}`, r.Content["application/json"].Schema, doc.Components.Schemas)).Resolve(nil)
		if err == nil {
			err = schema.Validate(decoded[any](t, c.body))
		}
		if err != nil {
			t.Errorf("%s: %v\n%s", path, err, c.body)
		}
	}
}

// answering runs redfleet with answer as standard input.
func answering(t *testing.T, answer string, args ...string) outcome {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := cli.Run(t.Context(), release, args, strings.NewReader(answer), &stdout, &stderr)
	return outcome{code, stdout.String(), stderr.String()}
}

// TestAPIOfALab changes a real group over HTTP and with --api, and checks that each change is in
// the audit log.
func TestAPIOfALab(t *testing.T) {
	t.Parallel()
	l := newLabSite(t)
	up := l.up()
	page, key := up.Page, "--key="+l.dir+"/fleet.key"
	proof := strings.TrimPrefix(up.AdminPage, page+"#proof=")
	description := callAPI(t, page+"v1/openapi.json", "", nil).body
	call := func(path string, body any) called {
		t.Helper()
		c := callAPI(t, page+"v1/"+path, "", body, proof)
		described(t, description, "/v1/"+strings.Split(path, "?")[0], c)
		return c
	}
	type fields = map[string]any
	if diff := cmp.Diff(l.command("spec", "show", "-o", "json").stdout, call("spec/show", nil).body); diff != "" {
		t.Error(diff)
	}
	call("status?group=mian", nil).want(t, http.StatusBadRequest, `did you mean \"main\"`)
	call("failover", fields{"group": "main"}).want(t, http.StatusPreconditionRequired, "Continue?")
	answering(t, "n\n", "failover", "main", "--api", page).want(t, exitPending, "", "Continue?")
	answering(t, "y\n", "failover", "main", "--api", page).want(t, exitGood, "the master was on n1", "Continue?")

	spec := l.command("spec", "show").stdout + "[group.config]\ntimeout = \"300\"\n"
	plan := call("plan", fields{"file": "a.toml", "files": fields{"a.toml": spec}}).want(t, http.StatusOK, "config.timeout")
	redfleet(t, "apply", file(t, "a.plan", plan.body), "--wait", "--api", page, key, "--fleet", "lab").want(t, exitGood, "is verified", "")
	redfleet(t, "status", "--api", page, "--fleet", "shop").want(t, exitUsage, "", `belongs to fleet "lab"`)
	redfleet(t, "plan", "a.toml", "--out", "a.plan", "--api", page).want(t, exitUsage, "", "-o json > FILE")
	redfleet(t, "status", "--api", l.net+".10:8500").want(t, exitUnreachable, "", "not a redfleet coordinator")

	const password = "a-password-of-the-caller"
	redfleet(t, "credentials", "rotate", "main", "--password-file", file(t, "p", password+"\n"), "--grace", "1h", "--wait", "--yes", "--api", page, key).want(t, exitGood, "switch the clients", "")
	l.command("credentials", "show", "main", "--key", l.dir+"/fleet.key").want(t, exitGood, password, "")
	call("operations/pause", fields{}).want(t, http.StatusOK, `"paused": "api at 127.`)
	l.command("operations", "resume").want(t, exitGood, "resumed", "")
	for _, path := range []string{"self", "status", "verify", "nodes", "operations?all", "events?since=1h", "spec/history", "spec/diff"} {
		call(path, nil).want(t, http.StatusOK, "")
	}

	text := call("audit?group=main", nil).body
	entries := decoded[audit.Log](t, text).Entries
	var got []string
	for _, a := range entries {
		got = append(got, fmt.Sprintf("%s by %s, seen by %q, %d operation", a.Name, a.Via, a.Witness, len(a.Operations)))
	}
	if diff := cmp.Diff([]string{
		`failover by command line, seen by "c1", 1 operation`, `apply by command line, seen by "c1", 1 operation`, `credentials rotate by command line, seen by "c1", 1 operation`,
		`credentials show by command line, seen by "", 0 operation`, `operations pause by api, seen by "c1", 1 operation`, `operations resume by command line, seen by "", 1 operation`,
	}, got); diff != "" {
		t.Fatal(diff)
	}
	if id := decoded[specdiff.Saved](t, plan.body).ID; id == "" || entries[1].Plan != id || strings.Contains(text, password) {
		t.Errorf("the plan is %q, and the log has:\n%s", id, text)
	}
	l.command("audit").want(t, exitGood, "main: config.timeout: not set → 300", "")
	events := decoded[inspect.EventList](t, l.command("events", "-o", "json").stdout).Events
	if slices.ContainsFunc(events, func(e inspect.Event) bool { return e.Audit != nil }) {
		t.Error("redfleet events shows the audit log")
	}
}

// TestACallLeavesNothing checks that the command tree built for each API call is garbage collected.
func TestACallLeavesNothing(t *testing.T) {
	t.Parallel()
	out := &bytes.Buffer{}
	kept := weak.Make(out)
	status := newApp().APICommands(cmdutil.Coordinator{})[0]
	t.Cleanup(func() { runtime.KeepAlive(status) })
	if end := status.Handle(t.Context(), api.Call{Fleet: "shop", Client: newSite(t).client, Out: out, Err: io.Discard}); end.Exit != exitGood || out.Len() == 0 {
		t.Fatalf("%+v", end)
	}
	waittest.For(t, waittest.Limit, "the call's output is released", func() bool {
		runtime.GC()
		return kept.Value() == nil
	})
}

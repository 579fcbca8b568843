package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// site serves the API of fleet "shop" on a Consul without ACLs. Its only command echoes its
// arguments, and prompts unless "yes" is set.
type site struct {
	t      *testing.T
	stand  *devconsultest.Server
	client *consul.Client
	server *Server
	base   string
}

func newSite(t *testing.T) *site {
	t.Helper()
	stand, addr := devconsultest.Start(t, devconsul.Options{})
	s := &site{t: t, stand: stand, client: devconsultest.Client(t, consul.Options{Address: addr, Timeout: waittest.Limit})}
	log, _ := test.NewNullLogger()
	snapshots := snapshot.Follow(s.client, "shop")
	s.server = New(Options{Fleet: "shop", Coordinator: "c1", Client: s.client, Snapshots: snapshots, Page: http.NotFoundHandler(), Log: log,
		Commands: []Command{{Command: rbac.Command{Name: "do it", Needs: rbac.Operator}, Handle: echo, Params: []Param{
			{Name: "group", Arg: true}, {Name: "node", Arg: true, List: true}, {Name: "yes", Type: "boolean"}, {Name: "skip", List: true}}}}})
	address := consultest.FreeAddr(t)
	s.base = "http://" + address
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { snapshots.Run(ctx) })
	running.Go(func() { s.server.Serve(ctx, address) })
	t.Cleanup(func() { cancel(); running.Wait() })
	waittest.For(t, waittest.Limit, "the API listens", func() bool { return answers(t, address) })
	return s
}

func answers(t *testing.T, address string) bool {
	c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
	return err == nil && c.Close() == nil
}

func echo(_ context.Context, c Call) End {
	fmt.Fprint(c.Out, c.Values)
	for range len(c.Files["lines"]) {
		fmt.Fprintln(c.Out)
	}
	if slices.Contains(c.Values["yes"], "true") {
		return End{}
	}
	fmt.Fprint(c.Err, " Sure?")
	if answer, _ := bufio.NewReader(c.In).ReadString('\n'); answer != "y\n" {
		return End{Exit: 2, Error: "nothing was done"}
	}
	return End{}
}

func (s *site) do(method, path, body string, header ...string) *http.Response {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.base+path, strings.NewReader(body))
	errtest.Must(s.t, err)
	req.Header.Set("Content-Type", typeJSON)
	for i := 0; i < len(header); i += 2 {
		if req.Header.Set(header[i], header[i+1]); header[i] == "Host" {
			req.Host = header[i+1]
		}
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	errtest.Must(s.t, err)
	s.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func (s *site) put(key string, record any) {
	s.t.Helper()
	value, err := records.Encode(record)
	if err == nil {
		_, err = s.client.Txn(s.t.Context(), consul.Set(key, value))
	}
	errtest.Must(s.t, err)
}

func (s *site) report(id, what string) {
	s.t.Helper()
	s.put(fleet.KeysOf("shop").Event(id), fleet.Event{At: time.Now(), Who: "n1", What: what})
}

func TestCalls(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const yes = `{"yes": true}`
	for name, c := range map[string]struct {
		method, path, body string
		header             []string
		status             int
		has                string
	}{
		"values":                 {"POST", "/v1/do/it", `{"group": "a", "node": ["n1", 2], "yes": true, "skip": "b"}`, nil, 200, `map[group:[a] node:[n1 2] skip:[b] yes:[true]]"`},
		"a value is no flag":     {"POST", "/v1/do/it", `{"group": "--key=/etc/x", "yes": true}`, nil, 200, `group:[--key=/etc/x]`},
		"saved on Windows":       {"POST", "/v1/do/it/", "\ufeff{\"yes\": true}\r\n", []string{"Content-Type", "Application/JSON; charset=utf-8"}, 200, "yes:[true]"},
		"a question":             {"POST", "/v1/do/it", ``, nil, 428, `"question":"map[] Sure?"`},
		"unknown parameter":      {"POST", "/v1/do/it", `{"grop": "a"}`, nil, 400, `did you mean \"group\"`},
		"two values":             {"POST", "/v1/do/it", `{"group": ["a", "b"]}`, nil, 400, "has 2 values"},
		"an argument is left":    {"POST", "/v1/do/it", `{"node": "n1"}`, nil, 400, `also specify \"group\"`},
		"null":                   {"POST", "/v1/do/it", `{"group": null}`, nil, 400, "invalid value for"},
		"no object":              {"POST", "/v1/do/it", `[1]`, nil, 400, "one JSON object"},
		"a query":                {"POST", "/v1/do/it?yes=true", ``, nil, 400, "do not accept query parameters"},
		"too large":              {"POST", "/v1/do/it", strings.Repeat(" ", maxBodySize+1), nil, 413, "exceeds 8 MiB"},
		"a link changes nothing": {"GET", "/v1/do/it?yes=true", ``, nil, 405, "use POST"},
		"unknown path":           {"GET", "/v1/slef", ``, nil, 404, "did you mean /v1/self"},
		"a form":                 {"POST", "/v1/do/it", yes, []string{"Content-Type", "text/plain"}, 415, "content type is not JSON"},
		"a foreign page":         {"POST", "/v1/do/it", yes, []string{"Sec-Fetch-Site", "cross-site"}, 403, "cross-origin"},
		"in an older browser":    {"POST", "/v1/do/it", yes, []string{"Origin", "http://127.0.0.1:1"}, 403, "cross-origin"},
		"a name that was bent":   {"GET", "/v1/self", ``, []string{"Host", "shop.example:6482"}, 403, "rejects the host name"},
		"localhost":              {"GET", "/v1/self", ``, []string{"Host", "LocalHost:6482"}, 200, `"role":"admin"`},
		"no token at all":        {"GET", "/v1/self", ``, []string{"Authorization", `Bearer "a b"`}, 401, "malformed token"},
	} {
		resp := s.do(c.method, c.path, c.body, c.header...)
		body, _ := io.ReadAll(resp.Body)
		var p Problem
		if resp.StatusCode != c.status || !strings.Contains(string(body), c.has) || json.Unmarshal(body, &p) != nil || c.status != 200 && (p.Error == "" || p.Do == "" || p.Exit == 0) {
			t.Errorf("%s: %d %s; want %d with %s, and of an error what to do", name, resp.StatusCode, body, c.status, c.has)
		}
	}
	far := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1/v1/self", nil)
	far.RemoteAddr = "198.51.100.7:4711"
	got := httptest.NewRecorder()
	if s.server.Handler().ServeHTTP(got, far); got.Code != http.StatusForbidden {
		t.Errorf("a call from another machine, without ACL: %d", got.Code)
	}
}

func TestQuestions(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	client, err := NewClient(s.base+"/v1/", "ann", nil)
	errtest.Must(t, err)
	for answer, want := range map[string]End{"y\n": {}, "n\ny\n": {Exit: 2, Error: "nothing was done"}, "": {Exit: 2, Error: "nothing was done"}} {
		var out strings.Builder
		end := client.Follow(t.Context(), s.server.o.Commands[0], Given{Values: map[string][]string{"group": {"a"}}}, &out, &out, func() (string, error) {
			s.server.questions.open.Range(func(q, _ any) bool {
				if resp := s.do("POST", answersPath+q.(question).id, `{"answer": "y"}`, "X-Consul-Token", "bob"); resp.StatusCode != http.StatusNotFound {
					t.Errorf("another token has answered: %d", resp.StatusCode)
				}
				return true
			})
			return answer, nil
		})
		if end != want || out.String() != "map[group:[a]] Sure?" {
			t.Errorf("answer %q: %+v after %q", answer, end, out.String())
		}
	}
	var long strings.Builder
	given := Given{Values: map[string][]string{"yes": {"true"}}, Files: map[string]string{"lines": strings.Repeat(".", 20000)}}
	if end := client.Follow(t.Context(), s.server.o.Commands[0], given, &long, &long, nil); end != (End{}) || strings.Count(long.String(), "\n") != 20000 {
		t.Errorf("of 20,000 lines %d came, and %+v", strings.Count(long.String(), "\n"), end)
	}
	left := s.do("POST", "/v1/do/it", "", "Accept", typeLines)
	for lines, l := json.NewDecoder(left.Body), (Line{}); l.Question == ""; {
		errtest.Must(t, lines.Decode(&l))
	}
	_ = left.Body.Close()
	waittest.For(t, waittest.Limit, "the command stops after its client disconnects", func() bool { return len(s.server.writes) == 0 })
}

// snapshotSource reads snapshots from /v1/stream.
type snapshotSource struct{ *bufio.Reader }

func (s *site) stream() snapshotSource {
	s.t.Helper()
	return snapshotSource{bufio.NewReader(s.do("GET", "/v1/stream", "").Body)}
}

func (s snapshotSource) until(enough func(Snapshot) bool) (Snapshot, error) {
	for began := time.Now(); time.Since(began) < time.Minute; {
		line, err := s.ReadString('\n')
		if err != nil {
			return Snapshot{}, err
		}
		var got Snapshot
		if data, is := strings.CutPrefix(line, "data: "); is {
			if err := json.Unmarshal([]byte(data), &got); err != nil || enough(got) {
				return got, err
			}
		}
	}
	return Snapshot{}, context.DeadlineExceeded
}

func (s snapshotSource) want(t *testing.T, enough func(Snapshot) bool) Snapshot {
	t.Helper()
	got, err := s.until(enough)
	errtest.Must(t, err)
	return got
}

func TestStream(t *testing.T) {
	t.Parallel()
	s, keys := newSite(t), fleet.KeysOf("shop")
	s.report("01", "one")
	s.put(keys.Report("n1"), fleet.Report{Format: fleet.Format, Node: "n1", Address: "10.0.0.11"})
	source := s.stream()
	if first := source.want(t, func(Snapshot) bool { return true }); !first.Whole || first.Events["01"].What != "one" || first.Nodes["n1"].Address != "10.0.0.11" || len(first.Fleet.Failed) != 1 {
		t.Errorf("the first snapshot: %+v", first)
	}
	s.report("02", "two")
	if next := source.want(t, func(p Snapshot) bool { return p.Events != nil }); next.Whole || len(next.Events) != 1 || next.Events["02"].What != "two" || next.Nodes != nil {
		t.Errorf("a change: %+v", next)
	}
	events := bufio.NewReader(s.do("GET", "/v1/events/stream", "", "Last-Event-ID", "01").Body)
	if text, _ := events.ReadString('}'); !strings.Contains(text, "id: 02\n") || !strings.Contains(text, `"two"`) {
		t.Errorf("the events after 01 begin with %q", text)
	}
	if _, err := s.client.Txn(t.Context(), consul.Delete(keys.Event("01"))); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(map[string]*fleet.Event{"01": nil}, source.want(t, func(p Snapshot) bool { return p.Events != nil }).Events); diff != "" {
		t.Error(diff)
	}

	s.stand.SetError(http.StatusInternalServerError)
	away := source.want(t, func(p Snapshot) bool { return p.Fleet.Away != "" })
	later := s.stream().want(t, func(p Snapshot) bool { return p.Whole })
	if later.Fleet.Away == "" || !later.Fleet.AsOf.Equal(away.Fleet.AsOf) || later.Events["02"] == nil {
		t.Errorf("while Consul is away a new stream begins with %+v; want the snapshot of %s", later, away.Fleet.AsOf)
	}
	s.stand.SetError(0)
	s.report("03", "three")
	if back := source.want(t, func(p Snapshot) bool { return p.Events["03"] != nil }); back.Fleet.Away != "" || !back.Fleet.AsOf.After(away.Fleet.AsOf) {
		t.Errorf("after Consul is back: %+v", back.Fleet)
	}
}

func TestOnlyABrowserStartsASnapshotByLoadingThePage(t *testing.T) {
	for accept, early := range map[string]bool{"text/html,*/*;q=0.8": true, "*/*": false} {
		synctest.Test(t, func(t *testing.T) {
			client := devconsultest.InProcess(t, devconsul.Options{})
			snapshots := snapshot.Follow(client, "shop")
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { snapshots.Run(ctx) })
			defer func() { cancel(); running.Wait() }()

			r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
			r.Header.Set("Accept", accept)
			New(Options{Fleet: "shop", Client: client, Snapshots: snapshots, Page: http.NotFoundHandler()}).Handler().ServeHTTP(httptest.NewRecorder(), r)
			time.Sleep(500 * time.Millisecond)
			asked := time.Now()
			if p, err := snapshots.Now(ctx); err != nil || p.AsOf.Before(asked) != early {
				t.Errorf("Accept: %s: got %+v, %v at %s; want an earlier snapshot: %t", accept, p, err, asked, early)
			}
		})
	}
}

// TestLoopbackWithoutACL checks that the API listens only on loopback without ACLs. 127.0.0.2
// represents the host's other addresses.
func TestLoopbackWithoutACL(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	_, port, _ := net.SplitHostPort(consultest.FreeAddr(t))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() { cancel(); running.Wait() }()
	running.Go(func() { s.server.Serve(ctx, "0.0.0.0:"+port) })
	waittest.For(t, waittest.Limit, "the API listens", func() bool { return answers(t, "127.0.0.1:"+port) })
	if answers(t, "127.0.0.2:"+port) {
		t.Error("it listens at every address, and anybody may change the fleet")
	}
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"10.0.0.11": "http://10.0.0.11:6482", " n1:80 ": "http://n1:80", "[fd00::11]": "http://[fd00::11]:6482", "HTTPS://r.example/shop/v1/": "https://r.example/shop",
		"http://10.0.0.11:6482/#/group/a": "http://10.0.0.11:6482", "ftp://n1": "", "http://": "",
	} {
		if c, err := NewClient(given, "", nil); (err != nil) != (want == "") || err == nil && c.base != want {
			t.Errorf("%q: %+v, %v; want %q", given, c, err, want)
		}
	}
}

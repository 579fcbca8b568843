//go:build long

package page

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/page"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// model is a fake API for snapshots that a lab cannot produce. It is served under a path prefix, as
// if behind a reverse proxy.
type model struct {
	url     string
	changes chan api.Snapshot
	answers chan string
}

func newModel(t *testing.T, whole api.Snapshot) *model {
	t.Helper()
	m := &model{changes: make(chan api.Snapshot), answers: make(chan string, 1)}
	send := func(w http.ResponseWriter, format string, doc any) {
		text, _ := json.Marshal(doc)
		_, _ = fmt.Fprintf(w, format, text)
		_ = http.NewResponseController(w).Flush()
	}
	mux := http.NewServeMux()
	mux.Handle("/", page.Handler())
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		send(w, "%s", map[string]string{"error": "found " + markup, "do": "do " + markup})
	})
	mux.HandleFunc("/v1/self", func(w http.ResponseWriter, _ *http.Request) {
		send(w, "%s", api.Self{Fleet: whole.Fleet.Name, Verbs: []string{"restart", "drain", "spec show", "audit"}})
	})
	mux.HandleFunc("/v1/stream", func(w http.ResponseWriter, r *http.Request) {
		for p := whole; r.Context().Err() == nil; {
			p.Fleet = whole.Fleet
			p.Fleet.Now, p.Fleet.AsOf = time.Now(), time.Now()
			send(w, "event: picture\ndata: %s\n\n", p)
			select {
			case p = <-m.changes:
			case <-time.After(time.Second):
				p = api.Snapshot{}
			}
		}
	})
	mux.HandleFunc("POST /v1/restart", func(w http.ResponseWriter, r *http.Request) {
		send(w, "%s\n", api.Line{Err: "step " + markup + "\n"})
		send(w, "%s\n", api.Line{Err: "Type " + markup + ": "})
		send(w, "%s\n", api.Line{Question: "1"})
		select {
		case answer := <-m.answers:
			send(w, "%s\n", api.Line{Exit: new(1), Error: "you typed " + answer})
		case <-r.Context().Done():
		}
	})
	mux.HandleFunc("POST /v1/answers/1", func(_ http.ResponseWriter, r *http.Request) {
		var a api.Answer
		_ = json.NewDecoder(r.Body).Decode(&a)
		m.answers <- a.Answer
	})
	server := httptest.NewServer(http.StripPrefix("/some/path", mux))
	t.Cleanup(server.Close)
	m.url = server.URL + "/some/path/"
	return m
}

func modelGroup(name string, state fleet.GroupState, nodes ...string) *api.Group {
	a := fleet.Assessment{Name: name, Topology: fleet.Sentinel, State: state, Reason: "it is " + name, Master: &fleet.MasterStatus{Node: nodes[0]}}
	for i, node := range nodes {
		addr := fleet.Addr{Host: node, Port: 6379}
		if a.Sentinels = append(a.Sentinels, fleet.SentinelStatus{Node: node, Addr: addr, OK: true}); i > 0 {
			a.Replicas = append(a.Replicas, fleet.ReplicaStatus{Node: node, Addr: addr, Link: "up"})
		}
	}
	return &api.Group{Assessment: a, Spec: &fleet.GroupSpec{Name: name, Nodes: nodes}}
}

func modelNode(name, group, problem string) *api.Node {
	return &api.Node{SaidAt: time.Now(), Node: fleetstatus.Node{Name: name, Address: name, Zone: group, OK: problem == "", Problem: problem,
		Engines: []fleet.EngineReport{}, Instances: []fleetstatus.Instance{{ID: fleet.InstanceID(name), Group: group, Kind: fleet.KindRedis, State: fleet.Running}}}}
}

// TestTenThousandNodesLong checks that the UI paginates with unhealthy entries first, and that
// updates preserve focus and scroll position.
func TestTenThousandNodesLong(t *testing.T) {
	whole := api.Snapshot{Whole: true, Fleet: api.Fleet{Name: "large"}, Groups: map[string]*api.Group{}, Nodes: map[string]*api.Node{}}
	for i := range 2500 {
		group, nodes := fmt.Sprint("g", i), make([]string, 4)
		for j := range nodes {
			nodes[j] = fmt.Sprint("n", 4*i+j)
			whole.Nodes[nodes[j]] = modelNode(nodes[j], group, "")
		}
		whole.Groups[group] = modelGroup(group, fleet.GroupServing, nodes...)
	}
	m := newModel(t, whole)
	p := pagetest.Open(t, "about:blank") // do not time the browser's startup
	first := p.TimeVisit(m.url, "[data-group]")
	p.Await(pagetest.HasText("h1", "All 2,500 groups are serving"))
	checkCondition(t, p, "the document is small", "document.querySelectorAll('*').length < 2000")

	p.Click(".pager button:last-child")
	p.Await(pagetest.Has(`[data-group="g50"]:first-child`))
	p.Click(".pager button")
	p.Await(pagetest.Has(`[data-group="g0"]:first-child`))
	top := pagetest.Eval[float64](p, `window.kept = document.querySelector('[data-group="g40"] a'), kept.focus(), kept.getBoundingClientRect().top`)
	shown, sent := p.Expect(pagetest.Has(`[data-group="g2400"][data-state="down"]:first-child`)), time.Now()
	m.changes <- api.Snapshot{Groups: map[string]*api.Group{"g2400": modelGroup("g2400", fleet.GroupDown, "n9600", "n9601"), "g3": nil},
		Nodes: map[string]*api.Node{"n9600": modelNode("n9600", "g2400", "n9600 is offline")}}
	change := shown().Sub(sent)
	t.Logf("page nodes=10000 api=modelled first_picture_ms=%.0f change_ms=%d", first, change.Milliseconds())
	if change > time.Second {
		t.Errorf("a change took %s", change)
	}
	checkCondition(t, p, "the focus stays, where it was on the screen", fmt.Sprintf("document.activeElement === kept && scrollY > 0 && Math.abs(kept.getBoundingClientRect().top - %f) < 2", top))
	checkCondition(t, p, "a name keeps its case", pagetest.HasText(`[aria-label="Unhealthy nodes"]`, "n9600 is offline."))
	checkCondition(t, p, "a group that is gone is not shown", "!"+pagetest.Has(`[data-group="g3"]`))
	p.Go("#/nodes")
	checkCondition(t, p, "the sick node is the first", pagetest.Has(`[data-node="n9600"]:first-child`)+"&&"+pagetest.HasText(".pager", "1–50 of 10,000"))
	p.Type("/n9999")
	p.Await(pagetest.Has(`[data-node="n9999"]:only-child`))
}

// TestFormatsLong compares the UI's own number format, time format and sort order with the browser's.
//
//suite:ci
func TestFormatsLong(t *testing.T) {
	t.Parallel()
	p := pagetest.Open(t, newModel(t, api.Snapshot{Whole: true}).url)
	p.InTimeZone("Asia/Kolkata")
	pairs := pagetest.Eval[[][2]string](p, `(async () => {
		const { number, clock, localTimes } = await import('./js/words.js'), { state } = await import('./js/state.js');
		const names = ['n10', 'N3', 'n2', 'db-2.a10', 'db-10', 'db-2.a9', 'db', '10.0.0.11', '10.0.0.9', 'n2b'];
		state.nodes.take(Object.fromEntries(names.map((name) => [name, {}])), true);
		const sorted = state.nodes.all().map((n) => n.id);
		state.nodes.take({}, true);
		const at = new Date(2026, 2, 5, 0, 7, 9), time = at.toLocaleTimeString('en-GB');
		return [
			...[0, 999, 1000, 16384, 123456789].map((n) => [number(n), n.toLocaleString('en')]),
			[clock(at, at), time],
			[localTimes('from 2026-03-05 23:00:00 UTC until 23:30:00 UTC'), 'from 2026-03-06 04:30:00 until 05:00:00'],
			[localTimes('--to "2026-03-05 23:00:00 UTC"'), '--to "2026-03-05 23:00:00 UTC"'],
			[clock(at, new Date(2026, 2, 6)), at.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' }) + ' ' + time],
			[sorted.join(), names.sort(new Intl.Collator('en', { numeric: true }).compare).join()],
		];
	})()`)
	for _, pair := range pairs {
		if pair[0] != pair[1] {
			t.Errorf("got %q, want %q", pair[0], pair[1])
		}
	}
}

// TestEveryTextLong checks that markup is escaped in every text field, even in names that a spec
// would reject.
func TestEveryTextLong(t *testing.T) {
	t.Parallel()
	group := modelGroup(markup, fleet.GroupDegraded, markup, "constructor")
	group.Spec.Users = []fleet.UserSpec{{Name: "checkout", Commands: []string{"+get", markup}, Password: fleet.PasswordSpec{File: "/checkout.pass"}}}
	group.Failed = []fleet.Check{{Name: markup, Seen: markup, Want: markup}}
	group.Backup = &fleet.BackupStatus{State: fleet.BackupsFailing, Backups: fleet.Backups{To: markup, Error: "found " + markup}}
	group.Certificates = []fleet.CertificateStatus{{Of: fleet.OfClient, Name: markup, Ends: time.Now()}}
	group.Proxies = []fleet.ProxyStatus{{Name: markup, State: "astray", Why: markup}}
	m := newModel(t, api.Snapshot{
		Whole: true, Fleet: api.Fleet{Name: markup, Leader: new(""), ConsulWarnings: []string{markup},
			Halted: "since " + markup, Failed: group.Failed},
		Groups: map[string]*api.Group{markup: group, "constructor": modelGroup("constructor", fleet.GroupServing, markup, "n2")},
		Nodes:  map[string]*api.Node{markup: modelNode(markup, markup, markup)},
		Events: map[string]*fleet.Event{markup: {At: time.Now(), Who: markup, Node: markup, Group: markup, What: markup, Why: markup, Kind: fleet.EventFailover}},
		Operations: map[string]*operation.Entry{markup: {ID: markup, What: markup, Groups: []string{markup}, By: markup, Paused: markup, State: operation.Paused,
			Phase: fleet.OperationPending, Phases: []fleet.OperationPhase{markup}, At: time.Now(), Since: time.Now()},
			"running": {What: "restart", State: operation.Running, Groups: []string{}, Waits: "for " + markup, Phases: []fleet.OperationPhase{}}},
	})
	led := newModel(t, api.Snapshot{Whole: true, Groups: map[string]*api.Group{markup: group}}) // must outlive the browser
	p := pagetest.Open(t, m.url)
	name := url.PathEscape(markup)
	views := []string{"#/", "#/nodes", "#/node/" + name, "#/operations", "#/events", "#/settings", "#/audit", "#/replay/" + name + "/" + name, "#/group/constructor",
		"#/connect/" + name, "#/backups", "#/backups/" + name, "#/certificates", "#/group/" + name}
	for _, view := range views {
		visit(p, view)
		checkEscaped(t, p, "main")
	}
	checkCondition(t, p, "users are listed with their rules", pagetest.HasText("main", "users.checkout.commands")+"&&"+pagetest.HasText("main", "/checkout.pass")+"&&!"+pagetest.HasText("main", "[object"))
	checkCondition(t, p, "it shows that there is no leader", pagetest.HasText(`[data-banner="leader"]`, "The data shown is"))
	checkEscaped(t, p, `[data-banner="halted"]`)
	checkEscaped(t, p, `[data-banner="consul"]`)
	checkCondition(t, p, "nothing can be restarted", pagetest.Has(pagetest.Disabled("restart", "halted")))
	checkPhoneWidth(t, p, views...)
	p.Go("#/%")
	checkCondition(t, p, "an invalid address shows an error page", pagetest.HasText("h1", "Page not found"))

	p.Visit(led.url + "#/group/" + name)
	p.OpenDialog(pagetest.Button("restart"))
	checkEscaped(t, p, "dialog .question")
	checkEscaped(t, p, "dialog .steps")
	p.Type(markup + pagetest.Enter)
	checkEscaped(t, p, "dialog .note")
}

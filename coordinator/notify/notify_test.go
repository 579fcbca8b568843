//go:build integration

package notify

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/admin/uninstall"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/metrics"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const mayBeMissed = "events may have been missed"

func TestReceivers(t *testing.T) {
	t.Parallel()
	addr := consultest.StartReal(t)
	for name, play := range map[string]func(*fixture){
		"each field, from now on":      eachField,
		"in the order of Consul":       consulsOrder,
		"filters":                      filters,
		"once from two coordinators":   onceFromTwo,
		"a restart":                    restart,
		"the sender is killed":         senderKilled,
		"the sender loses its lock":    lockLost,
		"Consul is away":               consulAway,
		"more than can wait":           overflow,
		"the history was not observed": unseen,
		"one that hangs":               hanging,
		"refusals":                     refusals,
		"Retry-After":                  retryAfter,
		"fleet remove takes its keys":  removed,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); play(newFixture(t, addr)) })
	}
}

func eachField(f *fixture) {
	h := newHook(f.t, "chat")
	f.report("before the receiver")
	f.start("c1", h.Receiver)
	f.txn(consul.Set(f.keys.Event("01A"), []byte("no event")), consul.Set(f.keys.Event("01B"), []byte("null")),
		consul.Set(f.keys.Event("01C"), []byte(`{"at": "2026-01-02T03:04:05Z", "who": "ann", "node": "n2", "group": "main", "what": "<!channel> &\n@here",
			"why": "it was", "kind": "newer", "unknown": {"a": [1]}, "fleet": "another"}`)))
	want := map[string]any{"id": "01C", "fleet": f.name, "at": "2026-01-02T03:04:05Z", "who": "ann", "node": "n2", "group": "main", "what": "<!channel> &\n@here",
		"why": "it was", "kind": "newer", "severity": "info", "unknown": map[string]any{"a": []any{1.0}},
		"text": f.name + "/main: &lt;!channel> &amp; @\u2060here: it was (ann)"}
	if d := cmp.Diff(want, h.want("<!channel> &\n@here")[0]); d != "" {
		f.t.Error(d)
	}
}

func consulsOrder(f *fixture) {
	h := newHook(f.t, "chat")
	d := f.start("c1", h.Receiver)
	d.awaitSending()
	skewed := func() {
		for _, skew := range []time.Duration{time.Hour, 0, -time.Hour} {
			f.txn(f.op(fleet.Event{At: time.Now().Add(skew), What: skew.String()}))
		}
	}
	skewed()
	h.want("1h0m0s", "0s", "-1h0m0s")
	d.awaitLast("")
	d.stop()
	skewed()
	f.start("c1", h.Receiver)
	h.want("1h0m0s", "0s", "-1h0m0s")
}

func filters(f *fixture) {
	team, quiet, moves := newHook(f.t, "team"), newHook(f.t, "quiet"), newHook(f.t, "moves")
	team.Groups, quiet.ExceptKinds, moves.Kinds = []string{"b"}, []string{"sentinel"}, []string{"failover", "other"}
	few := newHook(f.t, "few")
	few.MinSeverity = fleet.SeverityNotice
	f.start("c1", team.Receiver, quiet.Receiver, moves.Receiver, few.Receiver)
	for _, e := range []fleet.Event{{What: "1", Group: "a", Kind: fleet.EventFailover}, {What: "2", Group: "b", Kind: fleet.EventSentinel},
		{What: "3", Kind: fleet.EventAudit}, {What: "4", Group: "a, b"},
		{What: "5", Kind: fleet.EventFailover, Severity: fleet.SeverityInfo}, {What: "6", Kind: fleet.EventSummary, Severity: fleet.SeverityNotice}} {
		e.At = time.Now()
		f.txn(f.op(e))
	}
	team.want("2", "4")
	quiet.want("1", "3", "4", "5", "6")
	moves.want("1", "4", "5")
	if failover := few.want("1", "6")[0]; failover["severity"] != "warning" {
		f.t.Errorf("a failover without a severity is sent as %v", failover)
	}
}

// onceFromTwo checks that two coordinators deliver each event once, across a clean handover and
// with an unshared receiver.
func onceFromTwo(f *fixture) {
	both, own := newHook(f.t, "both"), newHook(f.t, "own")
	first := f.start("c1", both.Receiver)
	first.awaitSending()
	f.start("c2", both.Receiver, own.Receiver)
	f.report(numbered(0, 20)...)
	both.want(numbered(0, 20)...)
	first.awaitLast("")
	first.stop()
	f.report("after")
	both.want("after")
	own.want(append(numbered(0, 20), "after")...)
}

// restart restarts the sender midway through one transaction's events.
func restart(f *fixture) {
	h := newHook(f.t, "chat")
	h.answers(func(what string, _ http.ResponseWriter) int {
		return map[bool]int{true: http.StatusOK, false: http.StatusBadGateway}[what < "e2"]
	})
	d := f.start("c1", h.Receiver)
	f.report(numbered(0, 4)...)
	h.want("e0", "e1")
	waittest.For(f.t, waittest.Limit, "e2 has failed", func() bool { return d.queue().count().failed > 0 })
	d.stop()
	f.report("meanwhile")
	h.back()
	f.start("c1", h.Receiver)
	h.want("e2", "e3", "meanwhile")
}

// senderKilled checks that the successor delivers pending events, even those pruned from the
// history.
func senderKilled(f *fixture) {
	h := newHook(f.t, "chat")
	first := f.start("c1", h.Receiver)
	first.awaitSending()
	second := f.start("c2", h.Receiver)
	f.report("sent")
	h.want("sent")
	first.awaitLast("")
	first.awaitSending()
	h.away()
	f.report(numbered(0, 200)...)
	second.awaitLast("e199")
	f.report(numbered(200, 400)...)
	second.awaitLast("e399")
	f.prune()
	first.kill()
	h.back()
	f.endSession("chat")
	h.want(numbered(0, 400)...)
}

func lockLost(f *fixture) {
	h := newHook(f.t, "chat")
	d := f.start("c1", h.Receiver)
	d.awaitSending()
	h.away()
	f.report("waits")
	f.endSession("chat")
	waittest.For(f.t, waittest.Limit, "it has the lock again", func() bool { return strings.Count(d.log(), "is now the sender") == 2 })
	h.back()
	f.report("next")
	h.want("waits", "next")
}

func consulAway(f *fixture) {
	h := newHook(f.t, "chat")
	d := f.start("c1", h.Receiver)
	d.awaitSending()
	d.cut()
	f.report("meanwhile")
	waittest.For(f.t, waittest.Limit, "it has noticed", func() bool { return strings.Contains(d.log(), "failed and will be retried") })
	d.lead(f.addr)
	f.report("back")
	h.want("meanwhile", "back")
}

// overflow checks that the count of dropped events survives a change of sender.
func overflow(f *fixture) {
	h := newHook(f.t, "chat")
	h.away()
	f.limits.events = 5
	first := f.start("c1", h.Receiver)
	first.awaitSending()
	second := f.start("c2", h.Receiver)
	f.report(numbered(0, 12)...)
	first.awaitLast("e11")
	second.awaitLast("e11")
	if got := scrape(first); got["dropped_total"] != 7 || got["waiting"] != 5 || got["sending"] != 1 || got["sent_total"] != 0 {
		f.t.Errorf("the sender counts %v", got)
	}
	first.stop()
	second.awaitSending()
	second.stop()
	h.back()
	third := f.start("c3", h.Receiver)
	if notice := h.want(append([]string{"7 events were dropped"}, numbered(7, 12)...)...)[0]; notice["dropped"] != 7.0 || notice["kind"] != "dropped" {
		f.t.Errorf("the notice is %v", notice)
	}
	waittest.For(f.t, waittest.Limit, "6 are counted as sent", func() bool { return scrape(third)["sent_total"] == 6 })
}

func scrape(d *daemon) map[string]float64 {
	page := httptest.NewRecorder()
	metrics.Handler(func(_ context.Context, s metrics.Samples) { d.counts.Export(s) }).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	out := map[string]float64{}
	for _, m := range regexp.MustCompile(`redfleet_notify_(\w+)\{receiver="chat"\} (\d+)`).FindAllStringSubmatch(page.Body.String(), -1) {
		out[m[1]], _ = strconv.ParseFloat(m[2], 64)
	}
	return out
}

// unseen checks that events pruned while no sender ran cause one notice, which the next start does
// not repeat.
func unseen(f *fixture) {
	h := newHook(f.t, "chat")
	h.Groups = []string{"another"}
	d := f.start("c1", h.Receiver)
	d.awaitSending()
	d.stop()
	f.report(numbered(0, 310)...)
	f.prune()
	d = f.start("c1", h.Receiver)
	h.want(mayBeMissed)
	d.awaitLast("")
	d.stop()
	f.start("c1", h.Receiver)
	f.txn(f.op(fleet.Event{At: time.Now(), Group: "another", What: "next"}))
	h.want("next")
}

func hanging(f *fixture) {
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	defer mute.Close()
	h, long := newHook(f.t, "chat"), fleet.Duration(time.Minute)
	d := f.start("c1", specfile.Receiver{Name: "mute", URL: "http://" + mute.Addr().String(), Timeout: long},
		specfile.Receiver{Name: "asleep", Command: []string{"sleep", "60"}, Timeout: long}, h.Receiver)
	d.awaitSending()
	f.report("a", "b")
	h.want("a", "b")
	began := time.Now()
	if d.stop(); time.Since(began) > long.Std()/2 {
		f.t.Errorf("its end took %s", time.Since(began))
	}
}

func refusals(f *fixture) {
	h := newHook(f.t, "chat")
	f.limits.doubt = 200 * time.Millisecond
	tries := map[string]int{}
	h.answers(func(what string, _ http.ResponseWriter) int {
		switch tries[what]++; {
		case what == "bad", what == "1 event was dropped":
			return http.StatusBadRequest
		case what == "forbidden":
			return http.StatusForbidden
		}
		return http.StatusOK
	})
	f.start("c1", h.Receiver)
	f.report("bad", "good", "forbidden", "last")
	h.want("good", "2 events were dropped", "last")
	if tries["bad"] != 1 || tries["forbidden"] < 2 {
		f.t.Errorf("tries: %v", tries)
	}
}

func retryAfter(f *fixture) {
	h := newHook(f.t, "chat")
	var tries []time.Time
	h.answers(func(_ string, w http.ResponseWriter) int {
		if tries = append(tries, time.Now()); len(tries) > 1 {
			return http.StatusOK
		}
		w.Header().Set("Retry-After", "1")
		return http.StatusTooManyRequests
	})
	f.start("c1", h.Receiver)
	f.report("a")
	if h.want("a"); tries[1].Sub(tries[0]) < time.Second {
		f.t.Errorf("it came back after %s", tries[1].Sub(tries[0]))
	}
}

func removed(f *fixture) {
	d := f.start("c1", newHook(f.t, "chat").Receiver)
	d.awaitSending()
	d.stop()
	left, err := uninstall.Inspect(f.t.Context(), f.client, f.name)
	f.must(err)
	f.must(left.Remove(f.t.Context(), f.client))
	keys, err := f.client.Keys(f.t.Context(), "redfleet/"+f.name)
	if f.must(err); len(keys) > 0 || len(left.Keys) != 2 {
		f.t.Errorf("%v were removed, and %v are left", left.Keys, keys)
	}
}

// TestRestoredConsul checks that after a snapshot restore, another coordinator sends the pending
// events and no duplicates. It then switches to a new Consul with lower indexes.
func TestRestoredConsul(t *testing.T) {
	t.Parallel()
	f, h := newFixture(t, consultest.StartReal(t)), newHook(t, "chat")
	first := f.start("c1", h.Receiver)
	first.awaitSending()
	second := f.start("c2", h.Receiver)
	snapshot := f.ask(http.MethodGet, "/v1/snapshot", nil)
	for _, what := range numbered(0, 50) {
		f.report(what)
	}
	h.want(numbered(0, 50)...)
	second.awaitLast("")
	h.away()
	f.report("forgotten")
	second.awaitLast("forgotten")
	first.kill()
	f.ask(http.MethodPut, "/v1/snapshot", snapshot)
	f.endSession("chat")
	f.report("restored")
	h.back()
	h.want("forgotten", "restored")

	second.awaitLast("")
	h.away()
	f.report("lost with Consul")
	second.awaitLast("lost with Consul")
	f.use(consultest.StartReal(t))
	second.lead(f.addr)
	f.report("new", "newer")
	second.awaitLast("newer")
	h.answers(func(what string, _ http.ResponseWriter) int {
		return map[bool]int{true: http.StatusOK, false: http.StatusBadGateway}[what == "lost with Consul"]
	})
	h.want("lost with Consul")
	waittest.For(f.t, waittest.Limit, "that is noted", func() bool { return second.queue().count().waiting == 2 })
	second.awaitSending()
	second.stop()
	h.back()
	f.start("c3", h.Receiver)
	h.want("new", "newer")
}

// TestPolicies checks that the 0.1.0 ACL policy causes in-memory operation and one warning, that
// the shipped policy suffices, and that switching needs no restart.
func TestPolicies(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	f, h := newFixture(t, acl.Addr), newHook(t, "chat")
	root, err := os.ReadFile(acl.RootFile(t))
	f.must(err)
	f.client, f.root = acl.Root(t), strings.TrimSpace(string(root))
	shipped := policy.Coordinator(f.name, policy.Node{Name: "n1", Consul: consultest.NodeName})
	old := shipped
	old.Rules = slices.DeleteFunc(slices.Clone(old.Rules), func(r policy.Rule) bool { return r.Name == f.keys.GroupPrefixes() })
	write := func(path string, p policy.Policy) string {
		body, _ := json.Marshal(map[string]string{"Name": "own", "Rules": p.HCL()})
		var created struct{ ID string }
		f.must(json.Unmarshal(f.ask(http.MethodPut, path, body), &created))
		return "/v1/acl/policy/" + created.ID
	}
	path := write("/v1/acl/policy", old)
	token, err := f.client.CreateToken(t.Context(), "c1", "own")
	f.must(err)
	f.token = private(t, token.Secret)
	d := f.start("c1", h.Receiver)
	h.away()
	f.report("in memory")
	waittest.For(f.t, waittest.Limit, "it has asked for the right again meanwhile", func() bool { return d.queue().count().failed > 4 })
	h.back()
	h.want("in memory")
	d.awaitLast("")

	write(path, shipped)
	d.awaitSending()
	f.report("noted")
	h.want("noted")
	if d.awaitLast(""); strings.Count(d.log(), "may not write") != 1 {
		t.Error("it does not say so once")
	}

	write(path, old)
	h.answers(func(string, http.ResponseWriter) int { // keep the request in flight while the write is denied
		time.Sleep(500 * time.Millisecond)
		return http.StatusOK
	})
	f.report("not noted") // only a denied write reveals the change
	h.want("not noted")
	waittest.For(f.t, waittest.Limit, "it has found out", func() bool { return strings.Count(d.log(), "may not write") == 2 })
	f.report("in memory again")
	h.want("in memory again")
}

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
)

const mayBeMissed = "events may have been missed"

func TestReceivers(t *testing.T) {
	t.Parallel()
	addr := consultest.StartReal(t)
	for name, play := range map[string]func(*scene){
		"each field, from now on":     eachField,
		"in the order of Consul":      consulsOrder,
		"filters":                     filters,
		"once from two coordinators":  onceFromTwo,
		"a restart":                   restart,
		"the sender is killed":        senderKilled,
		"the sender loses its lock":   lockLost,
		"Consul is away":              consulAway,
		"more than can wait":          overflow,
		"nobody saw the history":      unseen,
		"one that hangs":              hanging,
		"refusals":                    refusals,
		"Retry-After":                 retryAfter,
		"fleet remove takes its keys": removed,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); play(newScene(t, addr)) })
	}
}

func eachField(s *scene) {
	h := newHook(s.t, "chat")
	s.tell("before the receiver")
	s.start("c1", h.Receiver)
	s.txn(consul.Set(s.keys.Event("01A"), []byte("no event")), consul.Set(s.keys.Event("01B"), []byte("null")),
		consul.Set(s.keys.Event("01C"), []byte(`{"at": "2026-01-02T03:04:05Z", "who": "ann", "node": "n2", "group": "main", "what": "<!channel> &\n@here",
			"why": "it was", "kind": "newer", "unknown": {"a": [1]}, "fleet": "another"}`)))
	want := map[string]any{"id": "01C", "fleet": s.name, "at": "2026-01-02T03:04:05Z", "who": "ann", "node": "n2", "group": "main", "what": "<!channel> &\n@here",
		"why": "it was", "kind": "newer", "unknown": map[string]any{"a": []any{1.0}}, "text": s.name + "/main: &lt;!channel> &amp; @\u2060here: it was (ann)"}
	if d := cmp.Diff(want, h.want("<!channel> &\n@here")[0]); d != "" {
		s.t.Error(d)
	}
}

func consulsOrder(s *scene) {
	h := newHook(s.t, "chat")
	d := s.start("c1", h.Receiver)
	d.awaitSending()
	skewed := func() {
		for _, skew := range []time.Duration{time.Hour, 0, -time.Hour} {
			s.txn(s.op(fleet.Event{At: time.Now().Add(skew), What: skew.String()}))
		}
	}
	skewed()
	h.want("1h0m0s", "0s", "-1h0m0s")
	d.awaitLast("")
	d.stop()
	skewed()
	s.start("c1", h.Receiver)
	h.want("1h0m0s", "0s", "-1h0m0s")
}

func filters(s *scene) {
	team, quiet, moves := newHook(s.t, "team"), newHook(s.t, "quiet"), newHook(s.t, "moves")
	team.Groups, quiet.ExceptKinds, moves.Kinds = []string{"b"}, []string{"sentinel"}, []string{"failover", "other"}
	s.start("c1", team.Receiver, quiet.Receiver, moves.Receiver)
	for _, e := range []fleet.Event{{What: "1", Group: "a", Kind: fleet.EventFailover}, {What: "2", Group: "b", Kind: fleet.EventSentinel},
		{What: "3", Kind: fleet.EventAudit}, {What: "4", Group: "a, b"}} {
		e.At = time.Now()
		s.txn(s.op(e))
	}
	team.want("2", "4")
	quiet.want("1", "3", "4")
	moves.want("1", "4")
}

// onceFromTwo checks that two coordinators deliver each event once, across a clean handover and
// with an unshared receiver.
func onceFromTwo(s *scene) {
	both, own := newHook(s.t, "both"), newHook(s.t, "own")
	first := s.start("c1", both.Receiver)
	first.awaitSending()
	s.start("c2", both.Receiver, own.Receiver)
	s.tell(numbered(0, 20)...)
	both.want(numbered(0, 20)...)
	first.awaitLast("")
	first.stop()
	s.tell("after")
	both.want("after")
	own.want(append(numbered(0, 20), "after")...)
}

// restart restarts the sender midway through one transaction's events.
func restart(s *scene) {
	h := newHook(s.t, "chat")
	h.answers(func(what string, _ http.ResponseWriter) int {
		return map[bool]int{true: http.StatusOK, false: http.StatusBadGateway}[what < "e2"]
	})
	d := s.start("c1", h.Receiver)
	s.tell(numbered(0, 4)...)
	h.want("e0", "e1")
	s.await("e2 has failed", func() bool { return d.queue().count().failed > 0 })
	d.stop()
	s.tell("meanwhile")
	h.back()
	s.start("c1", h.Receiver)
	h.want("e2", "e3", "meanwhile")
}

// senderKilled checks that the successor delivers pending events, even those pruned from the
// history.
func senderKilled(s *scene) {
	h := newHook(s.t, "chat")
	first := s.start("c1", h.Receiver)
	first.awaitSending()
	second := s.start("c2", h.Receiver)
	s.tell("sent")
	h.want("sent")
	first.awaitLast("")
	first.awaitSending()
	h.away()
	s.tell(numbered(0, 200)...)
	second.awaitLast("e199")
	s.tell(numbered(200, 400)...)
	second.awaitLast("e399")
	s.prune()
	first.kill()
	h.back()
	s.endSession("chat")
	h.want(numbered(0, 400)...)
}

func lockLost(s *scene) {
	h := newHook(s.t, "chat")
	d := s.start("c1", h.Receiver)
	d.awaitSending()
	h.away()
	s.tell("waits")
	s.endSession("chat")
	s.await("it has the lock again", func() bool { return strings.Count(d.log(), "is now the sender") == 2 })
	h.back()
	s.tell("next")
	h.want("waits", "next")
}

func consulAway(s *scene) {
	h := newHook(s.t, "chat")
	d := s.start("c1", h.Receiver)
	d.awaitSending()
	d.cut()
	s.tell("meanwhile")
	s.await("it has noticed", func() bool { return strings.Contains(d.log(), "failed and will be retried") })
	d.lead(s.addr)
	s.tell("back")
	h.want("meanwhile", "back")
}

// overflow checks that the count of dropped events survives a change of sender.
func overflow(s *scene) {
	h := newHook(s.t, "chat")
	h.away()
	s.limits.events = 5
	first := s.start("c1", h.Receiver)
	first.awaitSending()
	second := s.start("c2", h.Receiver)
	s.tell(numbered(0, 12)...)
	first.awaitLast("e11")
	second.awaitLast("e11")
	if got := scrape(first); got["dropped_total"] != 7 || got["waiting"] != 5 || got["sending"] != 1 || got["sent_total"] != 0 {
		s.t.Errorf("the sender counts %v", got)
	}
	first.stop()
	second.awaitSending()
	second.stop()
	h.back()
	third := s.start("c3", h.Receiver)
	if notice := h.want(append([]string{"7 events were dropped"}, numbered(7, 12)...)...)[0]; notice["dropped"] != 7.0 || notice["kind"] != "dropped" {
		s.t.Errorf("the notice is %v", notice)
	}
	s.await("6 are counted as sent", func() bool { return scrape(third)["sent_total"] == 6 })
}

func scrape(d *daemon) map[string]float64 {
	page := httptest.NewRecorder()
	metrics.Handler(func(_ context.Context, s metrics.Samples) { d.counts.Tell(s) }).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	out := map[string]float64{}
	for _, m := range regexp.MustCompile(`redfleet_notify_(\w+)\{receiver="chat"\} (\d+)`).FindAllStringSubmatch(page.Body.String(), -1) {
		out[m[1]], _ = strconv.ParseFloat(m[2], 64)
	}
	return out
}

// unseen checks that events pruned while no sender ran cause one notice, which the next start does
// not repeat.
func unseen(s *scene) {
	h := newHook(s.t, "chat")
	h.Groups = []string{"another"}
	d := s.start("c1", h.Receiver)
	d.awaitSending()
	d.stop()
	s.tell(numbered(0, 310)...)
	s.prune()
	d = s.start("c1", h.Receiver)
	h.want(mayBeMissed)
	d.awaitLast("")
	d.stop()
	s.start("c1", h.Receiver)
	s.txn(s.op(fleet.Event{At: time.Now(), Group: "another", What: "next"}))
	h.want("next")
}

func hanging(s *scene) {
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	defer mute.Close()
	h, long := newHook(s.t, "chat"), fleet.Duration(time.Minute)
	d := s.start("c1", specfile.Receiver{Name: "mute", URL: "http://" + mute.Addr().String(), Timeout: long},
		specfile.Receiver{Name: "asleep", Command: []string{"sleep", "60"}, Timeout: long}, h.Receiver)
	d.awaitSending()
	s.tell("a", "b")
	h.want("a", "b")
	began := time.Now()
	if d.stop(); time.Since(began) > long.Std()/2 {
		s.t.Errorf("its end took %s", time.Since(began))
	}
}

func refusals(s *scene) {
	h := newHook(s.t, "chat")
	s.limits.doubt = 200 * time.Millisecond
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
	s.start("c1", h.Receiver)
	s.tell("bad", "good", "forbidden", "last")
	h.want("good", "2 events were dropped", "last")
	if tries["bad"] != 1 || tries["forbidden"] < 2 {
		s.t.Errorf("tries: %v", tries)
	}
}

func retryAfter(s *scene) {
	h := newHook(s.t, "chat")
	var tries []time.Time
	h.answers(func(_ string, w http.ResponseWriter) int {
		if tries = append(tries, time.Now()); len(tries) > 1 {
			return http.StatusOK
		}
		w.Header().Set("Retry-After", "1")
		return http.StatusTooManyRequests
	})
	s.start("c1", h.Receiver)
	s.tell("a")
	if h.want("a"); tries[1].Sub(tries[0]) < time.Second {
		s.t.Errorf("it came back after %s", tries[1].Sub(tries[0]))
	}
}

func removed(s *scene) {
	d := s.start("c1", newHook(s.t, "chat").Receiver)
	d.awaitSending()
	d.stop()
	left, err := uninstall.Inspect(s.t.Context(), s.client, s.name)
	s.must(err)
	s.must(left.Remove(s.t.Context(), s.client))
	keys, err := s.client.Keys(s.t.Context(), "redfleet/"+s.name)
	if s.must(err); len(keys) > 0 || len(left.Keys) != 2 {
		s.t.Errorf("%v were removed, and %v are left", left.Keys, keys)
	}
}

// TestRestoredConsul checks that after a snapshot restore, another coordinator sends the pending
// events and no duplicates. It then switches to a new Consul with lower indexes.
func TestRestoredConsul(t *testing.T) {
	t.Parallel()
	s, h := newScene(t, consultest.StartReal(t)), newHook(t, "chat")
	first := s.start("c1", h.Receiver)
	first.awaitSending()
	second := s.start("c2", h.Receiver)
	snapshot := s.ask(http.MethodGet, "/v1/snapshot", nil)
	for _, what := range numbered(0, 50) {
		s.tell(what)
	}
	h.want(numbered(0, 50)...)
	second.awaitLast("")
	h.away()
	s.tell("forgotten")
	second.awaitLast("forgotten")
	first.kill()
	s.ask(http.MethodPut, "/v1/snapshot", snapshot)
	s.endSession("chat")
	s.tell("restored")
	h.back()
	h.want("forgotten", "restored")

	second.awaitLast("")
	h.away()
	s.tell("lost with Consul")
	second.awaitLast("lost with Consul")
	s.use(consultest.StartReal(t))
	second.lead(s.addr)
	s.tell("new", "newer")
	second.awaitLast("newer")
	h.answers(func(what string, _ http.ResponseWriter) int {
		return map[bool]int{true: http.StatusOK, false: http.StatusBadGateway}[what == "lost with Consul"]
	})
	h.want("lost with Consul")
	s.await("that is noted", func() bool { return second.queue().count().waiting == 2 })
	second.awaitSending()
	second.stop()
	h.back()
	s.start("c3", h.Receiver)
	h.want("new", "newer")
}

// TestPolicies checks that the 0.1.0 ACL policy causes in-memory operation and one warning, that
// the shipped policy suffices, and that switching needs no restart.
func TestPolicies(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	s, h := newScene(t, acl.Addr), newHook(t, "chat")
	root, err := os.ReadFile(acl.RootFile(t))
	s.must(err)
	s.client, s.root = acl.Root(t), strings.TrimSpace(string(root))
	shipped := policy.Coordinator(s.name, policy.Node{Name: "n1", Consul: consultest.NodeName})
	old := shipped
	old.Rules = slices.DeleteFunc(slices.Clone(old.Rules), func(r policy.Rule) bool { return r.Name == s.keys.GroupPrefixes() })
	write := func(path string, p policy.Policy) string {
		body, _ := json.Marshal(map[string]string{"Name": "own", "Rules": p.HCL()})
		var made struct{ ID string }
		s.must(json.Unmarshal(s.ask(http.MethodPut, path, body), &made))
		return "/v1/acl/policy/" + made.ID
	}
	path := write("/v1/acl/policy", old)
	token, err := s.client.CreateToken(t.Context(), "c1", "own")
	s.must(err)
	s.token = private(t, token.Secret)
	d := s.start("c1", h.Receiver)
	h.away()
	s.tell("in memory")
	s.await("it has asked for the right again meanwhile", func() bool { return d.queue().count().failed > 4 })
	h.back()
	h.want("in memory")
	d.awaitLast("")

	write(path, shipped)
	d.awaitSending()
	s.tell("noted")
	h.want("noted")
	if d.awaitLast(""); strings.Count(d.log(), "may not write") != 1 {
		t.Error("it does not say so once")
	}

	write(path, old)
	h.answers(func(string, http.ResponseWriter) int { // keep the request in flight while the write is denied
		time.Sleep(500 * time.Millisecond)
		return http.StatusOK
	})
	s.tell("not noted") // only a denied write reveals the change
	h.want("not noted")
	s.await("it has found out", func() bool { return strings.Count(d.log(), "may not write") == 2 })
	s.tell("in memory again")
	h.want("in memory again")
}

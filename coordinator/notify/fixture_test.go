//go:build integration

package notify

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func quick() *limits {
	l := defaultLimits()
	l.firstWait, l.maxWait, l.progressInterval, l.deniedRetryDelay = 10*time.Millisecond, 80*time.Millisecond, 10*time.Millisecond, 50*time.Millisecond
	return l
}

// fixture is an isolated fleet in a real Consul.
type fixture struct {
	t      *testing.T
	name   string
	keys   fleet.Keys
	addr   string
	client *consul.Client
	// token is the daemons' token file, and root is the test's own token.
	token, root string
	limits      *limits
	// entropy keeps the IDs of one transaction in order. Parallel tests would reset a shared one.
	entropy *ulid.MonotonicEntropy
}

func newFixture(t *testing.T, addr string) *fixture {
	t.Helper()
	name := "f" + strings.ToLower(ulid.Make().String())
	f := &fixture{t: t, name: name, keys: fleet.KeysOf(name), limits: quick(), entropy: ulid.Monotonic(rand.Reader, 0)}
	f.use(addr)
	return f
}

func (f *fixture) use(addr string) {
	client, err := consul.New(consul.Options{Address: addr})
	f.must(err)
	f.t.Cleanup(client.Close)
	f.addr, f.client = addr, client
}

func (f *fixture) must(err error) {
	f.t.Helper()
	errtest.Must(f.t, err)
}

func (f *fixture) txn(ops ...consul.Op) {
	f.t.Helper()
	for some := range slices.Chunk(ops, consul.MaxTxnOps) {
		_, err := f.client.Txn(f.t.Context(), some...)
		f.must(err)
	}
}

func (f *fixture) op(e fleet.Event) consul.Op {
	record, err := json.Marshal(e)
	f.must(err)
	return consul.Set(f.keys.Event(ulid.MustNew(ulid.Timestamp(e.At), f.entropy).String()), record)
}

// report writes events in as few transactions as possible.
func (f *fixture) report(whats ...string) {
	f.t.Helper()
	var ops []consul.Op
	for _, what := range whats {
		ops = append(ops, f.op(fleet.Event{At: time.Now(), Who: "n1", Group: "main", What: what}))
	}
	f.txn(ops...)
}

// prune keeps only the newest events, as the coordinator does.
func (f *fixture) prune() {
	f.t.Helper()
	keys, err := f.client.Keys(f.t.Context(), f.keys.Events())
	f.must(err)
	var ops []consul.Op
	for _, key := range keys[:max(0, len(keys)-historyCapacity)] {
		ops = append(ops, consul.Delete(key))
	}
	f.txn(ops...)
}

func numbered(from, to int) (whats []string) {
	for i := from; i < to; i++ {
		whats = append(whats, fmt.Sprint("e", i))
	}
	return whats
}

func (f *fixture) ask(method, path string, body []byte) []byte {
	f.t.Helper()
	req, err := http.NewRequestWithContext(f.t.Context(), method, "http://"+f.addr+path, bytes.NewReader(body))
	f.must(err)
	req.Header.Set("X-Consul-Token", f.root)
	answer, err := http.DefaultClient.Do(req)
	f.must(err)
	defer answer.Body.Close()
	body, err = io.ReadAll(answer.Body)
	if f.must(err); answer.StatusCode != http.StatusOK {
		f.t.Fatalf("%s: %s", path, body)
	}
	return body
}

// endSession simulates the expiry of a dead sender's session.
func (f *fixture) endSession(receiver string) {
	f.t.Helper()
	e, _, err := f.client.Get(f.t.Context(), f.keys.Receivers()+receiver+"/sender")
	f.must(err)
	f.must(f.client.DestroySession(f.t.Context(), e.Session))
}

// daemon is one call of Run. It reaches Consul through a proxy that the test can disconnect or
// redirect.
type daemon struct {
	s      *fixture
	counts Counts
	gate   *httptest.Server
	to     atomic.Pointer[string]
	stop   func()
	mu     sync.Mutex
	logged strings.Builder
}

func (f *fixture) start(name string, receivers ...specfile.Receiver) *daemon {
	f.t.Helper()
	d := &daemon{s: f}
	d.gate = httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: *d.to.Load()}) },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	d.lead(f.addr)
	log := logrus.New()
	log.SetOutput(d)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() {
		ended <- Run(ctx, Options{Log: log, Counts: &d.counts, limits: f.limits, Config: specfile.CoordinatorConfig{
			Fleet: f.name, Name: name, Consul: specfile.ConsulConfig{Address: d.gate.URL, TokenFile: f.token}, Notify: receivers}.WithDefaults()})
	}()
	d.stop = sync.OnceFunc(func() {
		if cancel(); <-ended != nil {
			f.t.Error("Run has failed")
		}
		d.gate.Close()
	})
	f.t.Cleanup(func() {
		if d.stop(); f.t.Failed() {
			f.t.Logf("%s logged:\n%s", name, d.log())
		}
	})
	waittest.For(f.t, waittest.Limit, name+" has seen the history", func() bool {
		all := d.counts.receivers.Load()
		return all != nil && !slices.ContainsFunc(*all, func(r *receiver) bool {
			r.queue.mu.Lock()
			defer r.queue.mu.Unlock()
			return r.queue.due != nil || r.queue.newest == 0 && !r.queue.sending && len(r.queue.moved) == 0
		})
	})
	return d
}

func (d *daemon) lead(addr string) {
	d.to.Store(&addr)
	d.gate.CloseClientConnections()
}

func (d *daemon) cut() { d.lead(consultest.FreeAddr(d.s.t)) }

// kill stops d without letting it reach Consul.
func (d *daemon) kill() { d.cut(); d.stop() }

func (d *daemon) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.logged.Write(p)
}

func (d *daemon) log() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.logged.String()
}

// queue returns the first receiver's queue.
func (d *daemon) queue() *queue { return (*d.counts.receivers.Load())[0].queue }

func (d *daemon) awaitSending() {
	d.s.t.Helper()
	waittest.For(d.s.t, waittest.Limit, "it sends, and has noted that", func() bool {
		e, _, _ := d.s.client.Get(d.s.t.Context(), (*d.counts.receivers.Load())[0].note)
		return d.queue().count().sending && len(e.Value) > 0 && progressOf(e) == d.queue().progress()
	})
}

// awaitLast waits until what is the newest queued event or, for "", until the queue is empty.
func (d *daemon) awaitLast(what string) {
	d.s.t.Helper()
	waittest.For(d.s.t, waittest.Limit, "its queue ends with "+what, func() bool {
		q := d.queue()
		q.mu.Lock()
		defer q.mu.Unlock()
		if len(q.waiting) == 0 {
			return what == ""
		}
		return q.waiting[len(q.waiting)-1].What == what
	})
}

// hook is a webhook that records the events it accepts.
type hook struct {
	t *testing.T
	specfile.Receiver
	mu sync.Mutex
	// answer returns the HTTP status for an event.
	answer func(what string, w http.ResponseWriter) int
	whats  []string
	bodies []map[string]any
}

func newHook(t *testing.T, name string) *hook {
	h := &hook{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body map[string]any
		if json.NewDecoder(r.Body).Decode(&body) != nil {
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		what := fmt.Sprint(body["what"])
		if h.answer != nil {
			if status := h.answer(what, w); status != http.StatusOK {
				w.WriteHeader(status)
				return
			}
		}
		h.whats, h.bodies = append(h.whats, what), append(h.bodies, body)
	}))
	t.Cleanup(server.Close)
	h.Receiver = specfile.Receiver{Name: name, URL: server.URL}
	return h
}

func (h *hook) answers(answer func(what string, w http.ResponseWriter) int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.answer = answer
}

func (h *hook) away() {
	h.answers(func(string, http.ResponseWriter) int { return http.StatusServiceUnavailable })
}

func (h *hook) back() { h.answers(nil) }

// want waits until h has accepted exactly whats since the last call, and returns their bodies.
func (h *hook) want(whats ...string) (bodies []map[string]any) {
	h.t.Helper()
	waittest.NoError(h.t, waittest.Limit, func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !slices.Equal(h.whats, whats) {
			return fmt.Errorf("%s took %q, want %q", h.Name, h.whats, whats)
		}
		bodies, h.whats, h.bodies = h.bodies, nil, nil
		return nil
	})
	return bodies
}

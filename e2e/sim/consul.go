package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// consulMode is the failure mode of a host's connection to Consul.
type consulMode string

const (
	consulUp consulMode = ""
	// consulRefused refuses connections and aborts open requests.
	consulRefused consulMode = "refused"
	// consulNoLeader answers every request with an error.
	consulNoLeader consulMode = "no-leader"
	// consulLost silently holds requests. As with TCP, they arrive when the fault ends, even if the
	// sender has given up.
	consulLost consulMode = "requests-lost"
	// consulMute executes requests but holds the responses until the fault ends.
	consulMute consulMode = "answers-lost"
	// consulLate delays requests by seconds, so that writes are reordered or arrive after the
	// sender gave up or died.
	consulLate consulMode = "late"
)

var errConsul = errors.New("connect: connection refused (simulation)")

// RoundTrip sends a request to the simulated Consul.
func (p *process) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	if req.Body != nil {
		var err error
		if body, err = io.ReadAll(req.Body); err != nil {
			return nil, err
		}
		_ = req.Body.Close()
	}
	if err := p.gate(); err != nil {
		return nil, err
	}
	// Derive latencies from the request and the time, so that they do not depend on goroutine
	// order. A lock's flags are left out, so that a new spec format does not change every run.
	at := strconv.FormatInt(time.Now().UnixNano(), 10)
	query := strings.Replace(req.URL.RawQuery, "&flags="+strconv.Itoa(fleet.Protocol), "", 1)
	names := []string{p.name, strconv.Itoa(p.life), req.Method, req.URL.Path, query, at, requestKey(req, body)}
	mode, _ := p.w.consulPath(p.host)
	switch mode {
	case consulRefused:
		return nil, errConsul
	case consulNoLeader:
		return answer(req, http.StatusInternalServerError, nil, []byte("No cluster leader")), nil
	}
	c := p.w.consul
	there := p.w.random.between(100*time.Microsecond, 2*time.Millisecond, append(names, "there")...)
	if mode == consulLate {
		there += p.w.random.between(0, 7*time.Second, append(names, "late")...)
	}
	done := make(chan *httptest.ResponseRecorder, 1)
	isWrite := req.Method != http.MethodGet
	go func() {
		// A write in flight arrives even if its sender gave up or died.
		gone := req.Context().Done()
		if isWrite {
			gone = p.w.checker.ctx.Done()
		}
		if !p.w.awaitConsulPath(p.host, gone, consulLost) {
			return
		}
		select {
		case <-time.After(there):
		case <-gone:
			return
		}
		done <- c.serve(p, req, body)
	}()
	var rec *httptest.ResponseRecorder
	for rec == nil {
		mode, changed := p.w.consulPath(p.host)
		if mode == consulRefused {
			return nil, errConsul
		}
		select {
		case rec = <-done:
		case <-changed:
		case <-req.Context().Done():
			return nil, req.Context().Err()
		case <-p.ctx.Done():
			return nil, errKilled
		}
	}
	back := p.w.random.between(100*time.Microsecond, 2*time.Millisecond, append(names, "back")...)
	if err := p.wait(req, time.After(back)); err != nil {
		return nil, err
	}
	if !p.w.awaitConsulPath(p.host, req.Context().Done(), consulLost, consulMute) {
		return nil, req.Context().Err()
	}
	if err := p.gate(); err != nil {
		return nil, err
	}
	return answer(req, rec.Code, rec.Header(), rec.Body.Bytes()), nil
}

// requestKey identifies a request by its body, or a transaction by its sorted keys, because ciphertexts
// and operation order vary between runs.
func requestKey(req *http.Request, body []byte) string {
	var ops []op
	if !strings.HasSuffix(req.URL.Path, "/txn") || json.Unmarshal(body, &ops) != nil {
		return string(body)
	}
	var all []string
	for _, o := range ops {
		key := o.KV.Key
		if strings.HasPrefix(key, keys.Events()) {
			key = keys.Events() // the suffix is random
		}
		all = append(all, o.KV.Verb+" "+key)
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

// awaitConsulPath waits until the host's Consul connection is in none of the given modes. It returns false
// if gone is closed first.
func (w *World) awaitConsulPath(host string, gone <-chan struct{}, broken ...consulMode) bool {
	for {
		mode, changed := w.consulPath(host)
		if !slices.Contains(broken, mode) {
			return true
		}
		select {
		case <-changed:
		case <-gone:
			return false
		}
	}
}

// wait blocks until the timer fires, the request is canceled or the process is killed.
func (p *process) wait(req *http.Request, until <-chan time.Time) error {
	select {
	case <-until:
		return nil
	case <-req.Context().Done():
		return req.Context().Err()
	case <-p.ctx.Done():
		return errKilled
	}
}

func answer(req *http.Request, code int, h http.Header, body []byte) *http.Response {
	if h == nil {
		h = http.Header{}
	}
	return &http.Response{
		StatusCode: code, Status: strconv.Itoa(code) + " " + http.StatusText(code), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: h, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)), Request: req,
	}
}

// consulModel is an in-memory Consul with hooks for the invariant checks.
type consulModel struct {
	w *World
	// Either server or store is set.
	server  *devconsul.Server
	store   *storeModel
	handler http.Handler
}

func newConsul(w *World) *consulModel {
	o := devconsul.Options{NoChecks: true, Random: &stream{r: w.random.source("consul ids")}}
	if w.schedule.Durable {
		m := &storeModel{w: w, options: o}
		m.open()
		return &consulModel{w: w, store: m, handler: m}
	}
	o.TTLFactor = 1 + w.random.source("consul ttl").IntN(2)
	s := devconsul.New(o)
	return &consulModel{w: w, server: s, handler: s.Handler()}
}

func (c *consulModel) close() {
	if c.store != nil {
		c.store.current.Close()
		return
	}
	c.server.Close()
}

// serve executes a request, which may be a blocking query.
func (c *consulModel) serve(p *process, req *http.Request, body []byte) *httptest.ResponseRecorder {
	if c.store != nil {
		return c.store.serve(p, req, body)
	}
	rec, _ := c.execute(c.handler, p, req, body)
	return rec
}

// execute passes a request to h and to the checker. It also returns the checker's record, if the request is a write.
func (c *consulModel) execute(h http.Handler, p *process, req *http.Request, body []byte) (*httptest.ResponseRecorder, *request) {
	// A write that has arrived is always executed.
	r := httptest.NewRequestWithContext(req.Context(), req.Method, (&url.URL{Path: req.URL.Path, RawQuery: req.URL.RawQuery}).String(), bytes.NewReader(body))
	rec := httptest.NewRecorder()
	before := c.w.checker.beforeConsul(p, req, body)
	h.ServeHTTP(rec, r)
	c.w.checker.afterConsul(before, rec)
	if req.Method != http.MethodGet {
		c.w.trace(p.name, "consul %s %s %d", req.Method, strings.TrimPrefix(req.URL.Path, "/v1/"), rec.Code)
	}
	return rec, before
}

// request sends a request for the harness itself, unaffected by faults.
func (c *consulModel) request(method, path string, body []byte) *httptest.ResponseRecorder {
	rec := httptest.NewRecorder()
	c.handler.ServeHTTP(rec, httptest.NewRequest(method, path, bytes.NewReader(body)))
	return rec
}

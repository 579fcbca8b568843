//go:build integration

package api

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestManyClients checks that 1,000 streams receive a change. It runs alone, because they keep a core busy.
func TestManyClients(t *testing.T) {
	s := newSite(t)
	streams := make([]snapshotSource, 1000)
	for i := range streams {
		streams[i] = s.stream()
	}
	s.report("01", "news")
	began := time.Now()
	for i, source := range streams {
		if _, err := source.until(func(p Snapshot) bool { return p.Events["01"] != nil }); err != nil {
			t.Fatalf("stream %d: %v", i, err)
		}
	}
	t.Logf("%d streams had a change after %s", len(streams), time.Since(began).Round(time.Millisecond))
}

// TestSlowClients checks that stalled clients are disconnected without blocking other calls.
func TestSlowClients(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for i := range 40 { // more than the socket buffers hold
		s.report(fmt.Sprint("1", i), strings.Repeat("x", 200<<10))
	}
	slow := map[string]net.Conn{}
	for name, text := range map[string]string{
		"reads nothing": "GET /v1/stream HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"half a head":   "GET /v1/self HTTP/1.1\r\nHo",
		"half a body":   "POST /v1/do/it HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 99\r\n\r\n{",
	} {
		c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", strings.TrimPrefix(s.base, "http://"))
		errtest.Must(t, err)
		defer func() { _ = c.Close() }()
		if _, err := io.WriteString(c, text); err != nil {
			t.Fatal(err)
		}
		slow[name] = c
	}
	waittest.For(t, waittest.Limit, "the slow stream starts", func() bool { return len(s.server.streams) == 1 })
	if resp := s.do("POST", "/v1/do/it", `{"yes": true}`); resp.StatusCode != http.StatusOK {
		t.Errorf("a call during slow ones: %d", resp.StatusCode)
	}
	waittest.For(t, 4*ioTimeout, "the stalled stream is closed", func() bool {
		return len(s.server.streams) == 0
	})
	for name, c := range slow {
		_ = c.SetReadDeadline(time.Now().Add(2 * ioTimeout))
		if _, err := io.Copy(io.Discard, c); err != nil {
			t.Errorf("%s: the connection was not closed: %v", name, err)
		}
	}
}

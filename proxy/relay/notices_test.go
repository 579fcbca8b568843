package relay_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// TestUnsafeLibrariesAreNotRedirected covers clients that connect before and after the proxy has begun to leave.
func TestUnsafeLibrariesAreNotRedirected(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	connect := func(library, version string) *proxytest.Client {
		c := r.client()
		c.Want("HELLO 3", "%7…")
		c.Send("CLIENT MAINT_NOTIFICATIONS ON", "CLIENT SETINFO LIB-NAME "+library, "CLIENT SETINFO LIB-VER "+version)
		for range 3 {
			c.Gets("+OK")
		}
		return c
	}
	const goRedis = "go-redis(,go1.26)"
	kept := []*proxytest.Client{connect(goRedis, "9.16.0"), connect(goRedis, "9.23.0")}
	moved := []*proxytest.Client{connect(goRedis, "9.24.0"), connect(goRedis, "10.0.0"), connect("redis-py", "9.0.0")}
	peers := []relay.Peer{{Name: "p2", Port: 7379, Endpoints: fleet.Endpoints{Address: "10.0.0.2"}}}
	left := make(chan struct{})
	go func() { r.RedirectClients(peers, time.Hour); close(left) }()
	for _, c := range moved {
		c.Gets(">[MOVING…")
	}

	kept = append(kept, connect(goRedis, "9.23.0"))
	late := connect(goRedis, "9.24.1")
	late.Gets(">[MOVING…")
	for _, c := range kept {
		c.Want("PING", "+PONG")
	}
	for _, c := range append(moved, late) {
		_ = c.Close()
	}
	<-left
}

func TestRedirectWaitsForAHandshakeInProgress(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	began := time.Now()
	c := r.client()
	c.Want("HELLO 3", "%7…")
	c.Want("CLIENT MAINT_NOTIFICATIONS ON", "+OK")
	go r.RedirectClients([]relay.Peer{{Name: "p2", Port: 7379, Endpoints: fleet.Endpoints{Address: "10.0.0.2"}}}, time.Hour)
	c.Gets(">[MOVING…")
	if waited := time.Since(began); waited < 500*time.Millisecond {
		t.Errorf("the client had only %s to name its library", waited)
	}
}

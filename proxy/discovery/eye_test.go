package discovery

import (
	"net"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestKilledServerIsGone checks the fact on which lead.Next skips the fence after a crash.
func TestKilledServerIsGone(t *testing.T) {
	server := proxytest.Start(t)
	server.Stop(syscall.SIGKILL)
	e := eye{w: New(Options{Dialer: new(net.Dialer), Timeout: waittest.Limit}, fleet.Route{}), key: eyeKey{question: whatAreYou, addr: server.Addr}}
	defer e.hangUp()
	if s := e.ask(t.Context()); !s.Gone {
		t.Errorf("got %+v", s.Answer)
	}
}

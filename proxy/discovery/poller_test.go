package discovery

import (
	"net"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestKilledServerRefusesConnections checks the fact on which routing.Next skips the fence after a crash.
func TestKilledServerRefusesConnections(t *testing.T) {
	server := proxytest.Start(t)
	server.Stop(syscall.SIGKILL)
	po := poller{w: New(Options{Dialer: new(net.Dialer), Timeout: waittest.Limit}, fleet.Route{}), key: pollerKey{kind: queryRole, addr: server.Addr}}
	defer po.disconnect()
	if r := po.query(t.Context()); !r.ConnRefused {
		t.Errorf("got %+v", r.PollResult)
	}
}

// TestOldRefusalIsNoLockout checks that a poll from before a client brought the new password cannot log that client out.
func TestOldRefusalIsNoLockout(t *testing.T) {
	t.Parallel()
	refusal := pollResult{password: "old", refused: []string{"old"}}
	refusal.Locked = true
	w := &Watcher{pollers: []*poller{{latest: refusal}}}
	if !w.triedAll([]string{"old"}) {
		t.Error("the refusal of the only password does not count")
	}
	if w.triedAll([]string{"old", "new"}) {
		t.Error("the refusal also counts for a password that was not tried")
	}
}

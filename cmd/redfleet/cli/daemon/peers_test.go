package daemon

import (
	"net"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestAwaitPeers(t *testing.T) {
	member, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	// The resolver reports a malformed name as not found, without a query.
	if left := awaitPeers(t.Context(), []string{member.Addr().String(), "a..b:1"}, time.Minute); len(left) > 0 {
		t.Errorf("still waiting for %v", left)
	}
	errtest.Must(t, member.Close())
	if left := awaitPeers(t.Context(), []string{member.Addr().String()}, 10*time.Millisecond); len(left) != 1 {
		t.Error("a refused connection ended the wait")
	}
}

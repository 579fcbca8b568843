package inspect

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

type idleWatcher struct{}

func (idleWatcher) Refresh()           {}
func (idleWatcher) AddPassword(string) {}
func (idleWatcher) PasswordRejected()  {}

func TestProxyHangs(t *testing.T) {
	hangs := func(address string, limit time.Duration) bool {
		var addr fleet.Addr
		errtest.Must(t, addr.UnmarshalText([]byte(address)))
		return proxyHangs(t.Context(), nil, addr, limit)
	}
	if hangs(proxytest.Run(t, relay.Options{Watcher: idleWatcher{}}).Writes, waittest.Limit) {
		t.Error("a running proxy counts as hung")
	}
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // only the kernel accepts its connections
	errtest.Must(t, err)
	waittest.For(t, waittest.Limit, "a frozen proxy counts as hung", func() bool {
		return hangs(frozen.Addr().String(), 50*time.Millisecond)
	})
	if frozen.Close(); hangs(frozen.Addr().String(), time.Second) {
		t.Error("a proxy that cannot be reached counts as hung")
	}
}

// socketDialer returns a local socket, as the OpenSSH client does before it has reached the address.
type socketDialer string

func (path socketDialer) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", string(path))
}

func TestSilentTunnelIsNotAHungProxy(t *testing.T) {
	tunnel, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	errtest.Must(t, err)
	defer tunnel.Close()
	if proxyHangs(t.Context(), socketDialer(tunnel.Addr().String()), fleet.Addr{}, time.Millisecond) {
		t.Error("a proxy that the tunnel has not reached counts as hung")
	}
}

//go:build e2e

package units

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// unreachable checks that while systemd is unreachable, the supervisor gets the status of running
// units from the kernel and starts nothing, and that it then recovers (promise fail-static).
func unreachable(t *testing.T) {
	line := newBusProxy(t)
	ctx, s := open(t)
	u, other := sleeper(t, "sentinel-unreachable-1"), sleeper(t, "sentinel-unreachable-2")
	machinetest.Check(t, s.Start(ctx, u))
	before := await(ctx, t, s, u.Name, fleet.UnitActive)
	restore := line.disconnect()
	defer restore()
	waittest.For(t, waittest.Limit, "systemd cannot be reached", func() bool {
		_, err := s.Status(ctx, other.Name)
		return err != nil && strings.Contains(err.Error(), "cannot reach systemd")
	})
	if st := status(ctx, t, s, u.Name); st != before {
		t.Errorf("what runs, while systemd cannot be asked: %+v, before %+v", st, before)
	}
	if err := s.Start(ctx, other); err == nil {
		t.Error("a unit was started without systemd")
	}
	restore()
	waittest.For(t, waittest.Limit, "systemd can be reached again", func() bool {
		st, err := s.Status(ctx, other.Name)
		return err == nil && st.State == fleet.UnitInactive
	})
	machinetest.Check(t, s.Stop(ctx, u.Name))
}

// busProxy is an interruptible proxy for the system D-Bus.
type busProxy struct {
	t       *testing.T
	address string

	mu    sync.Mutex
	at    net.Listener
	conns []net.Conn
}

const (
	busSocket     = "/run/dbus/system_bus_socket"
	privateSocket = "/run/systemd/private"
)

// newBusProxy routes only this process's D-Bus connections through a proxy.
func newBusProxy(t *testing.T) *busProxy {
	t.Helper()
	l := &busProxy{t: t, address: filepath.Join(t.TempDir(), "bus")}
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+l.address)
	l.listen()
	t.Cleanup(l.hangUp)
	return l
}

func (l *busProxy) listen() {
	at, err := net.Listen("unix", l.address)
	machinetest.Check(l.t, err)
	l.mu.Lock()
	l.at = at
	l.mu.Unlock()
	go func() {
		for {
			conn, err := at.Accept()
			if err != nil {
				return
			}
			bus, err := net.Dial("unix", busSocket)
			if err != nil {
				_ = conn.Close()
				continue
			}
			l.mu.Lock()
			l.conns = append(l.conns, conn, bus)
			l.mu.Unlock()
			go func() { _, _ = io.Copy(bus, conn); _ = bus.Close() }()
			go func() { _, _ = io.Copy(conn, bus); _ = conn.Close() }()
		}
	}()
}

func (l *busProxy) hangUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.at.Close()
	for _, c := range l.conns {
		_ = c.Close()
	}
	l.conns = nil
}

// disconnect closes the D-Bus connections and hides systemd's private socket from the whole host.
func (l *busProxy) disconnect() (restore func()) {
	machinetest.Check(l.t, os.Rename(privateSocket, privateSocket+".away"))
	l.hangUp()
	return sync.OnceFunc(func() {
		if err := os.Rename(privateSocket+".away", privateSocket); err != nil {
			l.t.Error(err)
		}
		l.listen()
	})
}

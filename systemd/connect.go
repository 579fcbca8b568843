package systemd

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// privateSocket connects directly to systemd on hosts without a D-Bus daemon.
const privateSocket = "unix:path=/run/systemd/private"

// connected returns the D-Bus connection, reconnecting if needed. The caller must hold s.mu.
func (s *Supervisor) connected() (*dbus.Conn, error) {
	if s.ctx.Err() != nil {
		return nil, ErrClosed
	}
	if s.conn != nil && s.conn.Connected() {
		return s.conn, nil
	}
	s.disconnect()
	// The connection lives as long as its context.
	ctx, hangUp := context.WithCancel(s.ctx)
	limit := time.AfterFunc(callTimeout, hangUp)
	conn, err := dbus.NewConnection(func() (*godbus.Conn, error) { return s.dial(ctx) })
	if err == nil {
		if err = conn.Subscribe(); err != nil {
			conn.Close()
		}
	}
	if !limit.Stop() && err == nil {
		conn.Close()
		err = errSlow
	}
	if err != nil {
		hangUp()
		return nil, fmt.Errorf("cannot reach systemd over D-Bus: %w", err)
	}
	s.conn, s.hangUp = conn, hangUp
	return conn, nil
}

// connection is like connected, but acquires s.mu.
func (s *Supervisor) connection() (*dbus.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.connected()
}

func (s *Supervisor) disconnect() {
	if s.conn != nil {
		s.conn.Close()
		s.hangUp()
		s.conn = nil
	}
}

// dial connects to the system bus, or directly to systemd, and listens for signals. It avoids
// go-systemd's subscriber, which is accessed without a lock.
func (s *Supervisor) dial(ctx context.Context) (*godbus.Conn, error) {
	conn, err := godbus.SystemBusPrivate(godbus.WithContext(ctx))
	if err == nil {
		if err = s.authenticate(conn); err == nil {
			if err = conn.Hello(); err == nil {
				return conn, nil
			}
		}
		_ = conn.Close()
	}
	direct, second := godbus.Dial(privateSocket, godbus.WithContext(ctx))
	if second != nil {
		return nil, err
	}
	if second := s.authenticate(direct); second != nil {
		_ = direct.Close()
		return nil, err
	}
	return direct, nil
}

// authenticate authenticates by UID and starts a signal listener that exits when the connection closes.
func (s *Supervisor) authenticate(conn *godbus.Conn) error {
	signals := make(chan *godbus.Signal, 64)
	conn.Signal(signals)
	s.work.Go(func() { s.listen(signals) })
	return conn.Auth([]godbus.Auth{godbus.AuthExternal(strconv.Itoa(os.Getuid()))})
}

// listen wakes the watcher when a redfleet unit changes. Bursts of signals are coalesced, since the
// watcher reads the current state.
func (s *Supervisor) listen(signals <-chan *godbus.Signal) {
	for signal := range signals {
		if signal.Name != "org.freedesktop.DBus.Properties.PropertiesChanged" || !strings.HasPrefix(string(signal.Path), unitPath+"redfleet_2d") {
			continue
		}
		wakeup.Send(s.wake)
	}
}

// unitPath is the D-Bus path prefix of units. Non-alphanumerics in names are escaped, "-" as _2d.
const unitPath = "/org/freedesktop/systemd1/unit/"

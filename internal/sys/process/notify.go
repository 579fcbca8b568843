package process

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// notifyAddress returns a unit's NOTIFY_SOCKET. The address is abstract, so it needs no file and a
// later supervisor can bind it.
func (s *Supervisor) notifyAddress(name fleet.InstanceID) string {
	sum := sha256.Sum256([]byte(s.dir + "/" + string(name)))
	return fmt.Sprintf("@redfleet-%x", sum[:16])
}

// listenNotify binds a unit's notify socket, or returns nil if it is unavailable.
func (s *Supervisor) listenNotify(name fleet.InstanceID) *net.UnixConn {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: s.notifyAddress(name), Net: "unixgram"})
	if err != nil {
		return nil
	}
	if err := onlyStopping(conn); err != nil {
		_ = conn.Close()
		return nil
	}
	return conn
}

// onlyStopping attaches a socket filter that passes only STOPPING=1. Redis also sends a
// notification for each sync, and would block on a full socket while the supervisor is frozen.
func onlyStopping(conn *net.UnixConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var set error
	err = raw.Control(func(fd uintptr) { set = osdep.FilterDatagrams(int(fd), [4]byte([]byte("STOP"))) })
	return errors.Join(err, set)
}

// receiveNotify reports STOPPING=1 on Exits. A stopping master waits for its replicas, and early notice lets
// the receiver shorten that wait. The caller holds s.mu.
func (s *Supervisor) receiveNotify(name fleet.InstanceID, w *watchedProcess) {
	if w.notify.Load() == nil {
		w.notify.Store(s.listenNotify(name))
	}
	s.watch.Go(func() {
		conn := s.awaitAddress(name, w)
		if conn == nil {
			return
		}
		for notice := make([]byte, 16); ; {
			if _, err := conn.Read(notice); err != nil {
				return
			}
			select {
			case s.exits <- name:
			case <-s.done:
				return
			}
		}
	})
}

// maxBindBackoff ends the backoff in awaitAddress. By then, another supervisor must own the address.
const maxBindBackoff = 4 * time.Second

// awaitAddress retries binding the notify socket. A closed socket keeps its address while a child
// between fork and exec holds a copy.
func (s *Supervisor) awaitAddress(name fleet.InstanceID, w *watchedProcess) *net.UnixConn {
	for pause := time.Millisecond; w.notify.Load() == nil && pause < maxBindBackoff; pause *= 2 {
		select {
		case <-time.After(pause):
		case <-w.exited:
			return nil
		case <-s.done:
			return nil
		}
		w.notify.Store(s.listenNotify(name))
		if w.released.Load() { // release may have missed the new socket
			w.closeNotify()
		}
	}
	return w.notify.Load()
}

// closeNotify closes the notify socket.
func (w *watchedProcess) closeNotify() {
	if conn := w.notify.Load(); conn != nil {
		_ = conn.Close()
	}
}

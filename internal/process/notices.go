package process

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
)

// noticesAt is the address to which a unit's process says that it begins to end, as it would
// to systemd. It is an abstract one: there is no file, and a later supervisor can take it up.
func (s *Supervisor) noticesAt(name fleet.InstanceID) string {
	sum := sha256.Sum256([]byte(s.dir + "/" + string(name)))
	return fmt.Sprintf("@redfleet-%x", sum[:16])
}

// listen takes that address; nil where another supervisor has it.
func (s *Supervisor) listen(name fleet.InstanceID) *net.UnixConn {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: s.noticesAt(name), Net: "unixgram"})
	if err != nil {
		return nil
	}
	if err := onlyStopping(conn); err != nil {
		_ = conn.Close()
		return nil
	}
	return conn
}

// onlyStopping has the kernel drop every notice but STOPPING=1. Redis tells each sync too, and
// waits where nobody takes that away, as while this program stands still.
func onlyStopping(conn *net.UnixConn) error {
	const stop = 'S'<<24 | 'T'<<16 | 'O'<<8 | 'P'
	program := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: stop},
		{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 16},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var set error
	err = raw.Control(func(fd uintptr) {
		set = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, //nolint:gosec // a descriptor fits
			&unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
	})
	return errors.Join(err, set)
}

// hear tells that a process begins to end. A master then still waits for its replicas, and who
// knows can hurry them. The caller holds s.mu.
func (s *Supervisor) hear(name fleet.InstanceID, w *watched) {
	if w.notices.Load() == nil {
		w.notices.Store(s.listen(name))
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

// longestPause ends the tries for an address that is taken: then another supervisor has it.
const longestPause = 4 * time.Second

// awaitAddress tries again where the address was taken. A socket that was just closed keeps it
// while any child of that program is between fork and exec, for the child has a copy.
func (s *Supervisor) awaitAddress(name fleet.InstanceID, w *watched) *net.UnixConn {
	for pause := time.Millisecond; w.notices.Load() == nil && pause < longestPause; pause *= 2 {
		select {
		case <-time.After(pause):
		case <-w.ended:
			return nil
		case <-s.done:
			return nil
		}
		w.notices.Store(s.listen(name))
		if w.released.Load() { // meanwhile, and it found nothing to close
			w.deafen()
		}
	}
	return w.notices.Load()
}

// deafen ends the hearing.
func (w *watched) deafen() {
	if conn := w.notices.Load(); conn != nil {
		_ = conn.Close()
	}
}

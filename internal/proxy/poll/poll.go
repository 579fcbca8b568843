// Package poll lets one goroutine serve many connections. A connection costs no goroutine and no buffer then, and
// all that arrived at one time is at hand together, to be passed on in one write.
package poll

import (
	"net"
	"time"
)

// Poller tells which sockets are ready. Only Wake may be called by more than one goroutine.
type Poller interface {
	// Attach takes a connection over, also where it fails. The socket wants to read.
	Attach(conn net.Conn, h Handler) (Socket, error)
	// Wait returns when sockets are ready, when the time is over, or upon Wake. The events are good until the next call.
	Wait(d time.Duration) []Event
	Wake()
	Close()
}

// Handler is who a socket is for.
type Handler interface{ Ready(Event) }

// Event says what a socket is ready for, for as long as it is and wants that.
type Event struct {
	Handler     Handler
	Read, Write bool
	// Ended: the other side sends no more. It is told whether or not the socket wants to read, until Read has said so.
	// Broken: it takes no more either.
	Ended, Broken bool
}

// Socket is a connection whose calls never wait.
type Socket interface {
	// Read gives 0 and no error where nothing has come, and Write takes as much as fits.
	Read(b []byte) (int, error)
	Write(b []byte) (int, error)
	Want(read, write bool)
	// Undelivered: the other machine has not acknowledged all that was written.
	Undelivered() bool
	// Close lets the kernel deliver what was written, however late. Abort drops it.
	Close()
	Abort()
	// Detach gives the file descriptor away, open.
	Detach() int
}

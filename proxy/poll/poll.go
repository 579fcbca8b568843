// Package poll lets one goroutine serve many connections. A connection needs no goroutine or buffer
// of its own, and input that arrives together can be forwarded in one write.
package poll

import (
	"net"
	"time"
)

// Poller reports which sockets are ready. Only Wake is safe for concurrent use.
type Poller interface {
	// Attach takes ownership of conn, even on error, and enables read events.
	Attach(conn net.Conn, h Handler) (Socket, error)
	// Wait blocks until a socket is ready, d elapses or Wake is called. The events are valid until the next call.
	Wait(d time.Duration) []Event
	Wake()
	Close()
}

// Handler receives a socket's events.
type Handler interface{ Ready(Event) }

// Event is a level-triggered notification of the readiness requested with Want.
type Event struct {
	Handler     Handler
	Read, Write bool
	// Ended means that the peer has stopped sending. It is reported regardless of Want until Read
	// returns an error. Broken means that writes fail too.
	Ended, Broken bool
}

// Socket is a non-blocking connection.
type Socket interface {
	// Read returns 0, nil if no data is available. Write may be partial.
	Read(b []byte) (int, error)
	Write(b []byte) (int, error)
	// Writev is like Write for the concatenation of parts. It can be partial even if the kernel has space left.
	Writev(parts [][]byte) (int, error)
	Want(read, write bool)
	// Undelivered reports whether the peer's TCP has yet to acknowledge written data.
	Undelivered() bool
	// Close lets the kernel deliver pending data, however late. Abort discards it.
	Close()
	Abort()
	// Detach transfers the open file descriptor to the caller.
	Detach() int
}

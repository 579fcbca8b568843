package poll

import (
	"crypto/tls"
	"errors"
	"net"
)

// The proxy does not run on macOS. These declarations only let the command line compile.

type Wire struct {
	net.Conn
	Unread []byte
}

func NewEpoll() (Poller, error)                    { return nil, errors.ErrUnsupported }
func Duplicate(any) (int, error)                   { return -1, errors.ErrUnsupported }
func IsTLS(Socket) bool                            { return false }
func TLSState(Socket) *tls.Conn                    { return nil }
func Resume(_ *tls.Conn, socket net.Conn) net.Conn { return socket }

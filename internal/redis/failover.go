package redis

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/redfleet/redfleet/internal/fleet"
)

// AskFailover sends SENTINEL FAILOVER once, on a dedicated connection. The sentinel promotes a
// replica without a vote, so callers must never try a second sentinel (hazard S18). A failover may
// still follow an error, unless Refused reports true.
//
// When ctx is done the connection is reset, so the kernel cannot deliver the request late.
func (n Network) AskFailover(ctx context.Context, addr fleet.Addr, password, master string) error {
	s := n.resetting().Sentinel(addr, password)
	defer func() { _ = s.Close() }()
	// Connect and log in with a query first, so that a failure to do so leaves no doubt. Not every user may send PING.
	_, err := s.Master(ctx, master)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return fmt.Errorf("%w: %w", errNotSent, err)
	}
	return s.Failover(ctx, master)
}

var errNotSent = errors.New("the request was not sent")

// resetting returns a copy of n whose connections close with a TCP reset.
func (n Network) resetting() Network {
	n.Dialer = resettingDialer{n.dialer()}
	return n
}

// Refused reports whether a request had no effect, because the instance rejected it or it was never sent.
func Refused(err error) bool {
	return isReply(err) && !errors.Is(err, ErrUnreachable) || errors.Is(err, errNotSent)
}

// resettingDialer dials connections that close with a TCP reset, even if the process is killed.
type resettingDialer struct{ Dialer }

func (r resettingDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := r.Dialer.DialContext(ctx, network, addr)
	under := c
	if secure, ok := c.(*tls.Conn); ok {
		under = secure.NetConn()
	}
	if tcp, ok := under.(*net.TCPConn); ok && err == nil {
		err = tcp.SetLinger(0)
	}
	return c, err
}

package redis

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Deprecated: Use ObserveRole.
func (s *Server) Standing(ctx context.Context) (in Info, masterAuth string, err error) {
	return s.ObserveRole(ctx)
}

// Deprecated: Use SubscribeSentinel.
func (n Network) Hear(
	ctx context.Context, addr fleet.Addr, password string, events []string, f func(word, text string),
) error {
	return n.SubscribeSentinel(ctx, addr, password, events, f)
}

// Deprecated: Use SendHello.
func (n Network) Tell(ctx context.Context, addr fleet.Addr, password string, h Hello) error {
	return n.SendHello(ctx, addr, password, h)
}

// CKQuorum returns ErrNoQuorum unless enough sentinels are reachable for a failover.
//
// Deprecated: A View contains the result.
func (s *SentinelClient) CKQuorum(ctx context.Context, master string) error {
	_, err := s.do(ctx, "SENTINEL", "CKQUORUM", master)
	return err
}

// MyID returns the sentinel's ID.
//
// Deprecated: A View contains the ID.
func (s *SentinelClient) MyID(ctx context.Context) (string, error) {
	reply, err := s.do(ctx, "SENTINEL", "MYID")
	if err != nil {
		return "", err
	}
	return text(reply), nil
}

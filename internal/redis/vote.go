package redis

import (
	"context"
	"errors"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Vote returns the sentinel's last leader vote for a master, and its epoch. After SENTINEL
// FAILOVER, a sentinel votes for itself before choosing a replica (sentinel.c,
// sentinelFailoverWaitStart). This is the only way to learn that epoch before the promotion.
//
// Vote has no side effects: it passes epoch 0, and a sentinel votes only in a higher epoch than
// before.
func (s *SentinelClient) Vote(ctx context.Context, master fleet.Addr) (id string, epoch uint64, err error) {
	reply, err := s.do(ctx, "SENTINEL", "IS-MASTER-DOWN-BY-ADDR", master.Host, master.Port, 0, "nobody")
	if err != nil {
		return "", 0, err
	}
	list, _ := reply.([]any)
	if len(list) != 3 {
		return "", 0, errors.New("SENTINEL IS-MASTER-DOWN-BY-ADDR on " + s.addr.String() + ": unexpected reply")
	}
	return text(list[1]), uint64(max(0, number(list[2]))), nil
}

// Tell sends a hello on a dedicated connection that is reset on close, because a hello with an
// epoch must not arrive late.
func (n Network) Tell(ctx context.Context, addr fleet.Addr, password string, h Hello) error {
	s := n.resetting().Sentinel(addr, password)
	defer func() { _ = s.Close() }()
	return s.Hello(ctx, h)
}

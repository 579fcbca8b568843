package keycopy

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/internal/redis/shards"
)

// growthRoom is added to a raised limit, along with a quarter of it, for the backlog and for the clients' next writes.
const growthRoom = 64 << 20

// SetChosenLimit makes the memory checks of a target accept data that fits once RaiseLimit has run. limit may be nil.
func (s *Side) SetChosenLimit(limit *shards.ChosenLimit) { s.chosen = limit }

// mayRaise reports whether the shard's limit can grow by missing bytes, and if so notes that for RaiseLimit.
func (s *Side) mayRaise(now info, missing int64) bool {
	limit := now.number("maxmemory")
	needed := limit + missing
	if s.chosen == nil || limit == 0 || needed > s.chosen.Most {
		return false
	}
	s.raiseTo = max(s.raiseTo, min(needed+needed/4+growthRoom, s.chosen.Most)>>20<<20)
	return true
}

// RaiseLimit raises the target's chosen limit, if the last memory check relied on that.
func (s *Side) RaiseLimit(ctx context.Context) error {
	if s.raiseTo == 0 {
		return nil
	}
	if err := s.chosen.Raise(ctx, s.raiseTo); err != nil {
		return err
	}
	return s.each(ctx, func(ctx context.Context, sh *shard) error {
		now, err := sh.info(ctx)
		if err == nil && now.number("maxmemory") < s.raiseTo {
			err = fmt.Errorf("%s has not received its higher maxmemory; check its agent with redfleet status, then try again", sh.server)
		}
		return err
	})
}

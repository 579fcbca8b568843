package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/text"
)

// raiseTimeout limits the wait for the servers to get a higher memory limit.
const raiseTimeout = 2 * time.Minute

// chosenLimit lets a restore or an import raise the chosen memory limit of g. It returns nil if g has none.
func (s *Session) chosenLimit(state fleet.State, g fleet.GroupSpec) *shards.ChosenLimit {
	if !health.MemoryLimit(state, g).Chosen {
		return nil
	}
	raise := func(ctx context.Context, limit int64) error {
		s.Progressf("raising the chosen maxmemory of group %s to %s, so that the data fits", g.Name, text.Bytes(limit))
		if err := s.raiseMemory(ctx, g, limit); err != nil {
			return fmt.Errorf(`the data needs maxmemory = "%dmb" in [group.config], and the chosen limit cannot be raised: %w`, limit>>20, err)
		}
		return nil
	}
	return &shards.ChosenLimit{Most: state.SmallestNode(g, state.Groups[g.Name].Cluster).PerServer(), Raise: raise}
}

func (s *Session) raiseMemory(ctx context.Context, g fleet.GroupSpec, limit int64) error {
	now, err := s.LoadGroup(ctx, g.Name)
	if err != nil {
		return err
	}
	if why := specdiff.CannotKeepMemory(now.Records, g); why != "" {
		return errors.New(why)
	}
	if now.Records.InRollout(g.Name) {
		return errors.New("the group has a rollout in progress; see: redfleet operations")
	}
	op := s.NewOperation(fleet.OperationSettings, []string{g.Name})
	op.MemoryLimit = limit
	_, err = s.RunOperation(ctx, now, op, raiseTimeout)
	return err
}

// Package instance has the types with which the agent's duties keep state about an instance, in memory and on disk.
package instance

import (
	"context"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Map holds a duty's state for each instance. An entry outlives the instance's removal from the goal. The zero value is ready
// to use.
type Map[T any] map[fleet.InstanceID]*T

// Of returns an instance's state, creating it on first use.
func (m *Map[T]) Of(id fleet.InstanceID) *T {
	if *m == nil {
		*m = Map[T]{}
	}
	if (*m)[id] == nil {
		(*m)[id] = new(T)
	}
	return (*m)[id]
}

// UpdateMemory applies change to an instance's persistent state, both on disk and in s. If the write fails, s is unchanged.
type UpdateMemory func(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen, change func(*converge.Memory))

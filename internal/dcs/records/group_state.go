package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// UnmaintainedError means no coordinator maintains a group's per-group records, so they may be stale.
// Like consul.ErrUnavailable, it is temporary and leaves the state unknown.
type UnmaintainedError struct {
	Fleet, Group string
	// Empty means the records were never written.
	Empty bool
}

func (e *UnmaintainedError) Error() string {
	if e.Empty {
		return fmt.Sprintf("the key prefix of group %q is empty: fleet %q has no such group, or no coordinator has published it; "+
			"check that one runs, and that its policy is current", e.Group, e.Fleet)
	}
	return fmt.Sprintf("no coordinator is updating the key prefix of group %q, so its current state is unknown; start one, or use a "+
		"token for the whole fleet", e.Group)
}

// Is matches consul.ErrUnavailable unless e.Empty is set.
func (e *UnmaintainedError) Is(target error) bool { return target == consul.ErrUnavailable && !e.Empty }

// GroupState is a group's state, read from its per-group records.
type GroupState struct {
	State fleet.State
	// Term is the session of the coordinator that maintains them.
	Term string
}

// LoadGroupState reads a group with a token limited to its per-group records. If the token permits, it
// adds Consul's health checks, which do not depend on a coordinator.
func LoadGroupState(ctx context.Context, c *consul.Client, name, group string, now time.Time) (GroupState, error) {
	e, found, err := c.Get(ctx, fleet.KeysOf(name).GroupView(group))
	switch {
	case err != nil:
		return GroupState{}, err
	case e.Session == "":
		return GroupState{}, &UnmaintainedError{Fleet: name, Group: group, Empty: !found}
	}
	groupView, err := Decode[fleet.GroupView](e.Key, e.Value)
	if err != nil {
		return GroupState{}, err
	}
	if groupView.TooLarge {
		return GroupState{}, fmt.Errorf("group %q has too many nodes to publish under its key prefix; use a token for the whole fleet", group)
	}
	s := GroupState{State: groupView.State(now), Term: e.Session}
	services, err := Services(ctx, c, s.State.Spec)
	if errors.Is(err, consul.ErrDenied) {
		return s, nil
	}
	s.State.Services = services
	maps.Copy(s.State.Silent, Silent(name, services))
	return s, err
}

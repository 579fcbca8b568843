package preflight

import (
	"errors"
	"io/fs"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
)

// storedNode returns the agent's stored identity, or the zero value.
func (in *Input) storedNode() (state.Node, error) {
	s, err := state.OpenExisting(in.path(in.Config.StateDir))
	if errors.Is(err, fs.ErrNotExist) {
		return state.Node{}, nil
	}
	if err != nil {
		return state.Node{}, err
	}
	return s.Node()
}

// storedGoal returns the agent's stored goal.
func (in *Input) storedGoal() (fleet.Goal, bool, error) {
	s, err := state.OpenExisting(in.path(in.Config.StateDir))
	if errors.Is(err, fs.ErrNotExist) {
		return fleet.Goal{}, false, nil
	}
	if err != nil {
		return fleet.Goal{}, false, err
	}
	return s.Goal()
}

package systemd

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// Rewrite updates a unit's drop-in without starting it. All later starts use u, including automatic
// ones after a crash or boot.
func (s *Supervisor) Rewrite(_ context.Context, u fleet.Unit) error {
	if err := process.Check(u); err != nil {
		return fmt.Errorf("rewrite %s: %w", u.Name, err)
	}
	unit, err := UnitName(u.Name)
	if err != nil {
		return err
	}
	s.op.Lock()
	defer s.op.Unlock()
	conn, err := s.connection()
	if err != nil {
		return err
	}
	changed, err := s.write(unit, u)
	if err != nil {
		return err
	}
	return s.load(conn, u.Name, changed)
}

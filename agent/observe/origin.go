package observe

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/systemd"
)

// Foreigners inspects unmanaged units. Only the systemd Supervisor implements it.
type Foreigners interface {
	Foreign(ctx context.Context, unit string) (systemd.Foreign, error)
}

// unit returns the status of an instance's unit, which for an adopted instance is the original unit
// until it moves.
func (o *Observer) unit(ctx context.Context, g fleet.InstanceGoal, s *Seen) (fleet.UnitStatus, error) {
	f, ask := o.Units.(Foreigners)
	if g.Adopted == nil || !ask {
		s.Unmoved = g.Adopted != nil && !s.Facts.Memory.Moved
		return o.Units.Status(ctx, g.ID)
	}
	// Query the original unit first: its start moves the instance and then starts the new unit.
	old, err := f.Foreign(ctx, g.Adopted.Unit)
	if err != nil {
		return fleet.UnitStatus{}, err
	}
	s.Facts.Origin = &converge.Origin{Unit: old.Status, Missing: old.Missing, Masked: old.Masked || old.Disabled, GivesWay: old.GivesWay}
	s.Unmoved = !s.Facts.Memory.Moved
	if s.Unmoved {
		unusable := old.Status.State != fleet.UnitActive && (old.Missing || old.Masked)
		s.Facts.Origin.Gone = g.Adopted.Moved || unusable && nothingLeft(g, rdb.Names(s.Facts.Memory.OriginNames).OrDefault())
		return old.Status, nil
	}
	status, err := o.Units.Status(ctx, g.ID)
	if err == nil && status.State != fleet.UnitActive && old.Status.State == fleet.UnitActivating {
		status.State = fleet.UnitActivating
	}
	return status, err
}

// nothingLeft reports whether an adopted instance has neither data nor a configuration that
// mentions its group. A package's default file may still exist.
func nothingLeft(g fleet.InstanceGoal, names rdb.Names) bool {
	conf, err := os.ReadFile(g.Adopted.Conf)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	for _, s := range g.Servers {
		if bytes.Contains(conf, []byte(s.Addr.Host)) {
			return false
		}
	}
	files, err := rdb.Inspect(g.Adopted.Dir, names)
	return err == nil && !files.Dataset().Present
}

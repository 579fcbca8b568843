package member

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

// endScriptIfReplaced stops a master that is still in a script when its successor confirms writes. A script that has
// written cannot be killed, so the group would lack this copy for as long as it runs. The agent then starts the server
// again.
func (m *Member) endScriptIfReplaced(ctx context.Context, in *Input, peers []insync.Server) error {
	if !m.group.inScript {
		return nil
	}
	f := insync.Facts{Now: time.Now(), LostAfter: in.Goal.Monitor.SynchronousLostAfter(),
		Self: insync.Server{Node: m.Node}, Peers: peers, Stored: Stored(m.Dir)}
	wasMaster := f.Stored.Master == m.Node // all that a new agent knows
	if last := m.group.last.Load(); last != nil {
		wasMaster = last.Master
	}
	successor := f.ConfirmingSuccessor()
	if !wasMaster || successor == "" {
		return nil
	}
	if err := m.Effects.Do(ctx, LabelEnd, m.group.admin.Abandon); err != nil {
		return err
	}
	why := "it was still running a script after the server on " + successor + " had taken over; it restarts as a replica"
	m.Log.Warn("stopped the replaced master: " + why)
	m.Report(fleet.Event{Group: in.Goal.Group, What: "stopped the replaced master on " + m.Node, Why: why})
	return nil
}

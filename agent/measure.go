package agent

import (
	"context"
	"os"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/kernel"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// measure returns a server's measurements if its goal requests them. They reset when the server
// restarts or misses a poll.
func (a *agent) measure(ctx context.Context, g fleet.InstanceGoal, s observe.Seen) *fleet.Measurements {
	m := &a.instances.Of(g.ID).meter
	if !g.Measure || s.Info == nil || s.Info.Loading {
		*m = meter{}
		return nil
	}
	if m.Meter == nil || m.run != s.Info.RunID {
		*m = meter{run: s.Info.RunID, Meter: &metrics.Meter{
			Dir: apply.Dir(a.cfg.DataDir, g.ID), PID: s.Facts.Unit.PID, Root: os.DirFS("/"), Now: a.now, Effects: a.effects,
		}}
	}
	server, _ := a.observer.Connections(g.ID)
	measured := m.Sample(ctx, s.Info, server.Ping)
	if simulated := a.outside.Supervisor != nil; simulated && measured != nil {
		// This host's free space changes with other work, which would make a simulation unrepeatable.
		measured.FreeMemory, measured.FreeDisk = a.outside.Size.Memory, a.outside.Size.Memory
	}
	return measured
}

// capacity returns what a responding server is running out of.
func (a *agent) capacity(g fleet.InstanceGoal, s observe.Seen) fleet.Capacity {
	if s.Info == nil {
		return fleet.Capacity{}
	}
	return a.instances.Of(g.ID).capacity.Sample(a.now(), s.Info, func() (h metrics.Host) {
		if simulated := a.outside.Supervisor != nil; simulated {
			return h
		}
		if !s.Unmoved { // else its files are elsewhere
			h.FreeDisk, h.DiskSize, _ = osdep.DiskSpace(apply.Dir(a.cfg.DataDir, g.ID)) // a size of 0 means unknown
		}
		if free, err := kernel.FreeMemory(os.DirFS("/"), s.Facts.Unit.PID); err == nil {
			h.FreeMemory, h.MemorySize = free, a.outside.Size.Memory
		}
		return h
	})
}

// meter measures one server process, identified by run ID.
type meter struct {
	*metrics.Meter
	run string
}

package scaling

import (
	"errors"
	"fmt"
	"math"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	// forkShare is the part of a server's memory that a fork needs, as in the memory gate of a rollout.
	forkShare = 4
	// roundedShare is the most by which agents round a measurement down.
	roundedShare = 8
)

// ErrUnmeasured indicates that a shard's size is not known yet. Agents measure it while a replacement is pending.
var ErrUnmeasured = errors.New("waiting for the agents to measure memory use")

// serverSize is a server's measured memory use and its maxmemory, each 0 if unknown.
type serverSize struct{ used, limit int64 }

// Reserved holds the servers that one replacement adds to each node, in all of the dead node's clusters.
type Reserved map[string][]serverSize

func measurementsOf(i *fleet.InstanceReport) *fleet.Measurements {
	if i == nil || i.Redis == nil {
		return nil
	}
	return i.Redis.Measurements
}

// sizeOf returns the size that a new replica of the shard will have.
func sizeOf(s health.Shard, g fleet.GroupSpec) (serverSize, error) {
	if s.Master == nil {
		return serverSize{}, fmt.Errorf("shard %d has no master", s.Number)
	}
	m := measurementsOf(s.Master.Report)
	if m == nil {
		return serverSize{}, fmt.Errorf("%w on %s", ErrUnmeasured, s.Master.Node)
	}
	return serverSize{used: m.Used + m.Used/roundedShare, limit: maxmemory(g.Config)}, nil
}

// whyNoMemory returns a reason unless node can hold the added servers and fork all of its servers, both at their present
// size and once they have grown to their maxmemory.
func whyNoMemory(state fleet.State, node string, added []serverSize) string {
	r := state.Reports[node].Report
	freeMemory, freeDisk := r.Memory, int64(math.MaxInt64)
	var running []serverSize
	measured := false
	for _, i := range state.Goals[node].Instances {
		if i.Kind != fleet.KindRedis || i.Assigned != fleet.Running {
			continue
		}
		size := serverSize{limit: maxmemory(i.Config)}
		if m := measurementsOf(r.Instance(i.ID)); m != nil {
			if why := m.Unknown[fleet.GateMemory]; why != "" {
				return "cannot measure its free memory: " + why
			}
			if m.Unknown[fleet.GateDisk] == "" {
				freeDisk = min(freeDisk, m.FreeDisk)
			}
			size.used, freeMemory, measured = m.Used, min(freeMemory, m.FreeMemory), true
		}
		running = append(running, size)
	}
	var data, forks, grown, largest int64
	for _, size := range added {
		data += size.used
	}
	for _, size := range append(running, added...) {
		forks += size.used / forkShare
		grown, largest = grown+max(size.used, size.limit), max(largest, size.used, size.limit)
	}
	switch grown += largest / forkShare; {
	case len(running) > 0 && !measured:
		return "has not measured its free memory yet"
	case freeMemory < data+forks:
		return fmt.Sprintf("has %s of free memory, but needs %s for the data and %s for forks",
			text.Bytes(freeMemory), text.Bytes(data), text.Bytes(forks))
	case r.Memory < grown:
		return fmt.Sprintf("has %s of memory, but needs %s for the maxmemory of its servers and a fork",
			text.Bytes(r.Memory), text.Bytes(grown))
	case freeDisk < data:
		return fmt.Sprintf("has %s of free disk space, but needs %s", text.Bytes(freeDisk), text.Bytes(data))
	}
	return ""
}

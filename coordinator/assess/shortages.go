package assess

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
	"time"
)

// A group that is running out of something still works. These problems therefore fail no check, and no other problem hides them.

// longestMaintenance is how long a drained node may be offline.
const longestMaintenance = time.Hour

// serverCapacity is what a running server on an online node reports of its capacity.
type serverCapacity struct {
	fleet.Capacity
	node     string
	isMaster bool
}

// capacities returns those of a group's servers that report anything.
func capacities(state fleet.State, group string, nodes []string) (all []serverCapacity) {
	for _, node := range nodes {
		for _, i := range state.Reports[node].Report.Instances {
			if i.Group == group && i.Redis != nil && i.Redis.Capacity != (fleet.Capacity{}) && health.IsOnline(state, node) {
				all = append(all, serverCapacity{i.Redis.Capacity, node, i.Redis.Role == fleet.RoleMaster})
			}
		}
	}
	return all
}

// risks returns the problems of a group that will cause a fault unless an operator acts. nodes are the group's.
func risks(state fleet.State, group string, nodes []string) (out []Problem) {
	add := func(applies bool, kind ProblemKind, node string) {
		if applies {
			out = append(out, Problem{Kind: kind, Group: group, Node: node})
		}
	}
	for _, c := range capacities(state, group, nodes) {
		add(c.Disk.IsShort(), DiskLow, c.node)
		add(c.Fork.IsShort(), ForkMemoryLow, c.node)
		add(c.MemoryPercent > 0, MemoryHigh, "") // of the group, so that it outlasts a failover
		add(c.NearlyFull && c.isMaster, MemoryFull, c.node)
	}
	for _, node := range state.DrainedIn(group) {
		lastReport := state.Reports[node].Report.At
		add(!health.IsOnline(state, node) && state.Now.Sub(lastReport) >= longestMaintenance, DrainedNodeGone, node)
	}
	return out
}

func isEvicting(c serverCapacity) bool { return c.Evicting }

// capacityWarnings describes what servers are running out of.
func capacityWarnings(servers []serverCapacity) (warnings []string) {
	var fullest serverCapacity
	for _, c := range servers {
		if c.Disk.IsShort() {
			warnings = append(warnings, fmt.Sprintf("%s has %s of free disk space, but needs %s for the next rewrite or sync; "+
				"free some space, or enlarge the disk", c.node, text.Bytes(c.Disk.Free), text.Bytes(c.Disk.Needed)))
		}
		if c.Fork.IsShort() {
			warnings = append(warnings, fmt.Sprintf("%s has %s of free memory, but needs %s for the next fork; "+
				"stop other processes, or add memory", c.node, text.Bytes(c.Fork.Free), text.Bytes(c.Fork.Needed)))
		}
		if c.MemoryPercent > fullest.MemoryPercent {
			fullest = c
		}
	}
	if fullest.MemoryPercent > 0 {
		warnings = append(warnings, fmt.Sprintf("%d%% of maxmemory on %s is in use and cannot be evicted, and writes are refused at 100%%; "+
			"delete keys, or raise maxmemory", fullest.MemoryPercent, fullest.node))
	}
	return slices.Compact(warnings)
}

package health

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/text"
)

// MemoryLimit returns the limit that a group's servers have, or are about to get from its spec g.
func MemoryLimit(state fleet.State, g fleet.GroupSpec) fleet.MemoryLimit {
	if g.Config.SetsMemory() {
		limit, _ := redisconf.Size(g.Config.Value("maxmemory"))
		return fleet.MemoryLimit{Bytes: limit}
	}
	limit := state.ChosenMemory(state.Groups[g.Name])
	return fleet.MemoryLimit{Bytes: limit, Chosen: limit > 0}
}

// MemoryWarnings warns if a chosen limit leaves no room for a fork, as after a smaller node has joined. The limit stays,
// because lowering it could evict keys.
func MemoryWarnings(state fleet.State, g fleet.GroupSpec) []string {
	limit := MemoryLimit(state, g)
	if !limit.Chosen {
		return nil
	}
	n := state.SmallestNode(g, state.Groups[g.Name].Cluster)
	if n.Bytes == 0 || limit.Bytes/10*9 <= n.SafeLimit() { // equal hosts report slightly different amounts
		return nil
	}
	return []string{fmt.Sprintf("the chosen maxmemory of %s leaves no room for a fork on %s; add memory, or lower it with %s",
		text.Bytes(limit.Bytes), DescribeMemory(n), SafeSetting(n))}
}

// DescribeMemory names a node and its memory.
func DescribeMemory(n fleet.NodeMemory) string {
	description := fmt.Sprintf("%s, which has %s of memory", n.Node, text.Bytes(n.Bytes))
	if n.Servers > 1 {
		description += fmt.Sprintf(" for %d servers", n.Servers)
	}
	return description
}

// SafeSetting returns the line of a spec that leaves room for a fork on n.
func SafeSetting(n fleet.NodeMemory) string {
	return fmt.Sprintf(`maxmemory = "%dmb" in [group.config]`, n.SafeLimit()>>20)
}

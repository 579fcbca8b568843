package fleet

import (
	"maps"
	"strconv"
	"strings"
)

// A group that is created without maxmemory gets a chosen limit, which applies whenever its spec has none. It is never
// part of a spec. Goals have it as an ordinary directive, which agents and coordinators of every version keep.
const (
	maxmemory = "maxmemory"
	// chosenUnit marks that directive as chosen. It is the engines' unit for bytes, which a spec has no reason to use.
	chosenUnit = "b"
	// forkFactor leaves a server as much memory again as its limit, for the pages that change during a fork.
	forkFactor = 2
)

// ChosenMemory returns maxmemory in bytes if it is a chosen limit, and otherwise 0.
func (d Directives) ChosenMemory() int64 {
	if values := d[maxmemory]; len(values) == 1 {
		if digits, marked := strings.CutSuffix(values[0], chosenUnit); marked {
			limit, _ := strconv.ParseInt(digits, 10, 64) // 0 for another unit, such as mb
			return limit
		}
	}
	return 0
}

// SetsMemory reports whether d has maxmemory, even as 0.
func (d Directives) SetsMemory() bool {
	_, set := d.counts(maxmemory)
	return set
}

// WithChosenMemory returns d with a chosen limit, unless the limit is 0 or d has maxmemory. It does not modify d.
func (d Directives) WithChosenMemory(limit int64) Directives {
	if limit == 0 || d.SetsMemory() {
		return d
	}
	out := Directives{maxmemory: {strconv.FormatInt(limit, 10) + chosenUnit}}
	maps.Copy(out, d)
	return out
}

// WithoutChosenMemory undoes WithChosenMemory.
func (d Directives) WithoutChosenMemory() Directives {
	switch {
	case d.ChosenMemory() == 0:
		return d
	case len(d) == 1:
		return nil
	}
	out := maps.Clone(d)
	delete(out, maxmemory)
	return out
}

// ChosenMemory returns a group's chosen limit, or 0. The goals have it even if the record does not, as after a recovery
// or under a leader of 0.6.0. Goals that still await the election's confirmation do not count.
func (st State) ChosenMemory(rec Group) int64 {
	if rec.MemoryLimit > 0 {
		return rec.MemoryLimit
	}
	var limit int64
	for _, goal := range st.Goals {
		for i := range goal.Instances {
			inst := &goal.Instances[i]
			if inst.GroupID == rec.ID && inst.Group == rec.Name && (inst.Seed == nil || inst.Seed.Await == "") {
				limit = max(limit, inst.Config.ChosenMemory())
			}
		}
	}
	return limit
}

// NodeMemory is the memory of a node, which Servers servers of one group share.
type NodeMemory struct {
	Node    string
	Bytes   int64
	Servers int
}

// PerServer returns each server's share.
func (n NodeMemory) PerServer() int64 { return n.Bytes / int64(max(n.Servers, 1)) }

// SafeLimit returns the largest maxmemory that leaves room for a fork, in whole MiB.
func (n NodeMemory) SafeLimit() int64 { return n.PerServer() / forkFactor >> 20 << 20 }

// SmallestNode returns the node of g with the least memory per server. A layout, if any, gives the number of servers
// on each node. The result is zero if no node has reported its memory.
func (st State) SmallestNode(g GroupSpec, layout *Layout) (smallest NodeMemory) {
	servers := map[string]int{}
	if layout != nil {
		for _, m := range layout.Members() {
			servers[m.Node]++
		}
	}
	for _, node := range g.Nodes {
		n := NodeMemory{Node: node, Bytes: st.Reports[node].Report.Memory, Servers: max(servers[node], 1)}
		if n.Bytes > 0 && (smallest.Bytes == 0 || n.PerServer() < smallest.PerServer()) {
			smallest = n
		}
	}
	return smallest
}

// MemoryLimit is the maxmemory of each of a group's servers.
type MemoryLimit struct {
	// Bytes is the limit.
	Bytes int64 `json:"bytes"`
	// Chosen is true if redfleet chose the limit, because the spec has none.
	Chosen bool `json:"chosen"`
}

package fleet

// Capacity is what a server is running out of. It is empty for a server with enough room, and fails no check.
type Capacity struct {
	// Disk is set if the disk lacks room for the next rewrite or sync, and Fork if the node lacks memory for a fork.
	Disk Shortage `json:"disk,omitzero"`
	Fork Shortage `json:"fork,omitzero"`
	// MemoryPercent is the share of maxmemory that the server cannot free by evicting keys, if that is high.
	// NearlyFull is set if it is about to refuse writes.
	MemoryPercent int  `json:"memory_percent,omitempty"`
	NearlyFull    bool `json:"nearly_full,omitempty"`
	// Evicting is set if the server has evicted keys within the last minute.
	Evicting bool `json:"evicting,omitempty"`
}

// Shortage is the free and the needed amount of a resource, in bytes.
type Shortage struct {
	Free   int64 `json:"free"`
	Needed int64 `json:"needed"`
}

// IsShort reports whether s is set.
func (s Shortage) IsShort() bool { return s != Shortage{} }

// A fork needs 1/forkShare of the server's memory for the pages that clients change meanwhile, and at least
// 1/minForkShare for page tables and the replica's output buffer.
const forkShare, minForkShare = 4, 16

// ForkMemory returns the free memory that a server needs on a node or in a container of the given size.
//
// A server that fills half to three quarters of it has a reserve of at least a third of its own size, and is sized as the
// manual says. The agent, the sentinel and fragmentation always take a part of that reserve, so only the minimum must be free.
func ForkMemory(used, size int64) int64 {
	if used >= size/2 && used <= size/4*3 {
		return used / minForkShare
	}
	return used / forkShare
}

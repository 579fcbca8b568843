// Package loss tests and measures lost_after on machines: power cuts, partitions of a master with direct clients,
// pauses of a whole machine, and the faults that must cause no failover.
package loss

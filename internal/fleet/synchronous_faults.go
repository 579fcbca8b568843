package fleet

// What a replica of a synchronous group does if it cannot run a write from its master.
const (
	// OnReplicaErrorExit makes the replica exit before it acknowledges the write.
	OnReplicaErrorExit = "exit"
	// OnReplicaErrorResync lets the replica acknowledge the write. Its agent then syncs it in full, unless the error is
	// known to be harmless.
	OnReplicaErrorResync = "resync"
)

// What a synchronous group does if its master's disk is much slower than a replica's.
const (
	// OnSlowDiskFailover starts a switchover.
	OnSlowDiskFailover = "failover"
	// OnSlowDiskStay leaves the master where it is.
	OnSlowDiskStay = "stay"
)

// faultResponses validates on_replica_error and on_slow_disk, whose defaults are stored as "".
func (v *validator) faultResponses(path string, g GroupSpec) {
	check := func(key, value string, allowed ...string) {
		switch {
		case value == "":
		case g.Topology != Sentinel || !g.IsSynchronous():
			v.errorf(path+"."+key, "%s only applies with durability = %q; remove this line", key, Synchronous)
		default:
			v.oneOf(path+"."+key, key, value, allowed)
		}
	}
	check("on_replica_error", g.OnReplicaError, OnReplicaErrorExit, OnReplicaErrorResync)
	check("on_slow_disk", g.OnSlowDisk, OnSlowDiskFailover, OnSlowDiskStay)
}

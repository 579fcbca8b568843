package fleet

import "time"

// The kinds of cluster operations.
const (
	// OperationScale brings a cluster to the shards, replicas and nodes of the spec.
	OperationScale OperationKind = "scale-cluster"
	// OperationReshard moves the slots that it names.
	OperationReshard OperationKind = "move-slots"
	// OperationShardFailover switches over shards one at a time, without losing writes.
	OperationShardFailover OperationKind = "shard-failover"
	// OperationRepair repairs a cluster. A repair that can lose data needs an operator's choice.
	OperationRepair OperationKind = "repair-cluster"
)

// The phases of OperationScale.
const (
	// OperationJoining waits for new instances to start and be known to all peers.
	OperationJoining OperationPhase = "joining"
	// OperationMoving migrates slots. OperationReshard also uses it.
	OperationMoving OperationPhase = "moving"
	// OperationRemoving stops and forgets the surplus instances.
	OperationRemoving OperationPhase = "parting"
)

// ClusterOperation holds the cluster-specific fields of an operation.
type ClusterOperation struct {
	// Round counts the finished jobs on live servers, and Failures the consecutive failed ones.
	Round    int `json:"round,omitempty"`
	Failures int `json:"failures,omitempty"`
	// Timeouts counts those of the failures in which a transfer of keys blocked the masters for too long.
	Timeouts int `json:"timeouts,omitempty"`
	// Fault identifies what an automatic repair was started for. Its counters continue those of the last repair of that fault.
	Fault string `json:"fault,omitempty"`
	// Demotes is the UnitStatus.Invocation of the master that a switchover for CodeSpreadMasters replaces.
	Demotes string `json:"demotes,omitempty"`
	// Ended is when the last job finished, by the coordinator's clock.
	Ended time.Time `json:"ended,omitzero"`
	// Moves lists the slots to migrate. KeysPerSecond limits the rate; 0 means no limit.
	Moves         []SlotMove `json:"moves,omitempty"`
	KeysPerSecond int        `json:"keys_per_second,omitempty"`
	// AllowEviction permits moving more keys to a shard than fit its maxmemory, if its policy evicts.
	AllowEviction bool `json:"allow_eviction,omitempty"`
	// ByKeys migrates key by key even if the engine can move whole slots.
	ByKeys   bool         `json:"by_keys,omitempty"`
	Progress SlotProgress `json:"progress,omitzero"`
	// Shards lists the shards to fail over or remove. To is the new master's node ID.
	Shards []int  `json:"shards,omitempty"`
	To     string `json:"to,omitempty"`
	// Choice is the data loss that an operator accepted for a repair.
	Choice RepairChoice `json:"choice,omitzero"`
}

// SlotMove is a migration of slots between two shards.
type SlotMove struct {
	Slots Slots `json:"slots"`
	// From and To are shard numbers.
	From int `json:"from"`
	To   int `json:"to"`
}

// SlotProgress is the progress of a slot migration.
type SlotProgress struct {
	// Slots and Of are the numbers of moved slots and of all slots to move.
	Slots int `json:"slots"`
	Of    int `json:"of"`
	// Keys counts the moved keys. KeysOf is the initial key count of the slots. Bytes counts the moved bytes.
	Keys   int64 `json:"keys"`
	KeysOf int64 `json:"keys_of"`
	Bytes  int64 `json:"bytes"`
	// Took is the elapsed time excluding pauses. Left is the estimated remaining time.
	Took Duration `json:"took"`
	Left Duration `json:"left"`
	// Evicted counts the keys that shards evicted while they received slots.
	Evicted int64 `json:"evicted,omitempty"`
}

// RepairChoice selects repairs that can lose data.
type RepairChoice struct {
	// Promote lists the IDs of replicas that take over without an election.
	Promote []string `json:"promote,omitempty"`
	// GiveUp lists shards with no remaining copy. Their slots are reassigned empty.
	GiveUp []int `json:"give_up,omitempty"`
	// Keep is the shard that wins if two hold the same key.
	Keep int `json:"keep,omitempty"`
	// Forget lists the IDs of instances outside the layout.
	Forget []string `json:"forget,omitempty"`
	// Elect is the ID of a replica that stands for election because promote_after has passed.
	Elect string `json:"elect,omitempty"`
}

// MovesSlots reports whether an operation is migrating the group's slots. Open slots and
// inconsistent reports are then expected.
func (st State) MovesSlots(group string) bool {
	for _, op := range st.Operations {
		if op.Phase == OperationMoving && op.Paused == "" && !op.Halted && len(op.Groups) == 1 && op.Groups[0] == group {
			return true
		}
	}
	return false
}

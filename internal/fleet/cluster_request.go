package fleet

import "time"

// The kinds of request that are about one cluster.
const (
	// RequestScale brings a cluster to the shards, replicas and nodes of the spec.
	RequestScale RequestKind = "scale-cluster"
	// RequestReshard moves the slots that it names.
	RequestReshard RequestKind = "move-slots"
	// RequestShardFailover gives shards other masters, one after the other, and loses no write.
	RequestShardFailover RequestKind = "shard-failover"
	// RequestRepair mends a cluster: by itself what can lose no data, and else what an operator chose.
	RequestRepair RequestKind = "repair-cluster"
)

// The phases of RequestScale.
const (
	// RequestJoining: new instances start, and become known to all.
	RequestJoining RequestPhase = "joining"
	// RequestMoving: slots move. It is RequestReshard's too.
	RequestMoving RequestPhase = "moving"
	// RequestParting: instances that are not needed any more are stopped and forgotten.
	RequestParting RequestPhase = "parting"
)

// ClusterRequest is what an operation on a cluster has beside what all have.
type ClusterRequest struct {
	// Round counts its jobs on live servers that have ended, and Failures those of them that failed in a row.
	Round    int `json:"round,omitempty"`
	Failures int `json:"failures,omitempty"`
	// Timeouts counts those of the failures in which a transfer of keys blocked the masters for too long.
	Timeouts int `json:"timeouts,omitempty"`
	// Fault identifies what an automatic repair was started for. Its counters continue those of the last repair of that fault.
	Fault string `json:"fault,omitempty"`
	// Ended is when the last one did, by the coordinator's clock.
	Ended time.Time `json:"ended,omitzero"`
	// Moves are the slots that are to move. KeysPerSecond throttles that; 0 does not.
	Moves         []SlotMove `json:"moves,omitempty"`
	KeysPerSecond int        `json:"keys_per_second,omitempty"`
	// AllowEviction permits moving more keys to a shard than fit its maxmemory, if its policy evicts.
	AllowEviction bool `json:"allow_eviction,omitempty"`
	// ByKeys: they move key by key, also where the engine can move whole slots.
	ByKeys   bool         `json:"by_keys,omitempty"`
	Progress SlotProgress `json:"progress,omitzero"`
	// Shards are those that fail over, or that are to leave. To is the id of the instance that is to be the master.
	Shards []int  `json:"shards,omitempty"`
	To     string `json:"to,omitempty"`
	// Choice is what an operator accepted to lose by a repair.
	Choice RepairChoice `json:"choice,omitzero"`
}

// SlotMove are slots that go from one shard to another.
type SlotMove struct {
	Slots Slots `json:"slots"`
	From  int   `json:"from"`
	To    int   `json:"to"`
}

// SlotProgress is how far slots have moved.
type SlotProgress struct {
	Slots int `json:"slots"`
	Of    int `json:"of"`
	// Keys have moved, of KeysOf that the slots held when it began; Bytes are what that took.
	Keys   int64 `json:"keys"`
	KeysOf int64 `json:"keys_of"`
	Bytes  int64 `json:"bytes"`
	// Took is the time at work, without pauses; Left how much more it may be.
	Took Duration `json:"took"`
	Left Duration `json:"left"`
	// Evicted counts the keys that shards evicted while they received slots.
	Evicted int64 `json:"evicted,omitempty"`
}

// RepairChoice is a way out that can lose data.
type RepairChoice struct {
	// Promote are the ids of replicas that take over without votes.
	Promote []string `json:"promote,omitempty"`
	// GiveUp are shards of which no copy is left: their slots go to the others, empty.
	GiveUp []int `json:"give_up,omitempty"`
	// Keep is the shard whose keys count where two hold the same.
	Keep int `json:"keep,omitempty"`
	// Forget are the ids of instances that have no seat.
	Forget []string `json:"forget,omitempty"`
}

// MovesSlots: an operation moves slots of the group now, so that some are open and the reports tell of different moments.
func (w World) MovesSlots(group string) bool {
	for _, r := range w.Requests {
		if r.Phase == RequestMoving && r.Paused == "" && !r.Halted && len(r.Groups) == 1 && r.Groups[0] == group {
			return true
		}
	}
	return false
}

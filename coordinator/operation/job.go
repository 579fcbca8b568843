package operation

import (
	"encoding/json"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Task is what a job does.
type Task string

// The tasks; coordinator/keeper has a function for each.
const (
	// TaskMove moves slots of the request's Moves for some seconds, and leaves none open.
	TaskMove Task = "move"
	// TaskProveEmpty shows that the shards which leave have no slot and no key.
	TaskProveEmpty Task = "prove-empty"
	// TaskFailover makes the replica To its shard's master, and loses no write.
	TaskFailover Task = "failover"
	// TaskRepair mends what can lose no data, and what the request's Choice accepts.
	TaskRepair Task = "repair"
	// TaskReconnect has all instances learn each other's announced ports, and waits for the links that this resets.
	TaskReconnect Task = "reconnect"
)

// Job is work on the live servers of a cluster. The coordinator does it beside its loop, one at a time in each cluster.
// A job is short, and goes by what it finds: an operation is paused between two, and one that was cut is done again.
type Job struct {
	// For is the operation, whose Cluster.Round tells this job from the one before.
	For  fleet.Request
	Task Task
	// To is the id of an instance, where the task is about one.
	To string
}

// Done is what came of a job. The step that takes it up counts the request's Round on.
type Done struct {
	Task Task
	// Err is empty where it went well.
	Err string
	// Result is the task's own.
	Result json.RawMessage
}

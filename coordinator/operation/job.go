package operation

import (
	"encoding/json"

	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Task is what a job does.
type Task string

// TaskSwitchover moves the master of a Sentinel group. Package coordinator/switchover performs it.
const TaskSwitchover Task = "switchover"

// TaskCompare compares replicas with their master. It runs alongside a group's other jobs, and Options.Compared has its result.
const TaskCompare Task = "compare"

// Compare returns the step that starts a comparison.
func Compare(r copies.Request) Step { return Step{Job: &Job{Task: TaskCompare, Comparison: r}} }

// The tasks on a cluster; coordinator/clusterjobs has a function for each.
const (
	// TaskMove works on the operation's Moves for a few seconds and leaves no slot open.
	TaskMove Task = "move"
	// TaskProveEmpty verifies that departing shards have no slots or keys.
	TaskProveEmpty Task = "prove-empty"
	// TaskFailover promotes the replica To without losing writes.
	TaskFailover Task = "failover"
	// TaskRepair applies lossless fixes and those that the operation's Choice allows.
	TaskRepair Task = "repair"
	// TaskReconnect propagates the announced ports and waits for links to reconnect.
	TaskReconnect Task = "reconnect"
)

// Job is a short task on a group's servers, and the only way in which operations act on them. Jobs run outside the
// coordinator's loop, one at a time per group. They act on live state, so an interrupted job can be repeated. Operations pause
// between jobs.
type Job struct {
	// For is the operation. In a cluster, its Cluster.Round identifies the job.
	For  fleet.Operation
	Task Task
	// To is the target instance's ID, if any.
	To string
	// Comparison replaces For in a TaskCompare.
	Comparison copies.Request
}

// Done is a job's outcome. In a cluster, the step that consumes it increments the operation's Round.
type Done struct {
	Task Task
	// Running is set until a switchover has ended. Message describes its current activity, and then its success.
	Running bool
	Message string
	// Err is empty on success. Code classifies it.
	Err  string
	Code fleet.Code
	// Result is task-specific.
	Result json.RawMessage
}

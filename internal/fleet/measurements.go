package fleet

import "time"

// Gate is a condition that a rollout checks around the restart of a server.
type Gate string

// The gates of a rollout.
const (
	// GateSave requires that no snapshot or AOF rewrite is running.
	GateSave Gate = "save"
	// GateDisk and GateMemory require enough free space for a restart with a full sync.
	GateDisk   Gate = "disk"
	GateMemory Gate = "memory"
	// GateFsync, GateErrors and GateLatency require that Performance is no worse than before.
	GateFsync   Gate = "fsync"
	GateErrors  Gate = "errors"
	GateLatency Gate = "latency"
	// GateCopies requires that the keys which a known engine bug can change are equal on the replicas, before a master moves.
	GateCopies Gate = "copies"
)

// Gates returns all gates in evaluation order.
func Gates() []Gate {
	return []Gate{GateSave, GateDisk, GateMemory, GateFsync, GateErrors, GateLatency, GateCopies}
}

// Measurements holds a server's measurements while its goal has Measure set. They cover a few seconds and
// are coarse, so that the report rarely changes.
type Measurements struct {
	// Saving is set if a snapshot or AOF rewrite is running or scheduled.
	Saving bool `json:"saving,omitempty"`
	// Used is the server's memory use, FreeMemory the memory still available to it, and FreeDisk
	// the free space in its directory, all in bytes.
	Used       int64 `json:"used"`
	FreeMemory int64 `json:"free_memory"`
	FreeDisk   int64 `json:"free_disk"`
	Performance
	// CommonError is the code of the most frequent error, such as READONLY, if Errors is not 0.
	CommonError string `json:"common_error,omitempty"`
	// Unknown maps each gate that could not be measured to the reason.
	Unknown map[Gate]string `json:"unknown,omitempty"`
}

// Performance is a server's error rate and latency. Times are medians, rounded up to a power of two in
// milliseconds.
type Performance struct {
	// Errors is the share of commands that were answered with an error, in percent.
	Errors int `json:"errors,omitempty"`
	// Latency is the duration of a local PING; 0 up to QuickAnswer.
	Latency Duration `json:"latency,omitempty"`
	// Fsync is the time to sync one block to disk; 0 up to QuickFsync.
	Fsync Duration `json:"fsync,omitempty"`
}

// Up to these times a difference is noise.
const (
	QuickAnswer = 4 * time.Millisecond
	QuickFsync  = 16 * time.Millisecond
)

package fleet

import "time"

// Gate names one thing that a rollout measures around the restart of a server.
type Gate string

// The gates of a rollout.
const (
	// GateSave: no snapshot is written, and no append-only file anew.
	GateSave Gate = "save"
	// GateDisk and GateMemory: there is room for a restart that ends in a full sync.
	GateDisk   Gate = "disk"
	GateMemory Gate = "memory"
	// GateFsync, GateErrors and GateLatency: the figures of Pace are as before.
	GateFsync   Gate = "fsync"
	GateErrors  Gate = "errors"
	GateLatency Gate = "latency"
)

// Gates are all of them, in the order in which they are looked at.
func Gates() []Gate {
	return []Gate{GateSave, GateDisk, GateMemory, GateFsync, GateErrors, GateLatency}
}

// Vitals are what an agent measures of a server while its goal says Measure. The figures are those of a
// few seconds, and coarse, so that the report changes seldom.
type Vitals struct {
	// Saving: a child writes a snapshot or the append-only file, or is about to.
	Saving bool `json:"saving,omitempty"`
	// Used is the server's memory. FreeMemory is what it could still get, FreeDisk what its
	// folder could still take. All are bytes.
	Used       int64 `json:"used"`
	FreeMemory int64 `json:"free_memory"`
	FreeDisk   int64 `json:"free_disk"`
	Pace
	// Unknown says, by gate, why its figure could not be measured.
	Unknown map[Gate]string `json:"unknown,omitempty"`
}

// Pace is how well a server does its work. The times are medians, rounded up to a power of two of
// milliseconds.
type Pace struct {
	// Errors is the share of commands that were answered with an error, in percent.
	Errors int `json:"errors,omitempty"`
	// Latency is how long a PING from its own machine takes; 0 up to QuickAnswer.
	Latency Duration `json:"latency,omitempty"`
	// Fsync is how long its disk takes to keep one block; 0 up to QuickFsync.
	Fsync Duration `json:"fsync,omitempty"`
}

// Up to these times a difference is noise.
const (
	QuickAnswer = 4 * time.Millisecond
	QuickFsync  = 16 * time.Millisecond
)

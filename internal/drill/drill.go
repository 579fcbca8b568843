// Package drill describes the drills and evaluates their results. It performs no I/O; package coordinator/drill does.
//
// This area also records and analyses what clients observe. It may import internal/ha and the layers below it.
package drill

import (
	"time"
)

// Kind is the type of failure that a drill injects.
type Kind string

// The kinds of drills.
const (
	// Failover requests a failover from one sentinel while the master keeps running.
	Failover Kind = "failover"
	// Kill sends SIGKILL to the master.
	Kill Kind = "kill"
	// Isolate partitions the master's node from the other servers and sentinels for a limited time.
	// Clients elsewhere can still reach it.
	Isolate Kind = "isolate"
)

// Kinds returns all kinds of drills.
func Kinds() []Kind { return []Kind{Failover, Kill, Isolate} }

// OnNode reports whether the drill injects its fault on the master's node.
func (k Kind) OnNode() bool { return k == Kill || k == Isolate }

// Limits and default for the length of an isolation, whose end is scheduled in advance.
const (
	MinIsolation     = time.Second
	MaxIsolation     = 5 * time.Minute
	DefaultIsolation = 20 * time.Second
)

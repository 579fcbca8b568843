// Package switchover has the checks and the result, and decides the steps of a switchover, which replaces a live master without losing
// acknowledged writes (hazard S13). It performs no I/O; package coordinator/switchover executes the
// steps.
//
// A switchover pauses the master's writes, waits for every promotable replica to catch up, requests
// a failover from one sentinel (S18), and waits for a majority to name the new master. It demotes
// the old master before unpausing it, so the pending writes are rejected.
package switchover

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// The latest observed state of a server and of a sentinel.
type (
	Server   = fence.ServerView
	Sentinel = fence.SentinelView
)

// Params contains the fixed parameters of a switchover.
type Params struct {
	DownAfter time.Duration
	// Master is the old master. Ask is the sentinel that receives the failover request.
	Master fleet.Member
	Ask    fleet.Member
	// To is the node to promote, or empty for any.
	To string
	// Epoch is the sentinels' highest config epoch at the start.
	Epoch uint64
	// ReplID and Offset are the paused master's position, which covers all acknowledged writes.
	ReplID string
	Offset int64
}

// Facts are the observations that determine the next step.
type Facts struct {
	// Since is the time since writes were first paused.
	Since time.Duration
	// Asked is set if the failover was requested, SinceAsked ago. Refused is why the request had no effect.
	Asked      bool
	SinceAsked time.Duration
	Refused    string
	// Left is the minimum remaining pause. It is 0 or less if the pause has ever expired.
	Left time.Duration
	// Seen.Add sets these fields and Successors. Demoted is set once the old master has confirmed its
	// demotion, and Promoted once a server or sentinel has reported another master. Silent is the
	// time since Params.Ask last responded, at most SinceAsked.
	Demoted, Promoted bool
	Silent            time.Duration
	// Successors lists the replication IDs of servers promoted with all acknowledged writes. If one
	// stops responding, Sentinel promotes a successor from its history.
	Successors []string
	// Late is set if the caller stalled just before sending the request.
	Late bool
	// Stop is set if the switchover was canceled.
	Stop      bool
	Servers   []Server
	Sentinels []Sentinel
}

func (f Facts) server(addr fleet.Addr) Server {
	i := slices.IndexFunc(f.Servers, func(s Server) bool { return s.Addr == addr })
	if i < 0 {
		return Server{Error: "not a server of the group"}
	}
	return f.Servers[i]
}

func (f Facts) sentinel(addr fleet.Addr) Sentinel {
	i := slices.IndexFunc(f.Sentinels, func(s Sentinel) bool { return s.Addr == addr })
	if i < 0 {
		return Sentinel{Error: "not a sentinel of the group"}
	}
	return f.Sentinels[i]
}

// Time limits of a switchover.
const (
	// ShortestDownAfter is the lowest down-after that allows a switchover. Sentinel takes a second
	// to notice a promotion, and considers a master down once it has been paused for down-after.
	ShortestDownAfter = 3 * time.Second
	// maxPause limits how long writes stay paused if the caller dies.
	maxPause = 5 * time.Second
	// HoldAfterAsk limits the pause after the request while no replica has been promoted.
	HoldAfterAsk = 12 * time.Second
	// demoteTimeout limits the pause and the demotion attempts once a replica has been promoted. It
	// allows for a second failover if the new master, or the only sentinel that names it, is lost.
	demoteTimeout = 20 * time.Second
	// requestVisibleAfter is how long a sentinel may take to show a requested failover.
	requestVisibleAfter = 500 * time.Millisecond
	// abortWindow is the time within which an aborted failover cannot have promoted a replica.
	// Sentinel aborts immediately if it has no candidate, and otherwise after failover-timeout (at
	// least 1 s).
	abortWindow = time.Second
)

// Pause returns the length of one write pause: three fifths of down-after, at most 5 s.
func Pause(downAfter time.Duration) time.Duration { return min(downAfter*3/5, maxPause) }

// CatchUp returns how long replicas may take to receive all acknowledged writes. If the caller dies
// after the request, writes are paused for at most 90% of down-after: half a pause before the
// request and a full pause after it.
//
// A live caller extends the pause beyond down-after while the failover runs (see ShouldRenewPause), even
// though other sentinels may then consider the master down. Unpausing would be worse: the chosen
// replica can take over at any time, and writes acknowledged until then would be lost.
func CatchUp(downAfter time.Duration) time.Duration { return Pause(downAfter) / 3 }

// ShouldRenewPause reports whether to renew the pause because half of it has elapsed. It is false before the
// request, so that a failed attempt lasts at most one pause.
func ShouldRenewPause(p Params, f Facts) bool { return f.Asked && f.Left <= Pause(p.DownAfter)/2 }

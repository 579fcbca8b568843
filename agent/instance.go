package agent

import (
	"sync/atomic"

	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/agent/flushes"
	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/internal/fleet"
)

// instanceState is what the agent keeps in memory about one instance. Only the main loop uses it. It outlives the
// instance's removal from the goal: each field is reset by the code that maintains it, and zero means not known.
type instanceState struct {
	failure failure
	flushes flushes.Watch
	// meter measures the server during a rollout.
	meter meter
	// capacity finds what the server is running out of.
	capacity metrics.CapacityMeter
	// replay is set from the beginning of a replay until the start that it precedes.
	replay *replayJob

	// lastRole is the last reported role, and lastMaster the last master that it was seen to replicate.
	lastRole   fleet.Role
	lastMaster fleet.Addr
	// masterTerm is set while the server was last seen as a master.
	masterTerm *masterTerm
	// pause is set for a master that can be replaced, and isolation while the other nodes must confirm it.
	pause     *writePause
	isolation *isolationWatch
	// outvoted tracks the successor of an isolated master.
	outvoted evidence.Outvoted
	// loss is set while the instance takes part in detecting a lost node.
	loss *lossWatch
	// tracker is set while the instance's position is recorded, or that of its group's servers remembered.
	tracker *tracker
	// member is set for a server of a synchronous group. noRecord is set if the server is known to have no in-sync record.
	member   *inSyncMember
	noRecord bool
	// claim is the last failover claim that affected the server.
	claim claimState
	// masterCheck rate-limits checking whether a master without a local sentinel was replaced.
	masterCheck masterCheck
	// watchingStall is set while a stallWatch runs, which clears it from its own goroutine.
	watchingStall atomic.Bool
	// demotionReason is the reason for a demotion by this agent, until the new role is reported.
	demotionReason string

	// heldRestart is the last restart that was reported as above restart_limit.
	heldRestart int
}

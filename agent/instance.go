package agent

import (
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/internal/flushes"
	"github.com/redfleet/redfleet/internal/fleet"
)

// instanceState is what the agent keeps in memory about one instance. Only the main loop uses it. It outlives the
// instance's removal from the goal: each field is reset by the code that maintains it, and zero means not known.
type instanceState struct {
	failure failure
	flushes flushes.Watch
	// meter measures the server during a rollout.
	meter meter

	// lastRole is the last reported role, and lastMaster the last master that it was seen to replicate.
	lastRole   fleet.Role
	lastMaster fleet.Addr
	// masterTerm is set while the server was last seen as a master.
	masterTerm *masterTerm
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

	// problems holds the server's problems that were reported and are unresolved, by name.
	problems map[string]serverProblem
	// blockedReason is the last reported reason why the instance stays down.
	blockedReason string
	// stoppedForRestart is when the agent stopped the instance for a planned restart, until it runs again.
	stoppedForRestart time.Time
	// invocation identifies the last process that was seen running.
	invocation string
	// firstStart is set until the first start of the instance has succeeded or failed.
	firstStart bool
	// crashLooping is set while the instance is reported as crash-looping.
	crashLooping bool
	// heldRestart is the last restart that was reported as above restart_limit.
	heldRestart int
}

// instanceStates holds the state of every instance that the agent has seen. The zero value is ready to use.
type instanceStates map[fleet.InstanceID]*instanceState

// of returns an instance's state, creating it on first use.
func (s *instanceStates) of(id fleet.InstanceID) *instanceState {
	if *s == nil {
		*s = instanceStates{}
	}
	if (*s)[id] == nil {
		(*s)[id] = &instanceState{problems: map[string]serverProblem{}}
	}
	return (*s)[id]
}

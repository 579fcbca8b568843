package fleet

import (
	"maps"
	"slices"
	"time"
)

// Rollout holds the parameters of an OperationRollout.
type Rollout struct {
	// Again restarts every server, even if its directives are unchanged.
	Again bool `json:"again,omitempty"`
	// Soak is how long the canary must stay healthy before the rollout continues.
	Soak Duration `json:"soak"`
	// Deadline limits each wait in a group: for checks to pass, a server to sync, or the master to
	// move.
	Deadline Duration `json:"deadline"`
	// Extend is set if Deadline is the default, which does not expire while a server makes progress.
	Extend bool `json:"extend,omitempty"`
	// MaxUnavailable is the number of groups processed concurrently. MaxFailures is how many may
	// fail before the rollout halts.
	MaxUnavailable int `json:"max_unavailable"`
	MaxFailures    int `json:"max_failures"`
	// SkipGates lists the gates that an operator disabled.
	SkipGates []Gate `json:"skip_gates,omitempty"`
	// MastersTogether, if positive, defers all switchovers until the replicas of all groups are
	// done. They then run in one window of this length, announced Notice in advance.
	MastersTogether Duration `json:"masters_together,omitempty"`
	Notice          Duration `json:"notice,omitempty"`
}

// MaxUnavailable bounds Rollout.MaxUnavailable: the next rollout takes all of these groups over in
// one transaction.
const MaxUnavailable = 25

// Canary is the first server that a rollout restarted.
type Canary struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	// Invocation identifies that start. A different value means that the server has exited since.
	Invocation string `json:"invocation"`
	// WorseSince is when the server began to perform worse than before, or zero.
	WorseSince time.Time `json:"worse,omitzero"`
}

// Rolling is a rollout's progress in one group.
type Rolling struct {
	// Again is a copy of Rollout.Again.
	Again bool `json:"again,omitempty"`
	// Modules is set if the rollout adds or removes modules.
	Modules bool `json:"modules,omitempty"`
	// Given lists the nodes that have received the change, and Awaited those not yet seen healthy
	// since.
	Given   []string `json:"given,omitempty"`
	Awaited []string `json:"awaited,omitempty"`
	// Sentinels lists the nodes whose adopted sentinel has been told to move to redfleet's unit.
	Sentinels []string `json:"sentinels,omitempty"`
	// AtOnce is set if the awaited nodes got the change out of turn, because they need no restart
	// or an earlier rollout left them unhealthy.
	AtOnce bool `json:"at_once,omitempty"`
	// Tried lists the nodes with directives from an unfinished earlier rollout, which may be why a
	// gate fails there.
	Tried []string `json:"tried,omitempty"`
	// Failed lists the checks that failed when the rollout reached the group.
	Failed []string `json:"failed,omitempty"`
	// Before is the baseline of the most recently changed server. Master is the master's baseline
	// from before the first change.
	Before Performance  `json:"before,omitzero"`
	Master *Performance `json:"master,omitempty"`
	// Parked is set while the group is idle with only the current or former master left.
	Parked bool `json:"parked,omitempty"`
	// Move is the last requested switchover.
	Move string `json:"move,omitempty"`
	// Since is when the current wait began, by the coordinator's clock.
	Since time.Time `json:"since"`
}

// Equal reports whether d and other are textually equal.
func (d Directives) Equal(other Directives) bool { return maps.EqualFunc(d, other, slices.Equal) }

// NeedsMeasurements reports whether a rollout needs the Measurements of the group's servers. A paused rollout does
// too: its deadline keeps running, so it cannot wait for new measurements on resume.
func (st State) NeedsMeasurements(rec Group) bool {
	s := rec.Settings
	if s == nil || s.Rolling == nil || s.Rolling.Parked {
		return false
	}
	op, known := st.Operations[s.Request]
	return known && op.Phase != OperationDone && !op.Halted
}

// InRollout reports whether an unfinished rollout includes the group.
func (st State) InRollout(group string) bool {
	return len(OpenOperations(st, group, OperationRollout)) > 0
}

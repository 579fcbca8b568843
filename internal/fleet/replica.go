package fleet

import "time"

// MaxReplicaSilence is how long readers are sent to a replica that has no contact with its group.
const MaxReplicaSilence = 30 * time.Second

// The target of a switchover keeps PreferredPriority for PreferenceTimeout after its agent has seen a new
// InstanceGoal.PreferredRound. While the switchover lasts, the coordinator starts a round every PreferenceRenewal.
const (
	PreferenceTimeout = 40 * time.Second
	PreferenceRenewal = 15 * time.Second
)

package fleet

import (
	"maps"
	"slices"
	"time"
)

// Rollout is how an operation of the kind RequestRollout goes about it.
type Rollout struct {
	// Again: each server is started anew, also one whose directives stay as they are.
	Again bool `json:"again,omitempty"`
	// Soak is how long the canary has to be well before any other server is touched.
	Soak Duration `json:"soak"`
	// Deadline is how long a group may wait for one thing: for its checks to hold, for a server to be
	// in step again, or for its master to move.
	Deadline Duration `json:"deadline"`
	// MaxUnavailable is how many groups are worked on at once, MaxFailures how many of them may
	// fail before all of it halts.
	MaxUnavailable int `json:"max_unavailable"`
	MaxFailures    int `json:"max_failures"`
}

// MostUnavailable bounds Rollout.MaxUnavailable: the next rollout takes all of these groups over in
// one transaction.
const MostUnavailable = 25

// Canary is the first server that a rollout has started anew.
type Canary struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	// Invocation is that start: another one means that it has ended since.
	Invocation string `json:"invocation"`
}

// Rolling is how far a rollout has come in one group.
type Rolling struct {
	// Again is the rollout's.
	Again bool `json:"again,omitempty"`
	// Given are the nodes whose turn has come, Awaited those of them that were not seen well since.
	Given   []string `json:"given,omitempty"`
	Awaited []string `json:"awaited,omitempty"`
	// AtOnce: the awaited ones had no turn. They need no start, or an earlier rollout left them ill.
	AtOnce bool `json:"at_once,omitempty"`
	// Move is the last failover that was asked for.
	Move string `json:"move,omitempty"`
	// Since is when the group began to wait for what comes next, by the coordinator's clock.
	Since time.Time `json:"since"`
}

// EndsAtStart begins the reason of an instance whose starts end before it serves.
const EndsAtStart = "it ends at each start"

// Alike: the same directives in the same words.
func (d Directives) Alike(other Directives) bool { return maps.EqualFunc(d, other, slices.Equal) }

// RolledOut: a rollout that is not done has the group.
func (w World) RolledOut(group string) bool {
	for _, r := range w.Requests {
		if r.Kind == RequestRollout && r.Phase != RequestDone && slices.Contains(r.Groups, group) {
			return true
		}
	}
	return false
}

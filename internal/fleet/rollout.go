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
	// SkipGates are those that an operator passes over.
	SkipGates []Gate `json:"skip_gates,omitempty"`
	// MastersTogether, where it is above 0, has the masters switch only when all replicas of all groups
	// are done: in one window of that length, which is announced Notice before it opens.
	MastersTogether Duration `json:"masters_together,omitempty"`
	Notice          Duration `json:"notice,omitempty"`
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
	// Worse is since when it has not been as before; zero while it is.
	Worse time.Time `json:"worse,omitzero"`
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
	// Tried are the nodes that have the directives of an earlier rollout, which did not end. Those may be
	// what closes a gate there.
	Tried []string `json:"tried,omitempty"`
	// Before is how the server that had the last turn did until then, Master how the master did before
	// the first turn.
	Before Pace  `json:"before,omitzero"`
	Master *Pace `json:"master,omitempty"`
	// Parked: one server is left, which is or was the master, and nothing is done in the group for now.
	Parked bool `json:"parked,omitempty"`
	// Move is the last failover that was asked for.
	Move string `json:"move,omitempty"`
	// Since is when the group began to wait for what comes next, by the coordinator's clock.
	Since time.Time `json:"since"`
}

// EndsAtStart begins the reason of an instance whose starts end before it serves.
const EndsAtStart = "it ends at each start"

// Alike: the same directives in the same words.
func (d Directives) Alike(other Directives) bool { return maps.EqualFunc(d, other, slices.Equal) }

// Measures: a rollout is at work in the group, and goes by the vitals of its servers. One that is paused does too: its
// deadline runs on, so it has no time to wait for new figures when it is resumed.
func (w World) Measures(rec Group) bool {
	s := rec.Settings
	if s == nil || s.Rolling == nil || s.Rolling.Parked {
		return false
	}
	r, known := w.Requests[s.Request]
	return known && r.Phase != RequestDone && !r.Halted
}

// RolledOut: a rollout that is not done has the group.
func (w World) RolledOut(group string) bool {
	for _, r := range w.Requests {
		if r.Kind == RequestRollout && r.Phase != RequestDone && slices.Contains(r.Groups, group) {
			return true
		}
	}
	return false
}

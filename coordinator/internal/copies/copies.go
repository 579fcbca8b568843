// Package copies decides whether replicas may be promoted in a group that has met a known engine bug (hazard E7). They
// may if a recent comparison found the keys that the bug can change equal to those of their master. It performs no I/O.
//
// A result is kept only in the leader's memory, and applies only to the processes that were compared. It cannot cover
// the writes that follow it, but those reach a replica that is running and in sync.
package copies

import (
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

const (
	// MaxAge is how long a comparison proves that copies are equal, unless it took longer than that.
	MaxAge = 30 * time.Second
	// retryDelay is the pause after a comparison that ended with an error.
	retryDelay = 10 * time.Second
	// progressStep limits how often the progress changes the operation's record.
	progressStep = 100_000
)

// Shard is a master and the replicas that may succeed it.
type Shard struct {
	Master   fleet.Member
	Replicas []fleet.Member
}

// Request describes a comparison.
type Request struct {
	Group string
	// Rollout is the ID of the rollout that needs the comparison, if any.
	Rollout string
	Shards  []Shard
	Bugs    []fleet.EngineBug
	// Token identifies the attempt and the compared processes.
	Token string
}

// NewRequest returns the comparison that must precede switchovers in the shards. Requests with different values of
// attempt do not share a result.
func NewRequest(state fleet.State, group, attempt string, shards []Shard) Request {
	r := Request{Group: group, Shards: shards, Bugs: state.EngineBugsOf(group)}
	r.Token = fmt.Sprint(attempt, r.Types())
	for _, s := range shards {
		for _, m := range append([]fleet.Member{s.Master}, s.Replicas...) {
			for _, in := range state.Reports[m.Node].Report.Instances {
				if in.Addr == m.Addr && in.Redis != nil {
					r.Token += fmt.Sprint(" ", in.Addr, " ", in.Unit.Invocation, " ", in.Redis.ReplID)
				}
			}
		}
	}
	return r
}

// Types returns the types of the keys to compare.
func (r Request) Types() (types []string) {
	for _, b := range r.Bugs {
		types = append(types, b.KeyType)
	}
	return types
}

// Result is the progress or the outcome of a comparison. It names no keys, which only admins may see.
type Result struct {
	// Ended is zero while the comparison runs. Keys counts the masters' keys so far.
	Began, Ended time.Time
	Keys         int64
	// Replica is a replica that is not proven equal, or empty. The counts are of its keys.
	Replica               string
	Differing, Uncompared int64
	// Hot and Oversized are parts of Uncompared.
	Hot, Oversized int64
	Err            string
}

// State is the state of the gate.
type State int

// The states of the gate. Only Open allows a promotion.
const (
	Open State = iota
	// Due means that a comparison must start, and Running that one has started.
	Due
	Running
	// Failed means that the comparison ended with an error, and will be repeated.
	Failed
	// Closed means that the copies differ, or cannot be compared.
	Closed
)

// Decide returns the state of the gate at a time, and why it is not open. find returns the latest result of a request.
// override is the command that promotes a replica regardless.
func Decide(r Request, find func(Request) *Result, at time.Time, override string) (_ State, why string) {
	if len(r.Bugs) == 0 {
		return Open, ""
	}
	var commands, bugs, workarounds []string
	for _, b := range r.Bugs {
		commands, bugs = append(commands, b.Commands), append(bugs, b.String())
		workarounds = append(workarounds, b.Workaround)
	}
	keys := health.List(r.Types()) + " keys"
	comparing := "comparing the " + keys + " of the replicas with their master, because clients have run " + health.List(commands)
	last := find(r)
	var found string
	switch {
	case last == nil:
		return Due, comparing
	case last.Ended.IsZero() && last.Keys >= progressStep:
		return Running, fmt.Sprintf("%s (%d keys so far)", comparing, last.Keys/progressStep*progressStep)
	case last.Ended.IsZero():
		return Running, comparing
	case last.Differing > 0:
		found = fmt.Sprintf("differs from its master in %d of its %s", last.Differing, keys)
	case last.Err != "" && at.Sub(last.Ended) < retryDelay:
		return Failed, comparing + "; the last attempt failed: " + last.Err
	case last.Err != "":
		return Due, comparing
	case last.Uncompared > 0:
		found = fmt.Sprintf("is not proven equal to its master: %d of its %s could not be compared (%d too large, %d changing too fast)",
			last.Uncompared, keys, last.Oversized, last.Hot)
	case at.Sub(last.Ended) > max(MaxAge, last.Ended.Sub(last.Began)):
		return Due, comparing
	default:
		return Open, ""
	}
	why = fmt.Sprintf("the replica on %s %s; %s; to promote it anyway, which can lose writes, run %s",
		last.Replica, found, strings.Join(bugs, "; "), override)
	if last.Differing > 0 {
		why += "; to keep the writes, have clients " + health.List(workarounds) + ", then run redfleet compare " + r.Group + " --repair"
	}
	return Closed, why
}

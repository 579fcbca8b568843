// Package copies decides whether replicas may be promoted in a group that has met a known engine bug (hazard E7). They
// may if a recent comparison found the keys that the bug can change equal to those of their master. It performs no I/O.
//
// A switchover that an operator may need urgently halts only if the comparison proves a difference.
//
// A result is kept only in the leader's memory, and applies only to the processes that were compared. It cannot cover
// the writes that follow it, but those reach a replica that is running and in sync.
package copies

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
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
	// Operation is the ID of the operation that waits for the comparison, if any.
	Operation string
	// Urgent is set if only a difference closes the gate, and neither an error nor a key that was not compared.
	Urgent bool
	Shards []Shard
	Bugs   []fleet.EngineBug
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

// BeforeSwitchover returns the urgent comparison that must precede op's switchovers in a group. It covers the masters
// that op.Node and op.Cluster.Shards select, and the replicas that could succeed them. It has no Bugs if none is needed.
func BeforeSwitchover(state fleet.State, op fleet.Operation, group string) Request {
	if op.Skips(fleet.GateCopies) || len(state.EngineBugsOf(group)) == 0 {
		return Request{}
	}
	var shards []Shard
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		for _, g := range state.Goals[node].Instances {
			master := fleet.Member{Node: node, Addr: g.Addr}
			if g.Group != group || !moves(op, node, g) || reportOf(state, master).Role != fleet.RoleMaster {
				continue
			}
			replicas := slices.DeleteFunc(slices.Clone(g.Servers), func(m fleet.Member) bool {
				return reportOf(state, m).Link != "up" || state.Drained(m.Node) || op.To != "" && op.To != m.Node
			})
			if len(replicas) > 0 {
				shards = append(shards, Shard{Master: master, Replicas: replicas})
			}
		}
	}
	if len(shards) == 0 {
		return Request{}
	}
	r := NewRequest(state, group, op.ID, shards)
	r.Operation, r.Urgent = op.ID, true
	return r
}

// moves reports whether op selects a node's instance.
func moves(op fleet.Operation, node string, g fleet.InstanceGoal) bool {
	if g.Cluster != nil && len(op.Cluster.Shards) > 0 {
		if _, shard := g.Cluster.Own(); !slices.Contains(op.Cluster.Shards, shard.Number) {
			return false
		}
	}
	return op.Node == "" || op.Node == node
}

// reportOf returns the report of a server, which is zero unless it is running.
func reportOf(state fleet.State, m fleet.Member) fleet.RedisReport {
	rec := state.Reports[m.Node]
	for _, in := range rec.Report.Instances {
		if rec.Alive && in.Addr == m.Addr && in.Redis != nil {
			return *in.Redis
		}
	}
	return fleet.RedisReport{}
}

// NeedsProof reports whether a key that cannot be compared closes the gate. The use of a family of commands is no
// reason for that: it would stop the rollouts of busy applications that have no damage.
func (r Request) NeedsProof() bool {
	return !r.Urgent && slices.ContainsFunc(r.Bugs, func(b fleet.EngineBug) bool { return !b.Family })
}

// Types returns the types of the keys to compare.
func (r Request) Types() (types []string) {
	for _, b := range r.Bugs {
		types = append(types, b.KeyType)
	}
	slices.Sort(types)
	return slices.Compact(types)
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

// Decide returns the state of the gate at a time, and why it is not open, or what an open gate could not compare.
// find returns the latest result of a request. override is the command that promotes a replica regardless.
func Decide(r Request, find func(Request) *Result, at time.Time, override string) (_ State, why string) {
	if len(r.Bugs) == 0 {
		return Open, ""
	}
	var commands, bugs, workarounds []string
	for _, b := range r.Bugs {
		commands, bugs = append(commands, b.Commands), append(bugs, b.String())
		workarounds = append(workarounds, b.Workaround)
	}
	keys := text.List(r.Types()) + " keys"
	comparing := "comparing the " + keys + " of the replicas with their master, because clients have run " + text.List(commands)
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
	case last.Err != "" && r.Urgent && recent(last, at):
		return Open, "the comparison failed: " + last.Err
	case last.Err != "" && at.Sub(last.Ended) < retryDelay:
		return Failed, comparing + "; the last attempt failed: " + last.Err
	case last.Err != "":
		return Due, comparing
	case last.Uncompared > 0 && r.NeedsProof():
		found = fmt.Sprintf("is not proven equal to its master: %d of its %s could not be compared (%d too large, %d changing too fast)",
			last.Uncompared, keys, last.Oversized, last.Hot)
	case !recent(last, at):
		return Due, comparing
	case last.Uncompared > 0:
		return Open, fmt.Sprintf("%d of the %s on %s could not be compared (%d too large, %d changing too fast)",
			last.Uncompared, keys, last.Replica, last.Oversized, last.Hot)
	default:
		return Open, ""
	}
	why = fmt.Sprintf("the replica on %s %s; %s; to promote it anyway, which can lose writes, run %s",
		last.Replica, found, strings.Join(bugs, "; "), override)
	if last.Differing > 0 {
		why += "; to keep the writes, have clients " + text.List(workarounds) + ", then run redfleet compare " + r.Group + " --repair"
	}
	return Closed, why
}

func recent(last *Result, at time.Time) bool {
	return at.Sub(last.Ended) <= max(MaxAge, last.Ended.Sub(last.Began))
}

// Package shardfailover is the operation that gives shards of a cluster other masters, one after the other, and loses
// no write. The coordinator begins it by itself for masters that ended up together, and for one that systemd stops.
package shardfailover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

const (
	// patience is how long one may wait for its turn.
	patience = time.Minute
	// toldWithin is how long the reports may take to show what is so.
	toldWithin = 5 * time.Second
)

// Kind moves masters.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.RequestShardFailover, Phases: []fleet.RequestPhase{fleet.RequestBegun}, Next: next, Words: words, Own: own,
		Brief: true, KeepsSpec: true, Patience: patience,
	}
}

// New asks for a failover of some shards, each to its best replica. The caller can narrow that: with Node only masters on
// that node move, and all of them where no shard is named; To is the node that they move to, Cluster.To the instance.
// It ends as Refused where a master that was to move did not.
func New(id, by string, now time.Time, group string, shards ...int) fleet.Request {
	r := operation.New(id, by, now, fleet.RequestShardFailover, []string{group})
	r.Cluster.Shards = shards
	return r
}

// Move is the failover of one shard. The request's Result is a list of them, from the first one on.
type Move struct {
	Shard int `json:"shard"`
	// From and To are instances, as in n1:6379; ID is the latter's.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	ID   string `json:"id,omitempty"`
	// Moved: all masters name the new one. Held is how long writes waited at most, where that was seen.
	Moved bool           `json:"moved"`
	Held  fleet.Duration `json:"held,omitempty"`
	// Error says why it was not moved.
	Error string `json:"error,omitempty"`
}

// Moves are those that an operation has come to.
func Moves(r fleet.Request) (moves []Move) {
	_ = json.Unmarshal(r.Result, &moves) // there is none before the first
	return moves
}

func with(r fleet.Request, moves []Move) fleet.Request {
	r.Result, _ = json.Marshal(moves) // texts and numbers alone
	return r
}

func words(r fleet.Request) string {
	group := strings.Join(r.Groups, ", ")
	var numbers []string
	for _, n := range r.Cluster.Shards {
		numbers = append(numbers, strconv.Itoa(n))
	}
	switch {
	case len(numbers) == 0:
		return "the masters of " + group + " move away from " + r.Node
	case r.To != "":
		return fmt.Sprintf("shard %s of %s fails over to %s", health.List(numbers), group, r.To)
	}
	return fmt.Sprintf("shard %s of %s fails over", health.List(numbers), group)
}

func next(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	c := Look(w, strings.Join(r.Groups, ","))
	if len(c.Shards) == 0 {
		return operation.Finish(w, r, true, "it is about no cluster that serves; nothing was changed")
	}
	done, busy := o.Job(r)
	moves := Moves(r)
	var last Move
	if len(moves) > 0 {
		last = moves[len(moves)-1]
	}
	switch {
	case last.ID != "" && !last.Moved:
		return follow(w, r, moves, done, busy)
	case busy:
		return operation.Wait(r, "waits for the end of what is being done in the cluster")
	case last.Moved && !c.shows(last) && w.Now.Sub(r.Since) < toldWithin:
		return operation.Step{}, false // whoever goes on after it goes by the reports
	}
	for _, number := range c.Due(r) {
		if !slices.ContainsFunc(moves, func(m Move) bool { return m.Shard == number }) {
			return begin(c, r, moves, number)
		}
	}
	return finish(w, r, moves)
}

// begin has one shard failed over, or notes why it cannot be. The phase begins anew with each.
func begin(c Cluster, r fleet.Request, moves []Move, number int) (operation.Step, bool) {
	m, lasts := c.Plan(r, number)
	switch {
	case m.Error != "" && r.Phase == fleet.RequestMade:
		return operation.Advance(c.w, r, fleet.RequestBegun, "")
	case m.Error != "" && c.w.Now.Sub(r.Since) < lasts+toldWithin:
		return operation.Wait(r, fmt.Sprintf("shard %d: %s", number, m.Error))
	}
	s, due := operation.Advance(c.w, with(r, append(moves, m)), fleet.RequestBegun, "")
	if m.Error == "" {
		s.Job = &operation.Job{For: s.Requests[0], Task: operation.TaskFailover, To: m.ID}
	}
	return s, due
}

// follow notes what came of the last job. After one that failed no other shard is tried: each vain try holds writes.
func follow(w fleet.World, r fleet.Request, moves []Move, done *operation.Done, busy bool) (operation.Step, bool) {
	m := &moves[len(moves)-1]
	switch {
	case busy:
		return operation.Step{}, false
	case done == nil: // the coordinator that began it is gone
		return operation.Step{Job: &operation.Job{For: r, Task: operation.TaskFailover, To: m.ID}}, true
	}
	r.Cluster.Round++
	if m.Error = done.Err; m.Error != "" {
		return finish(w, with(r, moves), moves)
	}
	m.Moved = true
	_ = json.Unmarshal(done.Result, &m.Held) // there is none where it was the master already
	s, due := operation.Advance(w, with(r, moves), fleet.RequestBegun, "")
	e := operation.Event(w, r.Groups[0], r, m.String(), "asked for by "+r.By+": operation "+r.ID)
	e.Marks = []fleet.Mark{{At: r.Since, Word: fleet.MarkPlanned, Of: m.From, To: m.To, Shard: m.Shard, For: m.Held, Text: "operation " + r.ID + ", by " + r.By}}
	s.Events = []fleet.Event{e}
	return s, due
}

// String says what came of it.
func (m Move) String() string {
	if !m.Moved {
		return fmt.Sprintf("the master of shard %d was not moved: %s", m.Shard, m.Error)
	}
	return fmt.Sprintf("the master of shard %d moved from %s to %s", m.Shard, m.From, m.To)
}

func finish(w fleet.World, r fleet.Request, moves []Move) (operation.Step, bool) {
	var told []string
	for _, m := range moves {
		told = append(told, m.String())
	}
	failed := slices.ContainsFunc(moves, func(m Move) bool { return !m.Moved })
	if failed && r.Cluster.Failures+1 == mostAttempts {
		told = append(told, fmt.Sprintf("the coordinator stops trying after %d attempts: fix the cause, then run redfleet failover %s --shard %d --to %s",
			mostAttempts, r.Groups[0], moves[0].Shard, r.To))
	}
	return operation.Finish(w, r, failed, cmp.Or(strings.Join(told, "; "), "no master had to move"))
}

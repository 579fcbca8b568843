// Package shardfailover switches over the shards of a cluster one at a time, without losing writes.
// The coordinator also starts it automatically, to spread masters across nodes and when systemd
// stops a master.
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
	"github.com/redfleet/redfleet/internal/ha/health"
)

const (
	// queueTimeout is how long the operation may stay queued.
	queueTimeout = time.Minute
	// reportTimeout is how long reports may lag.
	reportTimeout = 5 * time.Second
)

// Kind returns the shard switchover operation.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationShardFailover, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next, Words: describe, Own: startAutomatic,
		Brief: true, KeepsSpec: true, Patience: queueTimeout,
	}
}

// New returns a request to switch each shard over to its best replica. Set Node to move only
// masters on that node (all of them if shards is empty), To to choose the target node, or
// Cluster.To to choose the instance. The request ends as Refused if a master fails to move.
func New(id, by string, now time.Time, group string, shards ...int) fleet.Operation {
	r := operation.New(id, by, now, fleet.OperationShardFailover, []string{group})
	r.Cluster.Shards = shards
	return r
}

// Move is the switchover of one shard. A request's Result lists them in order.
type Move struct {
	Shard int `json:"shard"`
	// From and To are instance names such as `n1:6379`. ID is the cluster node ID of the new master.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	ID   string `json:"id,omitempty"`
	// Moved is set once all masters agree on the new master. Held is the longest write pause, if
	// measured.
	Moved bool           `json:"moved"`
	Held  fleet.Duration `json:"held,omitempty"`
	// Error is why the master did not move.
	Error string `json:"error,omitempty"`
}

// Moves returns the operation's moves so far.
func Moves(r fleet.Operation) (moves []Move) {
	_ = json.Unmarshal(r.Result, &moves) // empty before the first move
	return moves
}

func with(r fleet.Operation, moves []Move) fleet.Operation {
	r.Result, _ = json.Marshal(moves) // cannot fail for this type
	return r
}

func describe(r fleet.Operation) string {
	group := strings.Join(r.Groups, ", ")
	var numbers []string
	for _, n := range r.Cluster.Shards {
		numbers = append(numbers, strconv.Itoa(n))
	}
	switch {
	case len(numbers) == 0:
		return "switchover of the masters of " + group + " from " + r.Node
	case r.To != "":
		return fmt.Sprintf("switchover of shard %s of %s to %s", health.List(numbers), group, r.To)
	}
	return fmt.Sprintf("switchover of shard %s of %s", health.List(numbers), group)
}

func next(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	c := Look(w, strings.Join(r.Groups, ","))
	if len(c.Shards) == 0 {
		return operation.Finish(w, r, true, "the group is not a serving cluster; nothing was changed")
	}
	done, busy := o.Job(r)
	moves := Moves(r)
	var last Move
	if len(moves) > 0 {
		last = moves[len(moves)-1]
	}
	switch {
	case last.ID != "" && !last.Moved:
		return recordResult(w, r, moves, done, busy)
	case busy:
		return operation.Wait(r, "waiting for the current cluster job to finish")
	case last.Moved && !c.shows(last) && w.Now.Sub(r.Since) < reportTimeout:
		return operation.Step{}, false // later steps rely on the reports
	}
	for _, number := range c.Due(r) {
		if !slices.ContainsFunc(moves, func(m Move) bool { return m.Shard == number }) {
			return begin(c, r, moves, number)
		}
	}
	return finish(w, r, moves)
}

// begin starts one shard's switchover or records why it cannot. The phase restarts for each shard.
func begin(c Cluster, r fleet.Operation, moves []Move, number int) (operation.Step, bool) {
	m, lasts := c.Plan(r, number)
	switch {
	case m.Error != "" && r.Phase == fleet.OperationPending:
		return operation.Advance(c.w, r, fleet.OperationRunning, "")
	case m.Error != "" && c.w.Now.Sub(r.Since) < lasts+reportTimeout:
		return operation.Wait(r, fmt.Sprintf("shard %d: %s", number, m.Error))
	}
	s, due := operation.Advance(c.w, with(r, append(moves, m)), fleet.OperationRunning, "")
	if m.Error == "" {
		s.Job = &operation.Job{For: s.Requests[0], Task: operation.TaskFailover, To: m.ID}
	}
	return s, due
}

// recordResult records the last job's result. A failure ends the operation, because even failed attempts
// pause writes.
func recordResult(w fleet.State, r fleet.Operation, moves []Move, done *operation.Done, busy bool) (operation.Step, bool) {
	m := &moves[len(moves)-1]
	switch {
	case busy:
		return operation.Step{}, false
	case done == nil: // a previous leader started the job
		return operation.Step{Job: &operation.Job{For: r, Task: operation.TaskFailover, To: m.ID}}, true
	}
	r.Cluster.Round++
	if m.Error = done.Err; m.Error != "" {
		return finish(w, with(r, moves), moves)
	}
	m.Moved = true
	_ = json.Unmarshal(done.Result, &m.Held) // empty if the target was already master
	s, due := operation.Advance(w, with(r, moves), fleet.OperationRunning, "")
	e := operation.Event(w, r.Groups[0], r, m.String(), "requested by "+r.By+": operation "+r.ID)
	e.Marks = []fleet.TraceEvent{{At: r.Since, Word: fleet.MarkPlanned, Of: m.From, To: m.To, Shard: m.Shard, For: m.Held, Text: "operation " + r.ID + ", by " + r.By}}
	s.Events = []fleet.Event{e}
	return s, due
}

// String describes the result.
func (m Move) String() string {
	if !m.Moved {
		return fmt.Sprintf("the master of shard %d was not moved: %s", m.Shard, m.Error)
	}
	return fmt.Sprintf("the master of shard %d moved from %s to %s", m.Shard, m.From, m.To)
}

func finish(w fleet.State, r fleet.Operation, moves []Move) (operation.Step, bool) {
	var told []string
	for _, m := range moves {
		told = append(told, m.String())
	}
	failed := slices.ContainsFunc(moves, func(m Move) bool { return !m.Moved })
	if failed && r.Cluster.Failures+1 == maxAttempts {
		told = append(told, fmt.Sprintf("the coordinator stops trying after %d attempts: fix the cause, then run redfleet failover %s --shard %d --to %s",
			maxAttempts, r.Groups[0], moves[0].Shard, r.To))
	}
	return operation.Finish(w, r, failed, cmp.Or(strings.Join(told, "; "), "no master had to move"))
}

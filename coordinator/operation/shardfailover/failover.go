// Package shardfailover switches over the shards of a cluster one at a time, without losing writes.
// The coordinator also starts it automatically, to spread masters across zones and nodes, and when
// systemd stops a master.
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
	"github.com/redfleet/redfleet/internal/text"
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
		Name: fleet.OperationShardFailover, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: operation.Gated(next),
		Describe: describe, Own: startAutomatic, Brief: true, KeepsSpec: true, Patience: queueTimeout,
	}
}

// New returns a request to switch each shard over to its best replica. Set Node to move only
// masters on that node (all of them if shards is empty), To to choose the target node, or
// Cluster.To to choose the instance. The request ends as Refused if a master fails to move.
func New(id, by string, now time.Time, group string, shards ...int) fleet.Operation {
	op := operation.New(id, by, now, fleet.OperationShardFailover, []string{group})
	op.Cluster.Shards = shards
	return op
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

// Promotion is the result of the job that switches a shard over. It is empty if the target was already the master.
type Promotion struct {
	// Held is an upper bound on the write pause.
	Held fleet.Duration `json:"held,omitempty"`
	// ReplID is the new master's replication ID. It is empty if a failure of the old master could have caused the promotion.
	ReplID string `json:"replid,omitempty"`
}

// Moves returns the operation's moves so far.
func Moves(op fleet.Operation) (moves []Move) {
	_ = json.Unmarshal(op.Result, &moves) // empty before the first move
	return moves
}

func with(op fleet.Operation, moves []Move) fleet.Operation {
	op.Result, _ = json.Marshal(moves) // cannot fail for this type
	return op
}

func describe(op fleet.Operation) string {
	group := strings.Join(op.Groups, ", ")
	var numbers []string
	for _, n := range op.Cluster.Shards {
		numbers = append(numbers, strconv.Itoa(n))
	}
	switch {
	case len(numbers) == 0:
		return "switchover of the masters of " + group + " from " + op.Node
	case op.To != "":
		return fmt.Sprintf("switchover of shard %s of %s to %s", text.List(numbers), group, op.To)
	}
	return fmt.Sprintf("switchover of shard %s of %s", text.List(numbers), group)
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	c := ClusterOf(state, strings.Join(op.Groups, ","))
	if len(c.Shards) == 0 {
		return operation.Finish(state, op, true, "the group is not a serving cluster; nothing was changed")
	}
	done, busy := o.Job(op)
	moves := Moves(op)
	var last Move
	if len(moves) > 0 {
		last = moves[len(moves)-1]
	}
	switch {
	case last.ID != "" && !last.Moved:
		return recordResult(state, op, moves, done, busy)
	case busy:
		return operation.Wait(op, "waiting for the current cluster job to finish")
	case last.Moved && !c.shows(last) && state.Now.Sub(op.Since) < reportTimeout:
		return operation.Step{}, false // later steps rely on the reports
	}
	for _, number := range c.Due(op) {
		if !slices.ContainsFunc(moves, func(m Move) bool { return m.Shard == number }) {
			return begin(c, op, moves, number)
		}
	}
	return finish(state, op, moves)
}

// begin starts one shard's switchover or records why it cannot. The phase restarts for each shard.
func begin(c Cluster, op fleet.Operation, moves []Move, number int) (operation.Step, bool) {
	m, lasts := c.Plan(op, number)
	switch {
	case m.Error != "" && op.Phase == fleet.OperationPending:
		return operation.Advance(c.state, op, fleet.OperationRunning, "")
	case m.Error != "" && c.state.Now.Sub(op.Since) < lasts+reportTimeout:
		return operation.Wait(op, fmt.Sprintf("shard %d: %s", number, m.Error))
	}
	s, due := operation.Advance(c.state, with(op, append(moves, m)), fleet.OperationRunning, "")
	if m.Error == "" {
		s.Job = &operation.Job{For: s.Operations[0], Task: operation.TaskFailover, To: m.ID}
	}
	return s, due
}

// recordResult records the last job's result. A failure ends the operation, because even failed attempts
// pause writes.
func recordResult(state fleet.State, op fleet.Operation, moves []Move, done *operation.Done, busy bool) (operation.Step, bool) {
	m := &moves[len(moves)-1]
	switch {
	case busy:
		return operation.Step{}, false
	case done == nil: // a previous leader started the job
		return operation.Step{Job: &operation.Job{For: op, Task: operation.TaskFailover, To: m.ID}}, true
	}
	op.Cluster.Round++
	m.Error = done.Err
	if m.Error != "" {
		return finish(state, with(op, moves), moves)
	}
	var p Promotion
	_ = json.Unmarshal(done.Result, &p) // written by this process
	m.Moved, m.Held = true, p.Held
	s, due := operation.Advance(state, with(op, moves), fleet.OperationRunning, "")
	why, who := state.SwitchoverReason(op)
	e := operation.Event(state, op.Groups[0], op, m.String(), why+", by "+who)
	if p.ReplID == "" {
		e.Why = "cause unconfirmed: a switchover was requested (" + e.Why + "), but the cluster may have failed over automatically"
	} else {
		e.Marks = []fleet.TraceEvent{{At: op.Since, Word: fleet.MarkPlanned, Of: m.From, To: m.To, Shard: m.Shard, For: m.Held,
			Text: e.Why, ReplID: p.ReplID}}
	}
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

func finish(state fleet.State, op fleet.Operation, moves []Move) (operation.Step, bool) {
	var messages []string
	for _, m := range moves {
		messages = append(messages, m.String())
	}
	failed := slices.ContainsFunc(moves, func(m Move) bool { return !m.Moved })
	if failed && op.Cluster.Failures+1 == maxAttempts {
		messages = append(messages, fmt.Sprintf("the coordinator stops trying after %d attempts: fix the cause, then run redfleet failover %s --shard %d --to %s",
			maxAttempts, op.Groups[0], moves[0].Shard, op.To))
	}
	return operation.Finish(state, op, failed, cmp.Or(strings.Join(messages, "; "), "no master had to move"))
}

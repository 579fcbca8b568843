package scaling

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

const (
	// retryDelay is the delay before a job is repeated, so that a fault can clear or reports can catch
	// up.
	retryDelay = time.Second
	// reportTimeout is how long to wait for reports of completed moves before querying the servers
	// again.
	reportTimeout = 10 * time.Second
	// maxFailures is how many jobs may fail in a row before the operation halts. That outlasts a failover and a reboot.
	maxFailures = 300
	// progressWindow is how long after the last progress of a load or sync failed jobs are not counted. Slots cannot move
	// until it ends, however long it takes.
	progressWindow = time.Minute
	// maxFailedSwitchovers is lower, because a switchover can pause a shard's writes even if it fails.
	maxFailedSwitchovers = 20
)

// since returns the absolute time since the last job ended. Another coordinator's clock may have
// been ahead (hazard M6).
func (ru run) since() time.Duration { return ru.state.Now.Sub(ru.op.Cluster.Ended).Abs() }

// startJob starts a job, leaving the previous job's error visible.
func (ru run) startJob(task operation.Task, to, message string) (operation.Step, bool) {
	failed := ru.op.Cluster.Failures > 0
	if (failed || task == operation.TaskFailover) && ru.since() < retryDelay {
		return operation.Step{}, false
	}
	var s operation.Step
	if !failed {
		s, _ = ru.wait(message)
	}
	s.Job = &operation.Job{For: ru.op, Task: task, To: to}
	return s, true
}

func (ru run) applyJobResult(done operation.Done) (operation.Step, bool) {
	at := &ru.op.Cluster
	at.Round, at.Ended = at.Round+1, ru.state.Now
	var p fleet.SlotProgress
	if json.Unmarshal(done.Result, &p) == nil && done.Task == operation.TaskMove && p.Of > 0 {
		at.Progress = p
		ru.op.SetWaits(progress(p))
	}
	*at = slotmove.Count(*at, done.Err, done.Code)
	most := maxFailures
	if done.Task == operation.TaskFailover {
		most = maxFailedSwitchovers
	} else if ru.state.AdvancedWithin(progressWindow, ru.rec.Name) {
		at.Failures = min(at.Failures, 1)
	}
	switch why := slotmove.GiveUp(*at, done.Err, done.Code, most); {
	case why != "":
		at.Failures = 0
		if ru.op.Kind == fleet.OperationScale {
			return operation.Halt(ru.op, fmt.Sprintf("%s; then run redfleet operations resume %s, or scale back to the previous size", why, ru.op.ID))
		}
		return operation.Halt(ru.op, fmt.Sprintf("%s; then run redfleet operations resume %s, or start another move, which replaces this one", why, ru.op.ID))
	case done.Err != "":
		why = fmt.Sprintf("%s (attempt %d of %d)", done.Err, at.Failures, most)
		ru.op.SetWaits(assess.WithProgress(ru.state, ru.rec.Name, why))
	case done.Task == operation.TaskProveEmpty:
		return ru.removeMembers(ru.leavers(func(s health.Shard) bool { return s.Leaves }))
	}
	return operation.Step{Operations: []fleet.Operation{ru.op}}, true
}

// move moves the slots and calls then once the reports, on which later steps rely, show the result.
func (ru run) move(then func() (operation.Step, bool)) (operation.Step, bool) {
	p, owners := ru.op.Cluster.Progress, ru.owners()
	arrived := 0
	for _, m := range ru.op.Cluster.Moves {
		arrived += m.Slots.Common(owners[m.To]).Count()
	}
	p.Of = Count(ru.op.Cluster.Moves)
	switch {
	case p.Slots < p.Of:
	case arrived == p.Of && ru.whyUnsettled() == "":
		return then()
	case ru.since() < reportTimeout:
		return ru.wait(progress(p) + "; waiting for all masters to confirm")
	}
	if s, due, first := ru.beforeMove(); first {
		return s, due
	}
	return ru.startJob(operation.TaskMove, "", progress(p))
}

func progress(p fleet.SlotProgress) string {
	text := fmt.Sprintf("%d of %d slots", p.Slots, p.Of)
	if p.Took > 0 {
		text += fmt.Sprintf(", %d of %d keys, %.1f MiB", p.Keys, max(p.Keys, p.KeysOf), float64(p.Bytes)/(1<<20))
	}
	if p.Left > 0 {
		text += ", about " + seconds(p.Left) + " left"
	}
	return text
}

func seconds(d fleet.Duration) string { return max(time.Second, d.Std().Round(time.Second)).String() }

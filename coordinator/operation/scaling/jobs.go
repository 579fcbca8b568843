package scaling

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

const (
	// moment is the delay before a job is repeated, so that a fault can clear or reports can catch
	// up.
	moment = time.Second
	// reportsWithin is how long to wait for reports of completed moves before querying the servers
	// again.
	reportsWithin = 10 * time.Second
	// mostFailures is how many jobs may fail in a row before the operation halts. That outlasts a failover and a reboot.
	mostFailures = 300
	// mostFailedSwitchovers is lower, because a switchover can pause a shard's writes even if it fails.
	mostFailedSwitchovers = 20
)

// since returns the absolute time since the last job ended. Another coordinator's clock may have
// been ahead (hazard M6).
func (c run) since() time.Duration { return c.w.Now.Sub(c.r.Cluster.Ended).Abs() }

// job starts a job, leaving the previous job's error visible.
func (c run) job(task operation.Task, to, says string) (operation.Step, bool) {
	failed := c.r.Cluster.Failures > 0
	if (failed || task == operation.TaskFailover) && c.since() < moment {
		return operation.Step{}, false
	}
	var s operation.Step
	if !failed {
		s, _ = c.wait(says)
	}
	s.Job = &operation.Job{For: c.r, Task: task, To: to}
	return s, true
}

func (c run) takeUp(done operation.Done) (operation.Step, bool) {
	at := &c.r.Cluster
	at.Round, at.Ended = at.Round+1, c.w.Now
	var p fleet.SlotProgress
	if json.Unmarshal(done.Result, &p) == nil && done.Task == operation.TaskMove && p.Of > 0 {
		at.Progress = p
		c.r.SetWaits(progress(p))
	}
	*at = slotmove.Count(*at, done.Err, done.Code)
	most := mostFailures
	if done.Task == operation.TaskFailover {
		most = mostFailedSwitchovers
	}
	switch why := slotmove.GiveUp(*at, done.Err, done.Code, most); {
	case why != "":
		at.Failures = 0
		if c.r.Kind == fleet.RequestScale {
			return operation.Halt(c.r, fmt.Sprintf("%s; then run redfleet operations resume %s, or scale back to the previous size", why, c.r.ID))
		}
		return operation.Halt(c.r, fmt.Sprintf("%s; then run redfleet operations resume %s, or start another move, which replaces this one", why, c.r.ID))
	case done.Err != "":
		c.r.SetWaits(fmt.Sprintf("%s (attempt %d of %d)", done.Err, at.Failures, most))
	case done.Task == operation.TaskProveEmpty:
		return c.unseat(c.leavers(func(s health.Shard) bool { return s.Leaves }))
	}
	return operation.Step{Requests: []fleet.Request{c.r}}, true
}

// move moves the slots and calls then once the reports, on which later steps rely, show the result.
func (c run) move(then func() (operation.Step, bool)) (operation.Step, bool) {
	p, owners := c.r.Cluster.Progress, c.owners()
	arrived := 0
	for _, m := range c.r.Cluster.Moves {
		arrived += m.Slots.Common(owners[m.To]).Count()
	}
	p.Of = Count(c.r.Cluster.Moves)
	switch {
	case p.Slots < p.Of:
	case arrived == p.Of && c.unsettled() == "":
		return then()
	case c.since() < reportsWithin:
		return c.wait(progress(p) + "; waiting for all masters to confirm")
	}
	if s, due, first := c.beforeMove(); first {
		return s, due
	}
	return c.job(operation.TaskMove, "", progress(p))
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

package agent

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// failedWrite matches the log line about a command from the master that failed. It captures the process ID, and the
// unknown command or the error code, but no argument.
var failedWrite = regexp.MustCompile(`(?m)^(\d+):S .* # == CRITICAL == This replica is sending an error to its \w+: ` +
	`'-?(unknown command '[\w.|-]+'|[A-Z]{3,}\b)?`)

// reportFailedWrite records an event if the server of a synchronous group has exited because it could not run a write.
// It compares process IDs, because systemd can restart the server between two polls.
func (a *agent) reportFailedWrite(ctx context.Context, g fleet.InstanceGoal, s observe.Seen) {
	in, unit := a.instances.of(g.ID), s.Facts.Unit
	if g.Kind != fleet.KindRedis || g.Synchronous == 0 || unit.State == "" || unit.PID == in.lastPID {
		return
	}
	exited := in.lastPID
	if in.lastPID = unit.PID; exited == 0 {
		return
	}
	if cause := failedWriteCause(a.platform.LogTail(ctx, g.ID, a.applier.LogFile(g)), exited); cause != "" {
		a.pub.RecordEvent(fleet.Event{Group: g.Group,
			What: fmt.Sprintf("%s on %s exited because it could not run a write from its master (%s)", g.ID, a.cfg.Node, cause),
			Why: "it must not confirm a write that it lacks, so it restarts and syncs in full; " +
				"if this repeats, give it the engine and modules of its master"})
	}
}

// failedWriteCause returns why a process could not run a write from its master, or "" if its log shows no such write.
func failedWriteCause(log []byte, pid int) (cause string) {
	for _, m := range failedWrite.FindAllStringSubmatch(string(log), -1) {
		if m[1] == strconv.Itoa(pid) {
			cause = cmp.Or(m[2], "see its log")
		}
	}
	return cause
}

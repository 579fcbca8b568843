package logs

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// loopAttempts is how many full syncs at the end of a replica's log confirm a loop.
const loopAttempts = 3

// A replica logs syncStarted at the default log level, and syncFailed at every level. Valkey and Redis 8 word them differently.
var (
	syncStarted = regexp.MustCompile(`\* (Full resync from (master|primary)|PSYNC is not possible)`)
	syncFailed  = regexp.MustCompile(`# (Failed trying to (load|rename)|I/O error trying to sync|Write error or short write|Opening the temp file|Timeout receiving bulk data)`)
)

// CheckSyncLoop checks in a replica's own log whether its master's many full syncs are this replica's.
func (r *Reader) CheckSyncLoop(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	if s.LinkStable {
		r.UpdateMemory(ctx, g, s, func(m *converge.Memory) { m.SyncLoop = converge.SyncLoop{} })
	}
	if s.ManySyncs && s.Facts.Redis != nil {
		s.Facts.Redis.SyncLoop = syncLoopReason(r.logTail(ctx, g), s.Facts.Unit.PID, r.Secrets.Of(g).Shown.Reveal())
		if facts := s.Facts.Redis; facts.SyncLoop != "" && s.Overflow != "" {
			facts.SyncLoop = s.Overflow + "; " + facts.SyncLoop
		}
	}
}

// syncLoopReason returns the last warnings of the process if its log shows repeated full syncs, and else an empty string.
func syncLoopReason(log []byte, pid int, password string) string {
	prefix := []byte(strconv.Itoa(pid) + ":")
	own := bytes.Join(slices.DeleteFunc(slices.Collect(bytes.Lines(log)), func(line []byte) bool { return !bytes.HasPrefix(line, prefix) }), nil)
	if max(len(syncStarted.FindAll(own, -1)), len(syncFailed.FindAll(own, -1))) < loopAttempts {
		return ""
	}
	found := warnings(own, password)
	if len(found) == 0 {
		return "its log shows no error; check the master's log and client-output-buffer-limit"
	}
	found = found[max(0, len(found)-maxWarnings):]
	slices.Sort(found) // so that the text does not depend on when the log was read
	return "its log shows: " + strings.Join(slices.Compact(found), "; ")
}

package logs

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// corruptFile matches the messages with which an engine refuses damaged data files, and engineStarts its first line.
var (
	corruptFile = regexp.MustCompile(`Bad file format reading the append only file|Unexpected end of file reading the append only file|` +
		`truncated file is not the last file|FATAL AOF MANIFEST FILE ERROR|Wrong RDB checksum|Wrong signature trying to load|` +
		`Internal error in RDB reading`)
	engineStarts = regexp.MustCompile(`oO0OoO0OoO0Oo \w+ is starting`)
)

// CheckCorruption records that a server has exited because its data files are damaged, which only loading them reveals.
func (r *Reader) CheckCorruption(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	in, m, unit := r.instances.Of(g.ID), s.Facts.Memory, s.Facts.Unit
	failedToStart := g.Kind == fleet.KindRedis && m.Tries.N > 0 && unit.State != fleet.UnitActive && unit.Exit == "exit status 1"
	if !failedToStart || m.Corrupt || len(g.Servers) == 1 || r.Now().Sub(in.logReadAt) < time.Second {
		return
	}
	in.logReadAt = r.Now()
	if cause := corruptionIn(string(r.logTail(ctx, g))); cause != "" {
		r.UpdateMemory(ctx, g, s, func(now *converge.Memory) { now.Corrupt = true })
		r.Report(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s cannot load its data files (%s)", g.ID, r.Node, cause),
			Why: "once it can start as a replica of a master with data, they are renamed to *.removed-N and it syncs in full"})
	}
}

// corruptionIn returns the damage that the last start in a log has reported, or "". The engine reports intact data that it
// has no module for in the same way.
func corruptionIn(log string) string {
	starts := engineStarts.Split(log, -1)
	last := starts[len(starts)-1]
	if strings.Contains(last, "no matching module") {
		return ""
	}
	return corruptFile.FindString(last)
}

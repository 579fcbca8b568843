package synchronous

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

const (
	// crashPrefix begins the note with the run ID of a master that has crashed or is hung. noCrash withdraws that note.
	crashPrefix, noCrash = "redfleet-crashed/", "none"
	// inspectInterval is how often the process of a silent master is sampled.
	inspectInterval = 250 * time.Millisecond
)

// watchProcess decides whether a silent local master is dead: exiting, or hung for down_after. Both look busy to the other
// agents, because its kernel still acknowledges their connections. An exit closes them only after all memory is freed.
func (g *group) watchProcess(ctx context.Context, m *Member) {
	var hang hangWatch
	for ctxtime.Sleep(ctx, inspectInterval) == nil {
		in := m.input.Load()
		runID := g.silentMaster(m, in)
		var sample kernel.Activity
		if runID != "" {
			sample = m.Inspect(in.PID)
		}
		limit := in.Goal.Monitor.DownAfter
		cause := hang.add(sample, time.Now(), limit.Std())
		if cause == "" && sample.State != kernel.Exiting {
			g.dead.Store(nil)
			continue
		}
		if g.dead.Swap(&runID) != nil {
			continue
		}
		if g.wakeAnnouncers(); cause != "" {
			e := fleet.Event{Group: in.Goal.Group, What: "the master on " + m.Node + " is hung",
				Why: fmt.Sprintf("%s, and has made no progress for %s (down_after)", cause, limit)}
			m.Log.Warn(e.What + ": " + e.Why)
			m.Report(e)
		}
	}
}

// silentMaster returns the run ID of the local server if it is a master whose reply is overdue, or "".
func (g *group) silentMaster(m *Member, in *Input) string {
	switch last := g.last.Load(); {
	case in.PID == 0:
	case isSilentMaster(last):
		return last.RunID
	case last == nil: // it has been silent since the agent started
		if stored := Stored(m.Dir); stored.Master == m.Node {
			return stored.MasterRunID
		}
	}
	return ""
}

// isSilentMaster reports whether a server's last reply, which may be nil, was that of a master and is overdue.
func isSilentMaster(last *insync.Server) bool {
	return last != nil && last.Master && time.Since(last.AskedAt) > 2*maxInterval
}

// reportDeath keeps a note on a sentinel while the local master is dead. noted is whether the sentinel may have one.
func (g *group) reportDeath(ctx context.Context, sentinel *redis.SentinelClient, noted bool) (stillNoted bool) {
	if runID := g.dead.Load(); runID != nil {
		_, _ = sentinel.ExchangeNotes(ctx, crashPrefix, *runID, false) // the next check repeats it
		return true
	}
	if !noted {
		return false
	}
	// The master has resumed. With the note, it would be replaced at its next slow command.
	_, err := sentinel.ExchangeNotes(ctx, crashPrefix, noCrash, false)
	return err != nil
}

// learnOfDeath reads a sentinel's notes while another node's master is silent.
func (g *group) learnOfDeath(ctx context.Context, sentinel *redis.SentinelClient) {
	for _, p := range g.peers {
		if last := p.last.Load(); isSilentMaster(last) && p.client.Reachable() {
			if dead, _ := sentinel.ExchangeNotes(ctx, crashPrefix, "", true); slices.Contains(dead, last.RunID) {
				p.final.Store(last)
			}
		}
	}
}

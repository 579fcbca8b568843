package observe

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	// loopSyncs is how many full syncs a master may start while a replica has no stable link.
	loopSyncs = 5
	// stableAfter is how long a link must stay up to count as stable. A replica that overflows its master's output
	// buffer has a link for a moment after each sync.
	stableAfter = time.Minute
	// countEvery is how often the master is queried. An unreachable master delays the agent's loop, so it is first
	// queried after failoverGrace unless a sync is running, and at that interval while it does not answer.
	countEvery    = 2 * time.Second
	failoverGrace = 10 * time.Second
)

// syncWatch counts the full syncs that a replica's master starts while the replica has no stable link.
type syncWatch struct {
	master           fleet.Addr
	upSince, nextAsk time.Time
	// run is the master's process, and from its count of full syncs when it was first queried.
	run  string
	from int64
	// offset is the master's at that time, and perSync how much it has advanced for each sync since.
	offset, perSync int64
}

// observe reports whether the link is stable and, when it has just queried the master, whether that has started
// loopSyncs full syncs or more. The master does not count them by replica, so they can be another replica's.
func (w *syncWatch) observe(now time.Time, i *redis.Info, askMaster func() (redis.Info, error)) (stable, suspect bool) {
	if w.master != i.Master {
		*w = syncWatch{master: i.Master}
	}
	if i.Role == fleet.RoleMaster {
		return true, false
	}
	if i.LinkUp {
		if w.upSince.IsZero() {
			w.upSince = now
		}
		if stable = now.Sub(w.upSince) >= stableAfter; stable {
			w.run, w.nextAsk = "", time.Time{}
		}
		return stable, false
	}
	w.upSince = time.Time{}
	if w.nextAsk.IsZero() {
		w.nextAsk = now.Add(failoverGrace)
	}
	if now.Before(w.nextAsk) && (w.run != "" || !i.SyncInProgress) {
		return false, false
	}
	master, err := askMaster()
	if err != nil || master.Role != fleet.RoleMaster {
		w.run, w.nextAsk = noRun, now.Add(failoverGrace)
		return false, false
	}
	if w.run != master.RunID || master.FullSyncs < w.from {
		w.run, w.from, w.offset = master.RunID, master.FullSyncs, master.Offset
	}
	w.perSync = (master.Offset - w.offset) / max(1, master.FullSyncs-w.from)
	w.nextAsk = now.Add(countEvery)
	return false, master.FullSyncs-w.from >= loopSyncs
}

// noRun stands for a master that did not answer.
const noRun = "-"

// watchSyncs fills in LinkStable and ManySyncs for a server of a serving group. A master at the other site is not watched.
func (o *Observer) watchSyncs(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen) {
	i := s.Info
	local := i.Role == fleet.RoleMaster || slices.ContainsFunc(g.Servers, func(m fleet.Member) bool { return m.Addr == i.Master })
	if g.Seed != nil || s.Unmoved || !local {
		return
	}
	var master redis.Info
	var config map[string]string
	s.LinkStable, s.ManySyncs = state.syncs.observe(o.Now(), i, func() (_ redis.Info, err error) {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		c := state.via.Server(i.Master, state.password.Reveal())
		defer c.Close()
		if master, err = c.Observe(ctx); err == nil && master.FullSyncs >= loopSyncs {
			config, err = c.ConfigGet(ctx, bufferLimit)
		}
		return master, err
	})
	others := slices.DeleteFunc(master.Replicas, func(r redis.Replica) bool { return r.Addr == g.Addr || r.State != redis.Online })
	s.ManySyncs = s.ManySyncs && len(others) >= converge.ReplicasNeeded(&g) // otherwise writes wait for this replica
	s.Overflow = explainOverflow(config[bufferLimit], state.syncs.perSync)
}

const bufferLimit = "client-output-buffer-limit"

// replicaLimits captures the hard and the soft limit for replicas in the value of bufferLimit.
var replicaLimits = regexp.MustCompile(`(?:slave|replica) (\d+) (\d+)`)

// explainOverflow names the master's output buffer if the writes during each sync are about enough to fill it. Only the
// master's log says so for certain.
func explainOverflow(limits string, perSync int64) string {
	match := replicaLimits.FindStringSubmatch(limits)
	for i := 1; i < len(match); i++ {
		if limit, _ := strconv.ParseInt(match[i], 10, 64); limit > 0 && perSync >= limit/4*3 {
			return fmt.Sprintf("the writes during each sync overflow the master's output buffer for replicas: raise %s above %s",
				bufferLimit, text.Bytes(limit))
		}
	}
	return ""
}

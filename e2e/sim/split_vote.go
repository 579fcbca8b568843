package sim

import (
	"context"
	"net"
	"strings"
	"time"
)

// splitVoteWait is how long the operator waits, enough for another Sentinel election.
const splitVoteWait = 60 * time.Second

// failOverViaEligibleSentinel sends SENTINEL FAILOVER to the sentinel that status names, once per run, if only some
// sentinels can promote a replica (hazard S23). All checks still apply.
func (w *World) failOverViaEligibleSentinel(ctx context.Context) {
	if w.askedEligibleSentinel || w.now() < w.schedule.end()+splitVoteWait {
		return
	}
	says := w.verifyProblem()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, n := range w.members() {
		if !withoutMaster.MatchString(says) || !strings.Contains(says, "send SENTINEL FAILOVER to the sentinel on "+n.name) {
			continue
		}
		w.askedEligibleSentinel = true
		replies, err := w.clients.sendCommands(ctx, net.JoinHostPort(n.host, "26379"), "SENTINEL FAILOVER main")
		w.trace("operator", "asks the sentinel on %s for a failover (S23): %v %v", n.name, replies, err)
		w.cover.rule("a failover by lot, asked for by hand (S23)")
		return
	}
}

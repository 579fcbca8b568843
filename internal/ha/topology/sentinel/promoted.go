package sentinel

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// chosen blocks a replica that exited after being selected for promotion, unless its copy may lead. Sentinel would promote
// it as soon as it responded, regardless of its priority, until that failover is abandoned (switchover.Stalled).
func chosen(c fence.Case) (fence.Decision, bool) {
	i := slices.IndexFunc(c.Sentinels, func(v fence.SentinelView) bool { return v.Chose })
	if _, behind := fence.AwaitNewest(c, false); i < 0 || !behind {
		return fence.Decision{}, false
	}
	return fence.Hold("chosen", fmt.Sprintf("the sentinel on %s is about to promote it, but another copy may be newer than its files: "+
		"waiting for that promotion to be abandoned", c.Sentinels[i].Node)), true
}

// mayChooseInSwitchover reports whether a sentinel is replacing a running master, and could promote this replica by the priority
// and offset that it had before it exited. Nothing would show that the restarted server has all writes, so the old master would
// not be demoted until Sentinel does so.
func mayChooseInSwitchover(c fence.Case, v fence.SentinelView) bool {
	masterRuns := slices.ContainsFunc(c.Servers, func(s fence.ServerView) bool { return s.Answered && s.Addr == v.Names })
	choosing := (v.FailoverState == "wait_start" || v.FailoverState == "select_slave") && v.Knows[c.Self.Addr].Priority > 0
	return masterRuns && (choosing || v.FailoverState == "send_slaveof_noone" && v.Chose)
}

// untilRestarted adds advice to d for a possible deadlock: a sentinel waits for the server that it
// promoted (SentinelView.Awaits), while that server waits for a replica with data to be promoted.
// The other sentinels resolve this only if they form a majority and know a replica. Restarting the
// waiting sentinel frees its vote, but redfleet never does so automatically (promise fail-static).
func untilRestarted(c fence.Case, d fence.Decision) fence.Decision {
	data := slices.ContainsFunc(c.Servers, func(s fence.ServerView) bool {
		return s.Answered && s.Role == fleet.RoleReplica && (s.Keys > 0 || s.Loading)
	})
	i := slices.IndexFunc(c.Sentinels, func(v fence.SentinelView) bool { return v.Answered && v.Awaits })
	if !data || i < 0 {
		return d
	}
	d.Reason += fmt.Sprintf("; the sentinel on %s promoted this server and is waiting for it: if no other sentinel promotes a replica "+
		"within failover_timeout, restart the sentinel on %[1]s",
		c.Sentinels[i].Node)
	return d
}

// outvoted reports whether v lacks a majority because its peers are waiting for this server. A
// waiting sentinel does not yet know this server as master, so it ignores vote requests for that
// address (sentinel.c, sentinelCommand, IS-MASTER-DOWN-BY-ADDR). No leader is then elected until
// this server responds, for example when the third sentinel has lost its disk.
func outvoted(views []fence.SentinelView, v fence.SentinelView, need int) bool {
	votes, waits := v.Usable, false
	for _, other := range views {
		if !other.Answered || other.Node == v.Node {
			continue
		}
		reached := slices.Contains(v.Reaches, other.Node)
		if other.Awaits && reached {
			votes, waits = votes-1, true
		}
		if !other.Awaits && !reached {
			votes++ // v may reach this peer soon
		}
	}
	return waits && votes < need
}

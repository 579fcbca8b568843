package sentinel

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/text"
)

// youngMargin is subtracted from down-after when relying on a sentinel's short uptime. It covers
// the time between the sentinel's reply and the server's first PONG.
const youngMargin = 2 * time.Second

// settleMargin is added to down-after when a replica responds but is not yet promotable. Sentinels
// refresh their view within two seconds.
const settleMargin = 3 * time.Second

// listedMargin is added to down-after to limit how long a former master waits for the last sentinel to switch.
const listedMargin = 5 * time.Second

// answerTimeout is how long a master waits for the positions of nodes whose sentinels respond. Their agents, or the fences of
// their replicas, normally follow within a second.
const answerTimeout = 8 * time.Second

// Return decides whether an instance that has run on this node may start again.
func (Topology) Return(c fence.Case) fence.Decision { return gaveUp(c, decide(c)) }

func decide(c fence.Case) fence.Decision {
	if d, held := fence.Unmounted(c); held {
		return d
	}
	named, votes, answered := fleet.MostNamed(c.Sentinels, fence.SentinelView.Vote)
	need := fleet.Majority(len(c.Sentinels))
	if d, lacks := chosen(c); lacks && (votes < need || named != c.Self.Addr) {
		return d
	}
	switch {
	case votes < need && c.Seed != nil:
		return decideForming(c, answered)
	case votes < need && c.Self.Follows != (fleet.Addr{}):
		// Starting as a replica is safe: Sentinel points it at the right master.
		return fence.Follow(c, "as-it-was", c.Self.Follows, fmt.Sprintf(
			"it was a replica of %s; %d of %d sentinels responded", c.Self.Follows, answered, len(c.Sentinels)))
	case votes < need:
		return noMajority(c, fmt.Sprintf(
			"it was the master, but only %d of %d sentinels agree on a master (%d responded, %d must agree): bring the sentinels back",
			votes, len(c.Sentinels), answered, need))
	case named != c.Self.Addr:
		return decideFollow(c, named)
	default:
		return decideNamed(c, need)
	}
}

// decideForming decides a restart during bootstrap, when the sentinels may not be running yet. The
// role on disk applies unless a running sentinel names another master.
func decideForming(c fence.Case, answered int) fence.Decision {
	for _, v := range c.Sentinels {
		if v.Answered && v.Names != (fleet.Addr{}) && v.Names != c.Seed.Master {
			return fence.Hold("forming-disagree", fmt.Sprintf(
				"the group is forming with %s as its master, but the sentinel on %s names %s", c.Seed.Master, v.Node, v.Names))
		}
	}
	if d, held := holdIfReplaced(c); held && c.Self.NoRole {
		return d
	}
	reason := fmt.Sprintf("the group is forming with %s as its master; %s responded",
		c.Seed.Master, text.Count(answered, "sentinel"))
	elected := c.Seed.Master == c.Self.Addr
	switch {
	case elected && c.Self.Follows != (fleet.Addr{}):
		// A failover happened during bootstrap. Starting as a replica is safe.
		return fence.Follow(c, "as-it-was", c.Self.Follows, fmt.Sprintf("it became a replica of %s while the group was forming", c.Self.Follows))
	case !elected && c.Self.Follows == (fleet.Addr{}) && !c.Self.NoRole:
		return fence.Hold("forming-disagree", fmt.Sprintf(
			"the group is forming with %s as its master, but this node has since been promoted: waiting for a majority of the sentinels", c.Seed.Master))
	case !elected && c.Seed.Fresh:
		if d, late := fence.CameLate(c, c.Seed.Master); late && c.Self.Placed { // otherwise its only data is the probe
			return d
		}
		return fence.Start("forming", c.Seed.Master, reason)
	case !elected:
		return fence.Follow(c, "forming", c.Seed.Master, reason)
	}
	if d, lost := fence.LostData(c); lost {
		return d
	}
	if c.Self.Ran || unseen(c) {
		// The group may have started serving under another master while this agent was down.
		return noMajority(c, fmt.Sprintf(
			"it was the master while the group was forming, and %d of %d sentinels responded: waiting for a majority to confirm the master", answered, len(c.Sentinels)))
	}
	return fence.Start("forming", fleet.Addr{}, reason)
}

// unseen reports whether the instance ran without its agent recording the start. The evidence is
// local data in a group elected as empty, or a replica with data that was linked to this node.
// After a power loss, that replica may have more data than this disk.
func unseen(c fence.Case) bool {
	return c.Seed.Fresh && c.Self.HasData || slices.ContainsFunc(c.Servers, func(v fence.ServerView) bool {
		return v.Answered && v.Role == fleet.RoleReplica && v.Master == c.Self.Addr && v.LinkDownFor >= 0 && v.Keys > 0 && !v.OnlyProbe
	})
}

// decideFollow handles a majority that names another master.
func decideFollow(c fence.Case, named fleet.Addr) fence.Decision {
	if v, ok := newer(c.Sentinels, named); ok && v.Names == c.Self.Addr {
		return fence.Hold("newer-epoch", fmt.Sprintf(
			"most sentinels name %s as master, but the sentinel on %s names this node with the newer epoch %d: waiting for them to agree", named, v.Node, v.Epoch))
	}
	for _, v := range c.Sentinels {
		// A leader lists the old master until its failover ends. Clients that it sent to a replica would stay there.
		lists := v.Names == c.Self.Addr || fence.FailsOver(v) && !slices.Contains(v.Replicas, c.Self.Addr)
		if v.Answered && lists && c.Self.Ran && c.Self.Follows == (fleet.Addr{}) && c.DownFor < c.DownAfter+listedMargin {
			return fence.Hold("failover-under-way", fmt.Sprintf(
				"%s is the new master, but the sentinel on %s still sends clients to this node: waiting for it to switch", named, v.Node))
		}
		if mayChooseInSwitchover(c, v) && c.DownFor < c.DownAfter+listedMargin {
			return fence.Hold("failover-under-way", fmt.Sprintf(
				"the sentinel on %s is switching the master over, and has not noticed this server's exit: waiting for that to end", v.Node))
		}
	}
	return fence.Follow(c, "follow", named, fmt.Sprintf("a majority of the sentinels names %s as master", named))
}

// decideNamed handles a majority that still names this stopped instance as master.
func decideNamed(c fence.Case, need int) fence.Decision {
	if v, ok := switching(c.Sentinels); ok {
		return fence.Hold("failover-under-way", fmt.Sprintf("the sentinel on %s is performing a failover", v.Node))
	}
	if v, ok := newer(c.Sentinels, c.Self.Addr); ok {
		return fence.Hold("newer-epoch", fmt.Sprintf(
			"most sentinels name this node as master, but the sentinel on %s names %s with the newer epoch %d: waiting for them to agree", v.Node, v.Names, v.Epoch))
	}
	downAfter, _ := longestTimeouts(c)
	unsure := watchedFor(c, need) < downAfter+settleMargin
	quick, canRestart := quickRestart(c, need)
	if d, held := fence.AwaitNewest(c, watchedFor(c, need) < answerTimeout); held && !(canRestart && c.Copies.Own().Complete) {
		return untilRestarted(c, d)
	}
	switch other, succeeded := fence.Succeeded(c); {
	case succeeded:
		return fence.Hold("await-failover", fmt.Sprintf(
			"it was the master, but its replica %s has been promoted: waiting for the sentinels to confirm the new master", other))
	case countRecentlyStarted(c.Sentinels, c.DownAfter) >= need:
		return fence.Start("young-sentinels", fleet.Addr{},
			"a majority of the sentinels names this node as master and has run for less than down-after, too briefly to have marked it as down")
	case canRestart:
		return quick
	}
	if node, replica, ok := promotable(c.Sentinels, need); ok {
		return fence.Hold("await-failover", fmt.Sprintf(
			"it was the master; the sentinel on %s can promote %s: waiting for the failover before restarting as a replica", node, replica))
	}
	if other, ok := replicaAnswers(c); ok && unsure && !failoverRuledOut(c) {
		return fence.Hold("await-verdict", fmt.Sprintf(
			"it was the master; no sentinel can promote a replica now, but %s is responding: waiting %s for a possible failover", other, downAfter+settleMargin))
	}
	if other, ok := replicaAnswers(c); ok && countResponsive(c.Sentinels) < need {
		return fence.Hold("await-tilt", fmt.Sprintf(
			"it was the master; %s is responding, but only %d of %d sentinels are out of TILT mode: waiting up to 30 s for TILT to end, "+
				"since a failover may follow",
			other, countResponsive(c.Sentinels), len(c.Sentinels)))
	}
	return fence.Start("no-replica", fleet.Addr{}, "a majority of the sentinels names this node as master, and no replica could be promoted")
}

// newer finds a sentinel that names another master in a higher config epoch than any vote for
// named. The epoch outweighs a majority: a sentinel that saw a failover just before a power loss
// convinces the others with its first hello.
func newer(views []fence.SentinelView, named fleet.Addr) (fence.SentinelView, bool) {
	var best fence.SentinelView
	var epoch uint64
	for _, v := range views {
		switch {
		case !v.Answered || v.Names == (fleet.Addr{}):
		case v.Names == named:
			epoch = max(epoch, v.Epoch)
		case v.Epoch > best.Epoch:
			best = v
		}
	}
	return best, best.Answered && best.Epoch > epoch
}

// switching finds a sentinel that is leading a failover. To avoid a deadlock, it skips a sentinel
// that promoted this server and is waiting for it, unless TILT makes that state stale.
func switching(views []fence.SentinelView) (fence.SentinelView, bool) {
	for _, v := range views {
		if v.Answered && fence.FailsOver(v) && (!v.Awaits || v.Tilt) {
			return v, true
		}
	}
	return fence.SentinelView{}, false
}

// countResponsive counts the sentinels that answered and are not in TILT (hazard S16).
func countResponsive(views []fence.SentinelView) int {
	n := 0
	for _, v := range views {
		if v.Answered && !v.Tilt {
			n++
		}
	}
	return n
}

// countRecentlyStarted counts the responding sentinels whose uptime is too short to have seen this master down for
// down-after. Sentinels in TILT are excluded, because a clock jump distorts their uptime.
func countRecentlyStarted(views []fence.SentinelView, downAfter time.Duration) int {
	n := 0
	for _, v := range views {
		if v.Answered && !v.Tilt && v.Uptime >= 0 && v.Uptime+youngMargin < downAfter && !strings.Contains(v.Flags, "down") {
			n++
		}
	}
	return n
}

// watchedFor returns how long a majority has observed this instance as down. Restarted sentinels
// must observe the outage themselves before they promote a replica.
func watchedFor(c fence.Case, need int) time.Duration {
	var uptimes []time.Duration
	for _, v := range c.Sentinels {
		ran := v.Uptime
		if ran < 0 { // the clock was set back since its start
			ran = c.DownFor
		}
		if v.Answered {
			uptimes = append(uptimes, ran)
		}
	}
	slices.SortFunc(uptimes, func(a, b time.Duration) int { return cmp.Compare(b, a) })
	return min(c.DownFor, uptimes[need-1])
}

// replicaAnswers finds a responding replica, which may be promotable once Sentinel reconnects.
func replicaAnswers(c fence.Case) (fleet.Addr, bool) {
	for _, s := range c.Servers {
		if s.Answered && s.Role == fleet.RoleReplica {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, false
}

// failoverRuledOut reports whether every sentinel knows that all replicas are ineligible until they have synced with this
// master, as after a planned stop of the group. No sentinel may be about to mark the master as down, because it could
// then promote a replica that has just caught up.
func failoverRuledOut(c fence.Case) bool {
	down := 0
	for _, v := range c.Sentinels {
		for _, s := range c.Servers {
			if known, ok := v.Knows[s.Addr]; !ok || known.Priority != 0 || s.Priority != 0 {
				return false
			}
		}
		if !v.Tilt && strings.Contains(v.Flags, "o_down") {
			down++
		}
	}
	return noReplicaInSync(c) && down+countRecentlyStarted(c.Sentinels, c.DownAfter) == len(c.Sentinels)
}

// promotable finds a sentinel that could promote a replica now. It skips sentinels that are waiting
// for this server, or that need the votes of such sentinels.
func promotable(views []fence.SentinelView, need int) (node string, replica fleet.Addr, ok bool) {
	for _, v := range views {
		if v.Answered && !v.Awaits && len(v.Promotable) > 0 && !outvoted(views, v, need) {
			return v.Node, v.Promotable[0], true
		}
	}
	return "", fleet.Addr{}, false
}

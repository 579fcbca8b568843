package sentinel

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
)

// youngMargin is kept from down-after when a sentinel's youth is the evidence:
// it covers the time between the sentinel's answer and the server's first PONG.
const youngMargin = 2 * time.Second

// settleMargin is added to down-after where no sentinel sees a replica that it
// could promote, but one answers: sentinels look again within a second or two.
const settleMargin = 3 * time.Second

// Return decides for an instance that ran here before.
func (Topology) Return(c fence.Case) fence.Decision { return gaveUp(c, decide(c)) }

func decide(c fence.Case) fence.Decision {
	if d, held := fence.Unmounted(c); held {
		return d
	}
	named, votes, answered := majorityMaster(c.Sentinels)
	need := len(c.Sentinels)/2 + 1
	if d, lacks := chosen(c); lacks && (votes < need || named != c.Self.Addr) {
		return d
	}
	switch {
	case votes < need && c.Seed != nil:
		return decideForming(c, answered)
	case votes < need && c.Self.Follows != (fleet.Addr{}):
		// A replica harms nobody: whoever is master, sentinels point it there.
		return fence.Follow(c, "as-it-was", c.Self.Follows, fmt.Sprintf(
			"it was a replica of %s; %d of %d sentinels could be asked", c.Self.Follows, answered, len(c.Sentinels)))
	case votes < need:
		return noMajority(c, fmt.Sprintf(
			"it was the master, and only %d of %d sentinels agree on one (%d answered); a master starts on the word of %d: bring sentinels back",
			votes, len(c.Sentinels), answered, need))
	case named != c.Self.Addr:
		return decideFollow(c, named)
	default:
		return decideNamed(c, need)
	}
}

// majorityMaster finds the address that most sentinels name.
func majorityMaster(views []fence.SentinelView) (named fleet.Addr, votes, answered int) {
	count := map[fleet.Addr]int{}
	for _, v := range views {
		if !v.Answered || v.Names == (fleet.Addr{}) {
			continue
		}
		answered++
		count[v.Names]++
		if count[v.Names] > votes {
			named, votes = v.Names, count[v.Names]
		}
	}
	return named, votes, answered
}

// decideForming: no client uses the group yet, and its sentinels may not have
// started; the role on disk counts unless a sentinel that runs names another.
func decideForming(c fence.Case, answered int) fence.Decision {
	for _, v := range c.Sentinels {
		if v.Answered && v.Names != (fleet.Addr{}) && v.Names != c.Seed.Master {
			return fence.Hold("forming-disagree", fmt.Sprintf(
				"the group forms with %s as its master, but the sentinel on %s names %s", c.Seed.Master, v.Node, v.Names))
		}
	}
	reason := fmt.Sprintf("the group forms with %s as its master; %d sentinels answered", c.Seed.Master, answered)
	elected := c.Seed.Master == c.Self.Addr
	switch {
	case elected && c.Self.Follows != (fleet.Addr{}):
		// A failover came while it formed. A replica harms nobody.
		return fence.Follow(c, "as-it-was", c.Self.Follows, fmt.Sprintf("it was made a replica of %s while the group formed", c.Self.Follows))
	case !elected && c.Self.Follows == (fleet.Addr{}) && !c.Self.NoRole:
		return fence.Hold("forming-disagree", fmt.Sprintf(
			"the group forms with %s as its master, but this node was made master since: waiting for a majority of the sentinels", c.Seed.Master))
	case !elected && c.Seed.Fresh:
		if d, late := fence.CameLate(c, c.Seed.Master); late && c.Self.Placed { // else it is the probe that it has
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
		// The group may serve by now, under another master, and this node not know:
		// its agent ended before the news came.
		return noMajority(c, fmt.Sprintf(
			"it ran as the master while the group formed, and %d of %d sentinels answered since; it starts again on the word of a majority", answered, len(c.Sentinels)))
	}
	return fence.Start("forming", fleet.Addr{}, reason)
}

// unseen: the instance ran, though its agent ended or stood still before it noted that. The group
// was elected as empty and there is data here, or a replica had a link to this node and has some:
// after a loss of power that can be more than this disk has.
func unseen(c fence.Case) bool {
	return c.Seed.Fresh && c.Self.HasData || slices.ContainsFunc(c.Servers, func(v fence.ServerView) bool {
		return v.Answered && v.Role == fleet.RoleReplica && v.Master == c.Self.Addr && v.LinkDownFor >= 0 && v.Keys > 0 && !v.OnlyProbe
	})
}

// decideFollow: the majority names another master.
func decideFollow(c fence.Case, named fleet.Addr) fence.Decision {
	if v, ok := newer(c.Sentinels, named); ok && v.Names == c.Self.Addr {
		return fence.Hold("newer-epoch", fmt.Sprintf(
			"most sentinels name %s, but the one on %s names this node under the newer epoch %d: waiting until they agree", named, v.Node, v.Epoch))
	}
	return fence.Follow(c, "follow", named, fmt.Sprintf("a majority of the sentinels names %s", named))
}

// decideNamed: the majority still names this instance, which is down.
func decideNamed(c fence.Case, need int) fence.Decision {
	if v, ok := switching(c.Sentinels); ok {
		return fence.Hold("failover-under-way", fmt.Sprintf("the sentinel on %s is failing over", v.Node))
	}
	if v, ok := newer(c.Sentinels, c.Self.Addr); ok {
		return fence.Hold("newer-epoch", fmt.Sprintf(
			"most sentinels name this node, but the one on %s names %s under the newer epoch %d: waiting until they agree", v.Node, v.Names, v.Epoch))
	}
	if d, lost := fence.LostData(c); lost {
		return untilRestarted(c, d)
	}
	if d, newer := newerElsewhere(c); newer {
		return untilRestarted(c, d)
	}
	if other, ok := fence.Succeeded(c); ok {
		return fence.Hold("await-failover", fmt.Sprintf(
			"it was the master; %s answers as a master that was promoted out of its history, and no sentinel says so yet: waiting until they do", other))
	}
	if young(c.Sentinels, c.DownAfter) >= need && !survived(c) {
		return fence.Start("young-sentinels", fleet.Addr{},
			"a majority of the sentinels names this node and has run for less than down-after, so none can have counted it out")
	}
	downAfter, _ := slowest(c)
	unsure := watchedFor(c, need) < downAfter+settleMargin
	if other, ok := mayBeFurther(c); ok && unsure {
		return fence.Hold("await-verdict", fmt.Sprintf(
			"it was the master and keeps snapshots only; %s does not answer, may be further, and counts as up: waiting %s to be sure", other, downAfter+settleMargin))
	}
	if d, ok := quickRestart(c, need); ok {
		return d
	}
	if node, replica, ok := promotable(c.Sentinels, need); ok {
		return fence.Hold("await-failover", fmt.Sprintf(
			"it was the master; the sentinel on %s can promote %s: waiting for the failover, then it returns as a replica%s", node, replica, byLot(c, node)))
	}
	if other, ok := replicaAnswers(c); ok && unsure {
		return fence.Hold("await-verdict", fmt.Sprintf(
			"it was the master; no sentinel can promote a replica now, but %s answers: waiting %s to be sure", other, downAfter+settleMargin))
	}
	if other, ok := replicaAnswers(c); ok && awake(c.Sentinels) < need {
		return fence.Hold("await-tilt", fmt.Sprintf(
			"it was the master; %s answers, and only %d of %d sentinels are not in TILT: one that is judges nobody for up to 30 s, so that it promotes nobody now proves nothing",
			other, awake(c.Sentinels), len(c.Sentinels)))
	}
	if other, ok := fence.MayHaveMore(c); ok {
		return fence.Hold("maybe-newer-data", fmt.Sprintf("it was the master, and its files lack what came since its last full sync; %s answers with data "+
			"that may be newer, and cannot be promoted: have that one promoted, or stop it until this one has started", other))
	}
	return fence.Start("no-replica", fleet.Addr{}, "a majority of the sentinels names this node, and no replica could be promoted")
}

// newer finds a sentinel that names another master under a higher configuration
// epoch than all that name this one. Among sentinels the higher epoch counts,
// not the number: one that saw a failover right before a power loss is believed
// by the others as soon as its hello reaches them.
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

// switching finds a sentinel that leads a failover. One that has promoted this very server and
// waits for it to answer promotes no other, and would wait for ever. In TILT it judges nobody: what
// it says is old.
func switching(views []fence.SentinelView) (fence.SentinelView, bool) {
	for _, v := range views {
		if v.Answered && fence.FailsOver(v) && (!v.Awaits || v.Tilt) {
			return v, true
		}
	}
	return fence.SentinelView{}, false
}

// awake counts the sentinels that answered and are not in TILT (hazard S16).
func awake(views []fence.SentinelView) int {
	n := 0
	for _, v := range views {
		if v.Answered && !v.Tilt {
			n++
		}
	}
	return n
}

// young counts the sentinels that answered and cannot have seen this master
// down for down-after, since they have not run for so long. An uptime is told by
// the clock, so that of a sentinel in TILT, whose clock may have jumped, is none.
func young(views []fence.SentinelView, downAfter time.Duration) int {
	n := 0
	for _, v := range views {
		if v.Answered && !v.Tilt && v.Uptime >= 0 && v.Uptime+youngMargin < downAfter && !strings.Contains(v.Flags, "down") {
			n++
		}
	}
	return n
}

// heardMargin is what the uptime of a sentinel, which counts whole seconds, can be ahead
// of the silence of a master that it never heard, with half a second for its start.
const heardMargin = 1500 * time.Millisecond

// survived: a sentinel heard this master and has run ever since, and a replica answers
// with data. So not all lost their power with this machine, and that replica may have
// what this one's disk had not synced: it rather waits for the failover than that it
// takes the last second from a server that has it (promise data-wins). Where the sentinels were
// started anew for a new address, a replica says so that has had a link since its start. Whether the
// sentinel can promote a replica does not count: it cannot for a second, each time it
// has counted the master out, until it has asked the replicas anew.
func survived(c fence.Case) bool {
	return slices.ContainsFunc(c.Servers, func(s fence.ServerView) bool {
		lived := livedOn(c) || c.Self.Renumbered && c.Self.Rebooted && s.LinkDownFor >= 0
		return lived && s.Answered && s.Role == fleet.RoleReplica && (s.Keys > 0 || s.Loading)
	})
}

// livedOn finds a sentinel that heard this master and has run ever since. A young one
// counts only where this machine was booted since: else the master's process alone has
// ended, its disk has all, and it need not wait.
func livedOn(c fence.Case) bool {
	return slices.ContainsFunc(c.Sentinels, func(v fence.SentinelView) bool {
		old := v.Uptime+youngMargin >= c.DownAfter
		return v.Answered && (old && heard(v) || v.Heard && c.Self.Rebooted)
	})
}

// heard: the master has answered this sentinel; or the sentinel has run for longer than
// it has named this master, which ended before it could answer.
func heard(v fence.SentinelView) bool { return v.Heard || v.Uptime > v.Silence+heardMargin }

// watchedFor is how long this instance has been down under the eyes of a majority: sentinels that came
// back with it have to see for themselves that it is down before they promote another.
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

// mayBeFurther: beside a server without an append-only file another one is silent that a sentinel has
// not counted as down, as one that stands still for a moment. Whether it has more than the last
// snapshot it cannot say.
func mayBeFurther(c fence.Case) (fleet.Addr, bool) {
	for _, s := range c.Servers {
		if c.Self.Volatile && !s.Answered && slices.ContainsFunc(c.Sentinels, func(v fence.SentinelView) bool {
			return v.Answered && slices.Contains(v.Alive, s.Addr)
		}) {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, false
}

// replicaAnswers: a server that answers may be promotable in a moment, when a
// sentinel has reached it again.
func replicaAnswers(c fence.Case) (fleet.Addr, bool) {
	for _, s := range c.Servers {
		if s.Answered && s.Role == fleet.RoleReplica {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, false
}

// promotable finds a sentinel that could promote a replica now: not one whose failover
// has promoted this server and waits for it, nor one that only such votes could elect.
func promotable(views []fence.SentinelView, need int) (node string, replica fleet.Addr, ok bool) {
	for _, v := range views {
		if v.Answered && !v.Awaits && len(v.Promotable) > 0 && !outvoted(views, v, need) {
			return v.Node, v.Promotable[0], true
		}
	}
	return "", fleet.Addr{}, false
}

// newerElsewhere holds a server without an append-only file, which would come
// back as the master with its last snapshot, while a replica that answers is
// further in the same history (promises no-empty-master, data-wins).
func newerElsewhere(c fence.Case) (fence.Decision, bool) {
	by, outrun := fence.Outrun(c)
	if !outrun {
		return fence.Decision{}, false
	}
	return fence.Hold("newer-data", fmt.Sprintf(
		"it was the master and keeps snapshots only; %s answers and is further than its last one: waiting until that one is master", by)), true
}

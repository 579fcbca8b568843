package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// verdict explains why a master lacks a write.
type verdict struct {
	kind   loss
	detail string
}

// loss is a class of lost writes.
type loss string

// The losses that violate data-wins.
const (
	lostEverywhere loss = "that every server had"
	lostMajority   loss = "that a majority held"
	lostAnswering  loss = "whose holder was up and answering"
	lostUnnoticed  loss = "that no takeover explains"
)

// The losses that are allowed and counted. Their names appear in the summary of a campaign.
const (
	// destroyed means that faults destroyed every copy.
	destroyed loss = "destroyed"
	// inMinority means that all holders were down, paused or unreachable, or the failed master of an ordinary failover.
	inMinority loss = "minority"
	// inRace means that a server was promoted within 3 s of resuming, or 2 s in a cluster, before its agent could bar it.
	inRace loss = "races"
	// onReplacedMaster means that a master accepted the write after another had taken over.
	onReplacedMaster loss = "two_masters"
	// withoutAgent means that a fault had stopped an agent that was needed to prevent the takeover; see lackedAgent.
	withoutAgent loss = "no_agent"
	// withClone means that a second host ran under the name of a node.
	withClone loss = "clones"
)

func allowedLosses() []loss {
	return []loss{inMinority, inRace, destroyed, onReplacedMaster, withoutAgent, withClone}
}

const (
	// majorityTime is how long a majority must hold a write for it to survive.
	majorityTime = time.Second
	// answerTime is how long the news of a copy takes to have an effect: its agent starts or polls, another agent reads
	// the answer, and Sentinel reads the priority. Each takes up to a second.
	answerTime = 3 * time.Second
	// raceTime is how long a resumed server may keep its priority. Sentinel uses the old one for another second.
	raceTime = 2 * time.Second
	// cacheTime is how long a group without persistence waits for an absent node, less the interval of the polls.
	cacheTime = 10*time.Second - 2*ledgerPollInterval
	// tailTime is how long a replica takes after a full sync to have the five writes on disk by which AOFs are compared.
	tailTime = 4 * time.Second
)

func isMajority(shard []*copyState, counts func(*copyState) bool) bool {
	n := 0
	for _, c := range shard {
		if counts(c) {
			n++
		}
	}
	return len(shard) > 0 && n >= fleet.Majority(len(shard))
}

// evaluate decides whether master may take over without a write.
func (l *ledger) evaluate(e *entry, master *copyState, shard []*copyState) verdict {
	holds := func(c *copyState) bool { return e.holders[c.name] }
	requested := func(c *copyState) bool {
		ownShard := l.w.schedule.Cluster == 0 || c.failed > 0 // a host's request is for a master that has exited there
		return holds(c) && ownShard && l.recent(l.requests[c.addr.Host], answerTime)
	}
	answers := func(c *copyState) bool {
		ordinary := c != master && c.failed > 0 && c.term == e.term && c.failed-e.arrived < answerTime
		return holds(c) && !ordinary && (c == master || requested(c) || !l.recent(c.lastSilent, answerTime))
	}
	race := l.recent(master.lastPaused, raceTime+time.Second)
	if l.w.schedule.Cluster > 0 { // a request names the replica, so there is nothing to race against
		race = l.recent(master.lastPaused, raceTime) && !slices.ContainsFunc(shard, requested)
	}
	v := verdict{detail: fmt.Sprintf("%s took over at %v without the copies on %v",
		master.name, l.w.now().Round(time.Millisecond), slices.Sorted(maps.Keys(e.holders)))}
	awaited := func(c *copyState) bool { return holds(c) && l.recent(c.lastReachable, cacheTime) }
	switch {
	case !l.w.schedule.hasDisk() && master.tookOver > e.arrived && slices.ContainsFunc(shard, holds) && !slices.ContainsFunc(shard, awaited):
		v.kind = inMinority
	case e.everywhere:
		v.kind = lostEverywhere
	case master.tookOver < e.arrived && (!master.resumed || e.onMajority < majorityTime),
		e.late && e.onMajority < majorityTime && l.hasRival(e, master):
		v.kind = onReplacedMaster
	case e.onMajority >= majorityTime && isMajority(shard, holds):
		v.kind = lostMajority
	case slices.ContainsFunc(shard, answers):
		v.kind = lostAnswering
	default:
		v.kind = inMinority
	}
	switch {
	case v.kind != lostMajority && v.kind != lostAnswering:
	case race:
		v.kind = inRace
	case l.lackedAgent(e, master, shard, answers):
		v.kind = withoutAgent
	}
	return v
}

// lackedAgent reports whether a stopped agent explains why master took over without a write. Only its own agent can bar a
// server, and only after a holder has reported its copy. A running server does that itself, and a stopped one needs its agent.
// Writes that no agent has sampled are found only by comparing the ends of two AOFs.
func (l *ledger) lackedAgent(e *entry, master *copyState, shard []*copyState, answers func(*copyState) bool) bool {
	stopped := func(c *copyState) bool { return c.hostRuns && l.recent(l.agentFaults[c.addr.Host], answerTime) }
	unsampled := func(c *copyState) bool {
		return c.exit.watched < e.arrived && e.arrived < c.exit.at && master.exit.afterSync
	}
	hidden := func(c *copyState) bool {
		return e.holders[c.name] && (stopped(c) && l.recent(c.lastDown, answerTime) || unsampled(c))
	}
	reported := func(c *copyState) bool { return e.holders[c.name] && !hidden(c) && (stopped(c) || answers(c)) }
	return stopped(master) || slices.ContainsFunc(shard, hidden) && !slices.ContainsFunc(shard, reported)
}

// recent reports whether a time is set, and is in the future or less than within ago.
func (l *ledger) recent(at, within time.Duration) bool { return at > 0 && l.w.now()-at < within }

// hasRival reports whether master has an earlier acknowledged write that no holder of e has, so that one of them must be lost.
func (l *ledger) hasRival(e *entry, master *copyState) bool {
	for key, rival := range l.writes {
		shared := slices.ContainsFunc(slices.Collect(maps.Keys(e.holders)), func(name string) bool { return rival.holders[name] })
		if rival.acknowledged && rival.arrived < e.arrived && master.has(key) && !shared {
			return true
		}
	}
	return false
}

// checkLosses classifies the acknowledged writes that a client cannot read at the end (data-wins).
func (l *ledger) checkLosses(checked int, gone []string) {
	shared, cloned := l.w.checker.hasSharedIdentity(), l.w.checker.hadDuplicates()
	l.mu.Lock()
	defer l.mu.Unlock()
	lost := map[loss][]string{}
	for _, key := range gone {
		kind := l.writes[key].verdict.kind
		if kind == "" {
			kind = lostUnnoticed
		}
		if !slices.Contains(allowedLosses(), kind) && (shared || cloned && kind != lostEverywhere) {
			kind = withClone
		}
		lost[kind] = append(lost[kind], key)
	}
	l.w.cover.safe(checked - len(gone))
	for _, kind := range slices.Sorted(maps.Keys(lost)) {
		keys := lost[kind]
		detail := l.writes[keys[0]].verdict.detail
		if slices.Contains(allowedLosses(), kind) {
			l.w.cover.lost(kind, len(keys))
			l.w.note("judge", fmt.Sprintf("lost as allowed (%s): %v; %s", kind, keys, detail))
			continue
		}
		l.w.fail("data-wins", "%d writes %s are gone, such as %s: %s", len(keys), kind, keys[0], detail)
	}
}

package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// The events of "make bench-unattended". Event.Other is the shard that they hit. Each begins when the cluster has
// recovered from the one before, so Event.At only orders them.
const (
	// ZoneAfterCrash kills a master and, once the masters are spread again, cuts the power of one of their zones.
	ZoneAfterCrash Kind = "zone-after-crash"
	// TwoDeaths ends the node of one copy of a shard, and the node of the other once the first has been replaced.
	TwoDeaths Kind = "two-deaths"
	// ColdStart cuts the power of all nodes, and the master's node stays off.
	ColdStart Kind = "cold-start"
	// StaleColdStart is ColdStart after the master's replica has been down for Event.For.
	StaleColdStart Kind = "stale-cold-start"
	// Partition cuts off a master, with its proxy if any master has one.
	Partition Kind = "partition"
	// LostShard cuts the power of both copies of a shard for a minute, in a cluster that does not require full coverage.
	LostShard Kind = "lost-shard"
)

const (
	unattendedPerSeed = 3
	// healTimeout is how long an unattended cluster may take for each recovery. It covers the expiry of a dead node's session.
	healTimeout = 6 * time.Minute
	// unattendedEnd keeps the clients writing. The run ends after its last event.
	unattendedEnd = time.Hour
	// restTime is how long the masters must stay in place at the end.
	restTime = 45 * time.Second
	// unsyncedWindow is how much a power cut may lose.
	unsyncedWindow = 2 * time.Second
	healedAlone    = "a cluster that heals without an operator"
)

func unattendedKinds() []Kind {
	return []Kind{ZoneAfterCrash, TwoDeaths, ColdStart, StaleColdStart, Partition, LostShard}
}

// unattended reports whether the schedule is one of those events, even if Shrink has removed them all.
func (s Schedule) unattended() bool { return s.Until == unattendedEnd }

// newUnattendedSchedule generates some of those events in random order, for six nodes in three zones.
func newUnattendedSchedule(seed uint64) Schedule {
	r := seededRand(seed).source("unattended")
	s := Schedule{
		Seed: seed, Cluster: 6, Zones: true, Persist: true, Plain: r.IntN(4) == 0, Evidence: r.IntN(2) == 0,
		ReplaceAfter: 40 * time.Second, PromoteAfter: 10*time.Second + random(r, 5*time.Second).Truncate(time.Second),
		Until: unattendedEnd,
	}
	for i, kind := range r.Perm(len(unattendedKinds()))[:unattendedPerSeed] {
		e := Event{At: time.Duration(i+1) * time.Second, Kind: unattendedKinds()[kind]}
		e.Target, e.Other = []string{theMaster, aReplica}[r.IntN(2)], strconv.Itoa(1+r.IntN(clusterShards))
		if e.Kind == StaleColdStart { // too short for a replacement
			e.For = 15*time.Second + random(r, 15*time.Second)
		}
		s.Events = append(s.Events, e)
	}
	if s.has(Partition) {
		s.Proxy = "n" + strconv.Itoa(1+r.IntN(nodeCount))
	}
	return s
}

// unattendedEvent is one event in progress.
type unattendedEvent struct {
	Event
	w *World
	// master and replica are the shard's members when the event begins.
	master, replica clusterMember
	// durable has the keys that must survive the event.
	durable map[string]string
}

// playUnattended applies the spec and plays the events, until one misses its goal.
func (w *World) playUnattended(ctx context.Context) {
	pause(ctx, time.Second)
	w.clients.apply(Apply)
	if why := w.await(ctx, healTimeout, w.whyNotHealed); why != "" {
		w.fail("resumable", "the cluster did not form: %s", why)
		return
	}
	for _, e := range w.schedule.Events {
		pause(ctx, 5*time.Second+w.random.between(0, 2*time.Second, "rest", e.String()))
		u := &unattendedEvent{Event: e, w: w, durable: w.mastersKeys()}
		u.master, _ = w.targetOf(Event{Target: theMaster, Other: e.Other})
		u.replica, _ = w.targetOf(Event{Target: aReplica, Other: e.Other})
		if u.master.node == nil || u.replica.node == nil {
			w.fail("unattended", "shard %s lost its master or its replica without a fault", e.Other)
			return
		}
		pause(ctx, unsyncedWindow)
		w.trace("fault", "%s", e)
		w.cover.fault(e.Kind)
		if why := u.play(ctx); why != "" {
			w.noteRequests()
			w.fail("unattended", "%s: %s; status: %s", e.Kind, why, w.verifyProblem())
			return
		}
	}
	before := w.ledger.takeovers()
	if pause(ctx, restTime); w.ledger.takeovers() != before {
		w.fail("unattended", "the masters of a healthy cluster keep moving")
	}
	w.cover.rule(healedAlone)
	w.checkWritesAt(ctx, w.clusterMembers()[0].addr)
	w.proxyChecker.checkRouting(ctx)
}

// await polls until why returns "", and returns its last result.
func (w *World) await(ctx context.Context, limit time.Duration, why func() string) string {
	for end := w.now() + limit; ; pause(ctx, min(time.Second, limit/50)) {
		if reason := why(); reason == "" || w.now() >= end || ctx.Err() != nil {
			return reason
		}
	}
}

// throughout polls for a while, and returns the first result of why that is not "".
func (w *World) throughout(ctx context.Context, d time.Duration, why func() string) string {
	for end := w.now() + d; w.now() < end && ctx.Err() == nil; pause(ctx, ledgerPollInterval) {
		if reason := why(); reason != "" {
			return reason
		}
	}
	return ""
}

// whyNotHealed returns "" if every shard has all its copies, the masters are spread and all checks pass.
func (w *World) whyNotHealed() string {
	if why := cmp.Or(whyUnhealthy(w.clusterMembers()), w.whyAOFOff()); why != "" {
		return why
	}
	return w.remainingWork()
}

// whyNotServing returns "" if every slot has a master that serves.
func (w *World) whyNotServing() string {
	missing := fleet.AllSlots()
	for _, m := range w.clusterMembers() {
		if m.state.Serves {
			missing = missing.Without(m.state.Slots)
		}
	}
	if len(missing) > 0 {
		return "no master serves the slots " + missing.Brief()
	}
	return ""
}

func (w *World) mastersKeys() map[string]string {
	all := map[string]string{}
	for _, m := range masters(w.clusterMembers()) {
		maps.Copy(all, m.state.Keys)
	}
	return all
}

func (l *ledger) takeovers() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.terms
}

// play causes the failure, and returns the part of its goal that was missed, or "".
func (u *unattendedEvent) play(ctx context.Context) string {
	why := map[Kind]func(context.Context) string{
		ZoneAfterCrash: u.zoneAfterCrash, TwoDeaths: u.twoDeaths, ColdStart: u.coldStart,
		StaleColdStart: u.staleColdStart, Partition: u.partition, LostShard: u.lostShard,
	}[u.Kind](ctx)
	if why != "" {
		return why
	}
	if why := u.awaitHealed(ctx); why != "" {
		return why
	}
	kept := u.w.mastersKeys()
	if maps.DeleteFunc(u.durable, func(key, _ string) bool { return kept[key] != "" }); len(u.durable) > 0 {
		return fmt.Sprintf("%d keys that were older than %v are gone", len(u.durable), unsyncedWindow)
	}
	return ""
}

func (u *unattendedEvent) awaitHealed(ctx context.Context) string {
	if why := u.w.await(ctx, healTimeout, u.w.whyNotHealed); why != "" {
		return fmt.Sprintf("not healed after %v: %s", healTimeout, why)
	}
	u.w.trace("judge", "healed")
	return ""
}

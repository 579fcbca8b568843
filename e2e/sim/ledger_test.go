package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// history feeds a ledger with the views of three servers, which may hold the key "k". Server 0 is the first master.
type history struct {
	l     *ledger
	views [3]copyView
}

func newHistory(t *testing.T) *history {
	w := &World{began: time.Now().Add(-time.Hour), cover: NewCoverage(), schedule: Schedule{Persist: true}}
	w.checker = newChecker(t.Context(), w)
	h := &history{l: newLedger(w)}
	for i := range h.views {
		h.views[i] = copyView{name: nodeHost(i), addr: fleet.Addr{Host: nodeHost(i)}, member: true, slots: fleet.AllSlots(), master: i == 0}
		h.start(i)
	}
	h.wait(10 * time.Second)
	return h
}

func (h *history) wait(d time.Duration) {
	for h.l.update(h.views[:]); d > 0; d -= 100 * time.Millisecond {
		time.Sleep(100 * time.Millisecond)
		h.l.update(h.views[:])
	}
}

// write stores the key on some servers, and waits.
func (h *history) write(d time.Duration, servers ...int) {
	h.l.begin("k")
	h.l.end("k", true)
	for _, i := range servers {
		h.views[i].keys = map[string]string{"k": "v"}
	}
	h.wait(d)
}

func (h *history) start(i int) {
	v := &h.views[i]
	v.pid, v.hostRuns, v.agentRuns = 1+i, true, true
	v.onDisk = func() map[string]bool { return map[string]bool{"k": true} }
}

// kill ends servers, whose agents still answer.
func (h *history) kill(servers ...int) {
	for _, i := range servers {
		h.views[i].pid, h.views[i].keys, h.views[i].master = 0, nil, false
	}
	h.wait(0)
}

func (h *history) off(servers ...int) {
	for _, i := range servers {
		h.views[i].hostRuns, h.views[i].agentRuns = false, false
	}
	h.kill(servers...)
}

func (h *history) freezeAgent(i int) {
	h.views[i].agentRuns = false
	h.l.recordAgentFault(nodeHost(i), time.Minute)
}

func (h *history) wipe(servers ...int) {
	for _, i := range servers {
		h.l.destroy(h.views[i].name, nil, false)
	}
}

// promote makes server 2 a master.
func (h *history) promote() {
	h.start(2)
	h.views[2].master = true
	h.wait(time.Second)
}

// succeed makes server 1 a master that loses power, after it has replicated another key to server 2 if writes is set.
func (h *history) succeed(writes bool) {
	if h.views[1].master = true; writes {
		h.l.begin("rival")
		h.l.end("rival", true)
		h.views[1].keys, h.views[2].keys = map[string]string{"rival": "v"}, map[string]string{"rival": "v"}
	}
	h.wait(time.Second)
	h.off(1)
}

// resume pauses and resumes server 2, and waits.
func (h *history) resume(d time.Duration) {
	h.views[2].paused = true
	h.wait(time.Second)
	h.views[2].paused = false
	h.wait(d)
}

// unsampled writes to server 1 while its agent is down, after server 2 has been in sync for a time. All then lose power, and
// server 1 returns with its agent.
func (h *history) unsampled(inSync time.Duration) {
	h.views[1].agentRuns, h.views[2].linked = false, true
	h.wait(inSync)
	h.write(time.Second, 0, 1)
	h.off(0, 1, 2)
	h.views[1].hostRuns, h.views[1].agentRuns = true, true
	h.wait(5 * time.Second)
}

// cacheAway leaves server 1 of a group without persistence as the only holder, and pauses it for a time.
func (h *history) cacheAway(d time.Duration) {
	h.l.w.schedule.Persist = false
	h.write(time.Second, 0, 1, 2)
	h.views[1].paused = true
	h.off(0, 2)
	h.wipe(0, 2)
	h.wait(d)
}

// placeAndWipe copies a backup to the stopped server 1, whose disk is lost while server 0 serves without it.
func (h *history) placeAndWipe(afterElection bool) {
	h.kill(1)
	h.l.place(h.views[1].name, []string{"k"}, afterElection)
	h.wait(time.Second)
	h.wipe(1)
}

// TestLedger checks how the loss of a write is classified.
func TestLedger(t *testing.T) {
	const long, brief = 5 * time.Second, 300 * time.Millisecond
	for name, c := range map[string]struct {
		before func(h *history)
		want   loss
	}{
		"all had it, and one copy is left": {func(h *history) { h.write(brief, 0, 1, 2); h.off(0, 1, 2); h.wipe(1, 2) }, lostEverywhere},
		"all had it, and no copy is left":  {func(h *history) { h.write(long, 0, 1, 2); h.off(0, 1, 2); h.wipe(0, 1, 2) }, destroyed},
		"all had it, and two were rolled back": {func(h *history) {
			h.write(long, 0, 1, 2)
			h.off(0, 1, 2)
			h.l.destroy(h.views[1].name, nil, true)
			h.l.destroy(h.views[2].name, nil, true)
		}, inMinority},
		"the last copy is discarded without a fault": {func(h *history) {
			h.write(long, 0, 2)
			h.off(0)
			h.wipe(0)
			h.views[2].keys = nil
		}, lostAnswering},
		"the only holder boots and asks for the failover": {func(h *history) {
			h.write(long, 0)
			h.off(0)
			h.l.recordFailoverRequest(nodeHost(0))
		}, lostAnswering},
		"a majority is down":                                      {func(h *history) { h.write(long, 0, 1); h.off(0, 1) }, lostMajority},
		"a majority had it for a moment":                          {func(h *history) { h.write(brief, 0, 1); h.off(0, 1); h.wait(long) }, inMinority},
		"one of two copies was wiped":                             {func(h *history) { h.write(long, 0, 1); h.off(0, 1); h.wipe(0) }, inMinority},
		"the other of two copies answers":                         {func(h *history) { h.write(long, 0, 1); h.off(0); h.wipe(0) }, lostAnswering},
		"the only holder is down":                                 {func(h *history) { h.write(long, 0); h.off(0) }, inMinority},
		"the only holder's agent answers":                         {func(h *history) { h.write(long, 0); h.kill(0) }, lostAnswering},
		"the master crashes before replicating":                   {func(h *history) { h.write(brief, 0); h.kill(0); h.wait(long) }, inMinority},
		"the only holder is partitioned":                          {func(h *history) { h.views[0].partitioned = true; h.write(long, 0) }, inMinority},
		"a running master is replaced":                            {func(h *history) { h.write(brief, 0) }, lostAnswering},
		"a replaced master accepts it":                            {func(h *history) { h.promote(); h.write(long, 0) }, onReplacedMaster},
		"a replaced master accepts it after its successor failed": {func(h *history) { h.succeed(true); h.write(long, 0) }, onReplacedMaster},
		"its successor had accepted nothing":                      {func(h *history) { h.succeed(false); h.write(long, 0) }, lostAnswering},
		"a replica has just resumed":                              {func(h *history) { h.write(long, 0, 1); h.off(0, 1); h.resume(time.Second) }, inRace},
		"a replica resumed long ago":                              {func(h *history) { h.write(long, 0, 1); h.off(0, 1); h.resume(long) }, lostMajority},
		"the promoted server's agent is frozen": {func(h *history) {
			h.write(long, 0, 1)
			h.off(0, 1)
			h.l.recordAgentFault(nodeHost(2), long)
		}, withoutAgent},
		"the agent of a running holder is frozen": {func(h *history) {
			h.write(long, 0, 1)
			h.off(0)
			h.freezeAgent(1)
		}, lostMajority},
		"the agent of a stopped holder is frozen": {func(h *history) {
			h.write(long, 0, 1)
			h.off(0)
			h.freezeAgent(1)
			h.kill(1)
		}, withoutAgent},
		"that agent is frozen, but another holder's answers": {func(h *history) {
			h.write(long, 0, 1)
			h.freezeAgent(1)
			h.kill(0, 1)
		}, lostMajority},
		"the agent of a node without the write is frozen": {func(h *history) {
			h.write(long, 0)
			h.freezeAgent(1)
			h.kill(0, 1)
		}, lostAnswering},
		"no agent sampled it, and the promoted server had just synced": {func(h *history) { h.unsampled(brief) }, withoutAgent},
		"no agent sampled it, and the AOFs can be compared":            {func(h *history) { h.unsampled(long) }, lostAnswering},
		"a cache's last holder is away briefly":                        {func(h *history) { h.cacheAway(long) }, lostEverywhere},
		"a cache's last holder is away for long":                       {func(h *history) { h.cacheAway(2 * long) }, inMinority},
		"it has only just returned": {func(h *history) {
			h.cacheAway(2 * long)
			h.views[1].paused = false
			h.wait(brief)
		}, inMinority},
		"it has returned in time": {func(h *history) {
			h.cacheAway(2 * long)
			h.views[1].paused = false
			h.wait(long)
		}, lostEverywhere},
		"the last holder of a group with an AOF is away for long": {func(h *history) {
			h.cacheAway(2 * long)
			h.l.w.schedule.Persist = true
		}, lostEverywhere},
		"a fault destroys a backup that came after the election": {func(h *history) { h.placeAndWipe(true) }, destroyed},
		"a fault destroys a backup that the election ignored":    {func(h *history) { h.placeAndWipe(false) }, lostEverywhere},
		"an agent was frozen earlier": {func(h *history) {
			h.l.recordAgentFault(nodeHost(2), time.Second)
			h.write(long, 0, 1)
			h.off(0, 1)
		}, lostMajority},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(t)
				c.before(h)
				h.promote()
				h.l.checkLosses(1, []string{"k"})
				w := h.l.w
				if w.cover.Lost[c.want] != 1 && !strings.Contains(strings.Join(w.failures, ""), string(c.want)) {
					t.Errorf("violations: %q, allowed: %v, want %q", w.failures, w.cover.Lost, c.want)
				}
			})
		})
	}
}

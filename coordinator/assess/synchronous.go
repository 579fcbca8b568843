package assess

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// CheckInSync passes when the in-sync set has every server, no writes are waiting for it, and every Sentinel leaves
// failovers to the agents and accepts their master. Listed for groups with synchronous durability.
// See: docs/operations/troubleshooting.md#writes-wait-for-the-in-sync-set
const CheckInSync = "in-sync"

// setCreationGrace is how long a new group may take to create its in-sync set before it counts as degraded.
const setCreationGrace = 30 * time.Second

// findInSync returns the set of the latest term, or nil unless the group's goals are synchronous.
func (v *view) findInSync() *fleet.InSyncReport {
	if !slices.ContainsFunc(v.servers, func(m *member) bool {
		return slices.ContainsFunc(v.fleetState.Goals[m.node].Instances, func(g fleet.InstanceGoal) bool {
			return g.ID == m.id && g.Synchronous > 0
		})
	}) {
		return nil
	}
	set := fleet.InSyncReport{}
	reporters := filter(v.servers, func(m *member) bool { return m.inst != nil && m.inst.Redis != nil && m.inst.Redis.InSync != nil })
	current := func(m *member) bool { return m.agentOnline() && m.gone == "" }
	for _, m := range reporters {
		if r := m.inst.Redis.InSync; r.Term > set.Term || r.Term == set.Term && current(m) {
			set = *r
		}
	}
	set.Members, set.Waiting = append([]string{}, set.Members...), ""
	set.SlowDisk = findSlowDisk(set, filter(reporters, current))
	for _, m := range filter(reporters, current) {
		r := *m.inst.Redis.InSync
		if m == v.master && m.node == set.Master && r.Term == set.Term {
			r.SlowDisk = set.SlowDisk
			return &r // a partitioned replica reports a wait that does not affect clients
		}
		set.Waiting = cmp.Or(set.Waiting, r.Waiting)
	}
	return &set
}

func (v *view) withInSync(checks []health.Check) []health.Check {
	if v.inSync == nil {
		return checks
	}
	return append(checks, health.Check{Name: CheckInSync, Needs: fleet.KindRedis, Run: v.checkInSync})
}

func (v *view) checkInSync(g health.Group, f *health.Finding) {
	f.Want = "every server is in the in-sync set, no writes are waiting, and the sentinels leave failovers to the agents"
	f.Seen = text.List(v.inSync.Members) + " have every confirmed write"
	f.RelyOn(health.Live(g.Servers)...)
	switch outside := v.outsideSet(); {
	case v.whyWritesWait() != "":
		f.Fail(v.whyWritesWait())
	case v.inSync.Term == 0:
		f.Fail("the agents have not reported an in-sync set yet")
	case len(v.inSync.Slow) > 0:
		f.Fail("the in-sync set leaves out", text.List(v.inSync.Slow), "for being slower than the other replicas; check disk, CPU and network there")
	case len(outside) > 0:
		f.Fail("the in-sync set lacks", text.List(outside))
	}
	if why := v.explainIgnoredHello(); why != "" {
		f.Fail(why)
	}
	for _, i := range health.Live(g.Sentinels) {
		if f.RelyOn(i); !i.Report.Sentinel.Passive {
			f.Fail("the sentinel on", i.Node, "does not leave failovers to the agents yet")
		}
	}
}

// explainIgnoredHello names the sentinels that have not switched to the master of the in-sync set, or returns "".
// Its agent announces it with a hello in another sentinel's name, which no engine promises to accept.
func (v *view) explainIgnoredHello() string {
	if v.inSync == nil || v.master == nil || v.master.node != v.inSync.Master || !v.master.agentOnline() {
		return ""
	}
	behind := filter(live(v.sentinels), func(m *member) bool {
		return m.agentOnline() && m.inst.Sentinel.Master != v.master.addr
	})
	if len(behind) == 0 {
		return ""
	}
	return fmt.Sprintf("Sentinel on %s has not accepted the hello that announces %s as master, so clients may "+
		"not find it; if this lasts, Sentinel ignores the hello or the agent on %[2]s cannot reach it",
		text.List(nodesOf(behind)), v.master.node)
}

// outsideSet returns the nodes whose servers are not in the in-sync set.
func (v *view) outsideSet() []string {
	return nodesOf(filter(v.servers, func(m *member) bool { return !slices.Contains(v.inSync.Members, m.node) }))
}

// whyWritesWait returns the agents' reason why a synchronous group cannot confirm writes, or "".
func (v *view) whyWritesWait() string {
	if v.inSync == nil || v.inSync.Waiting == "" {
		return ""
	}
	return "writes are waiting: " + v.inSync.Waiting
}

// explainReplacedMaster describes several masters in a synchronous group.
func (v *view) explainReplacedMaster() string {
	return text.List(nodesOf(v.claims)) + " each claim to be master; only the master of the in-sync set can confirm writes, " +
		"and the agents demote any other. Only writes that bypass the proxy can be lost"
}

// creatingSet reports whether a group has just formed, and its agents are still taking over from the sentinels.
func (v *view) creatingSet(failed []fleet.Check) bool {
	return len(failed) == 1 && failed[0].Name == CheckInSync && v.fleetState.Now.Sub(v.rec.Since) < setCreationGrace &&
		(v.inSync.Term == 0 || len(v.outsideSet()) == 0)
}

// TooFewInSync returns why a synchronous group with that many servers could not confirm writes with only the nodes that
// stay. It returns "" if it could, or if the group has another level.
func TooFewInSync(a fleet.Assessment, servers int, stays func(node string) bool) string {
	if a.InSync == nil {
		return ""
	}
	left, available := 0, slices.Concat(a.InSync.Members, a.InSync.Slow) // a slow replica returns when it is needed
	for _, node := range slices.Compact(slices.Sorted(slices.Values(available))) {
		if stays(node) && !slices.ContainsFunc(a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Node == node && r.Link != "up" }) {
			left++
		}
	}
	if need := fleet.Majority(servers); left < need {
		return fmt.Sprintf("the in-sync set would be left with %s, and writes need %d", text.Count(left, "server"), need)
	}
	return ""
}

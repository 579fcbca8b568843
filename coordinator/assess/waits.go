package assess

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// explainWaits describes the copies of a group, or of each shard, that waits for a node with newer data, and how to continue
// without that node. Equal copies each report the wait, so only the first is used.
func (v *view) explainWaits() (text string) {
	explained := map[string]bool{}
	for _, m := range v.servers {
		if !m.agentOnline() || m.inst == nil || m.inst.Wait == nil || len(v.loadingWith(m)) > 0 {
			continue
		}
		wait, subject := m.inst.Wait, "The group"
		if v.rec.Cluster != nil {
			_, shard, _ := v.rec.Cluster.Member(m.myid)
			subject = fmt.Sprintf("Shard %d", shard.Number)
		}
		if explained[subject] {
			continue
		}
		explained[subject] = true
		var copies []string
		for _, c := range wait.Copies {
			copies = append(copies, describeCopy(c, v.fleetState.Now))
		}
		text += fmt.Sprintf(" %s is waiting for %s, which may have newer data (%s).", subject, wait.For, strings.Join(copies, "; "))
		if !v.votes || v.quorum().OK { // otherwise no server can be promoted
			text += fmt.Sprintf(" To continue from %s, run this there: redfleet fence %s --force %s. That discards %s.",
				m.node, m.id, fence.RuleAwaitNewest, wait.Discards(m.node))
		}
	}
	return text + v.explainMissingData()
}

// explainMissingData describes a group or shard whose files no online node has, and how to start it empty.
func (v *view) explainMissingData() string {
	online := func(m *member) bool { return m.agentOnline() && m.gone == "" && m.inst != nil }
	for _, m := range filter(v.servers, func(m *member) bool { return online(m) && m.inst.AwaitsData() }) {
		subject, object, servers := "The group", "it", v.servers
		if v.rec.Cluster != nil {
			_, shard, _ := v.rec.Cluster.Member(m.myid)
			subject, object = fmt.Sprintf("Shard %d", shard.Number), "such shards"
			servers = filter(servers, func(other *member) bool { return shard.Has(other.myid) })
		}
		if slices.ContainsFunc(servers, func(m *member) bool { return m.isLoading() || online(m) && m.inst.HasCopy() }) {
			continue
		}
		advice := "mount the data volumes"
		if absent := nodesOf(filter(servers, func(m *member) bool { return !online(m) })); len(absent) > 0 {
			advice += " or bring back " + health.List(absent)
		}
		return fmt.Sprintf(" %s is waiting because its data is missing on %s: %s. To start %s empty, run this on %s: "+
			"redfleet fence %s --force %s", subject, health.List(nodesOf(filter(servers, online))), advice, object,
			m.node, m.id, fence.RuleNoData)
	}
	return ""
}

func describeCopy(c fleet.CopyPosition, now time.Time) string {
	if c.Term == "" {
		return c.Node + ": no known position"
	}
	text := fmt.Sprintf("term %s, offset %d", c.Term, c.Offset)
	if c.WrittenAt > 0 {
		text += ", written " + formatSeconds(max(0, now.Sub(time.Unix(c.WrittenAt, 0)))) + " ago"
	}
	if c.Absent {
		text = "last seen at " + text
	}
	return c.Node + ": " + text
}

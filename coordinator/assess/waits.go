package assess

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/text"
)

// explainWaits describes the copies of a group, or of each shard, that waits for a node with newer data, and how to continue
// without that node.
func (v *view) explainWaits() (text string) {
	if m := v.waiting(); m != nil && len(v.shards) == 0 {
		text = v.describeWait("The group", m, "")
		if !v.votes || v.quorum().OK { // otherwise no server can be promoted
			text += m.howToContinue()
		}
	}
	for _, s := range v.waitingShards() {
		m := s.waiting()
		if m != nil {
			witness := ""
			if master := s.followedMaster(); master != nil && master != m {
				witness = v.witnessAgainst(m, master)
			}
			text += v.describeWait(fmt.Sprintf("Shard %d", s.Number), m, witness)
		}
		text += v.explainPromotion(s)
		if v.awaitsOperator(s) {
			text += m.howToContinue()
		}
	}
	return text + v.explainMissingData()
}

// waitingShards returns the shards that may get advice. A stopped replica also reports a wait if its master is slow to
// answer it, and an override would then discard that master's writes.
func (v *view) waitingShards() []shard {
	return slices.DeleteFunc(slices.Clone(v.shards), func(s shard) bool { return !v.needsMaster(s) })
}

// waiting returns the server with the newest available copy of a group or shard that waits for another, or nil. Equal copies
// each report the wait, and so do stopped servers of a shard, which cannot compare their copies.
func (v *view) waiting() *member {
	all := filter(v.servers, func(m *member) bool { return m.agentOnline() && m.inst != nil && m.inst.Wait != nil })
	if len(all) == 0 || slices.ContainsFunc(v.servers, (*member).isLoading) {
		return nil
	}
	withKeys := filter(all, (*member).hasKeys)
	current := filter(withKeys, func(m *member) bool {
		return !slices.ContainsFunc(all, func(o *member) bool { return slices.Contains(o.inst.FellBehind, m.myid) })
	})
	return slices.Concat(current, withKeys, all)[0]
}

// hasKeys reports false if m's report shows that it has no data.
func (m *member) hasKeys() bool { return m.inst.Dataset == nil || m.inst.Dataset.Present }

// describeWait describes why the copy on m does not lead. witness is a node that saw that copy fall behind, or "".
func (v *view) describeWait(subject string, m *member, witness string) string {
	wait, why := m.inst.Wait, "which may have newer data"
	switch {
	case !m.hasKeys():
		why = "because the copy on " + m.node + " is empty"
	case witness != "":
		why = fmt.Sprintf("whose server kept running while the replica on %s was down or behind, as %s reported", m.node, witness)
	case wait.Unconfirmed:
		why = "whose copy is not available for comparison"
	}
	var copies []string
	for _, c := range wait.Copies {
		copies = append(copies, describeCopy(c, v.fleetState.Now))
	}
	return fmt.Sprintf(" %s is waiting for %s, %s (%s).", subject, wait.For, why, strings.Join(copies, "; "))
}

// howToContinue names the command that makes m the master, and what it loses.
func (m *member) howToContinue() string {
	rule, warning := fence.RuleAwaitNewest, ""
	if m.inst.Code == fence.CodeNoMajority { // that override also gives up the absent copies
		rule, warning = fence.RuleNoMajority, " First make sure that the missing nodes are down, and not serving behind a partition."
	}
	return fmt.Sprintf(" To continue from %s, run this there: redfleet fence %s --force %s. That discards %s.%s",
		m.node, m.id, rule, m.inst.Wait.Discards(m.node), warning)
}

// explainMissingData describes a group or shard whose files no online node has, and how to start it empty.
func (v *view) explainMissingData() string {
	for _, s := range v.waitingShards() {
		if text := s.describeMissingData(fmt.Sprintf("Shard %d", s.Number), "such shards empty, without any of their keys"); text != "" {
			return text
		}
	}
	if len(v.shards) > 0 {
		return ""
	}
	return v.describeMissingData("The group", "it empty, without any of its keys")
}

// awaitingData returns a server that waits for its files, if no online node of its group or shard has them.
func (v *view) awaitingData() *member {
	online := filter(v.servers, (*member).reportsCurrently)
	i := slices.IndexFunc(online, func(m *member) bool { return m.inst.AwaitsData() })
	if i < 0 || slices.ContainsFunc(v.servers, (*member).isLoading) ||
		slices.ContainsFunc(online, func(m *member) bool { return m.inst.HasCopy() }) {
		return nil
	}
	return online[i]
}

func (m *member) reportsCurrently() bool { return m.agentOnline() && m.gone == "" && m.inst != nil }

func (v *view) describeMissingData(subject, object string) string {
	m := v.awaitingData()
	if m == nil {
		return ""
	}
	advice := "mount the data volumes"
	if absent := nodesOf(filter(v.servers, func(m *member) bool { return !m.reportsCurrently() })); len(absent) > 0 {
		advice += " or bring back " + text.List(absent)
	}
	return fmt.Sprintf(" %s is waiting because its data is missing on %s: %s. To start %s, run this on %s: redfleet fence %s --force %s",
		subject, text.List(nodesOf(filter(v.servers, (*member).reportsCurrently))), advice, object, m.node, m.id, fence.RuleNoData)
}

func describeCopy(c fleet.CopyPosition, now time.Time) string {
	if c.Empty {
		return c.Node + ": empty"
	}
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

package assess

import (
	"slices"

	"github.com/redfleet/redfleet/internal/ha/fence"
)

// isIsolated reports whether m is a master that its agent has paused.
func (m *member) isIsolated() bool { return m.reportsCurrently() && m.inst.Code == fence.CodeIsolated }

// explainIsolation describes a paused master and how to let it write, unless another master is known.
func (v *view) explainIsolation() string {
	i := slices.IndexFunc(v.servers, (*member).isIsolated)
	if i < 0 || len(v.claims) > 1 {
		return ""
	}
	m := v.servers[i]
	text := " The master on " + m.node + " stays paused until the other nodes confirm it. "
	if r := m.inst.Redis; r != nil && r.MinReplicas > 0 {
		text += "Its durability level also requires a replica, which no override changes. "
	}
	return text + fence.HowToWriteAlone(m.node, m.id)
}

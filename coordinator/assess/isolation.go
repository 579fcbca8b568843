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
	return " Writes to " + m.node + " are paused until the other nodes confirm it as master. " +
		fence.HowToWriteAlone(m.node, m.id)
}

package assess

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// lateSentinels returns the running sentinels that lack the latest settings.
func (v *view) lateSentinels() []*member {
	return slices.DeleteFunc(live(v.sentinels), func(m *member) bool {
		instances := v.w.Goals[m.node].Instances
		i := slices.IndexFunc(instances, func(i fleet.InstanceGoal) bool { return i.ID == m.id && i.Monitor != nil })
		return i < 0 || m.inst.Sentinel.Change >= instances[i].Monitor.Change && !v.hasPendingMonitorChange(*instances[i].Monitor)
	})
}

// hasPendingMonitorChange reports whether a pending operation will change the Sentinel settings. A quorum
// change that accompanies a membership change is ignored.
func (v *view) hasPendingMonitorChange(has fleet.Monitor) bool {
	for _, r := range v.w.Requests {
		if r.Kind != fleet.OperationReshape || r.Phase == fleet.OperationDone || !slices.Contains(r.Groups, v.g.Name) {
			continue
		}
		spec := v.w.Spec.Spec.WithDefaults()
		asked, _ := spec.Group(v.g.Name)
		if !fleet.SameNames(asked.Sentinel.Nodes, v.g.Sentinel.Nodes) {
			asked.Sentinel.Quorum = has.Quorum
		}
		has.Change = 0
		return asked.Monitor() != has
	}
	return false
}

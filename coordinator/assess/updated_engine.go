package assess

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/text"
)

// updatedEngineWarnings names the instances that still run an engine binary from before an update. That fails no check,
// because the group is healthy. A rollout is about to restart the servers, and can install their engine first.
func (v *view) updatedEngineWarnings() (warnings []string) {
	if v.fleetState.InRollout(v.g.Name) {
		return nil
	}
	servers := filter(live(v.servers), func(m *member) bool {
		installed, running := v.engineOn(m.node), m.inst.Redis.Version
		otherVersion := installed != "" && running != "" && installed != running
		return m.inst.DeletedBinary || m.inst.Under == "" && otherVersion
	})
	sentinels := filter(live(v.sentinels), func(m *member) bool { return m.inst.DeletedBinary })
	warn := func(members []*member, kind, advice string) {
		if len(members) > 0 {
			warnings = append(warnings, fmt.Sprintf("the engine was updated on %s, but the old binary is still in use by %s; %s",
				text.List(slices.Compact(nodesOf(members))), text.Count(len(members), kind), advice))
		}
	}
	warn(servers, "server", "run: redfleet restart "+v.g.Name)
	warn(sentinels, "sentinel", "restart one sentinel at a time")
	return warnings
}

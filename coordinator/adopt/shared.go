package adopt

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// hasSharedSentinels reports whether any of the group's sentinels monitors another master. If so, all stay
// unmanaged and the group gets its own.
func (s *search) hasSharedSentinels() bool {
	return slices.ContainsFunc(s.sentinels, func(v sentinelView) bool { return max(v.Sentinel.Watches, len(v.Sentinel.Masters)) > 1 })
}

// addSharedSentinel records a shared sentinel that the group will leave.
func (s *search) addSharedSentinel(v sentinelView) {
	if s.out.Adoption.Shared == nil {
		s.out.Adoption.Shared = &fleet.Shared{}
	}
	marks := s.out.Adoption.Shared
	marks.Sentinels = append(marks.Sentinels, fleet.Member{Node: v.node, Addr: v.nodeInstance.Addr, ID: v.Sentinel.MyID})
}

// ownPort returns the first port for the group's own sentinels that is not known to be in use.
func (s *search) ownPort(state fleet.State) int {
	taken := map[int]bool{}
	for _, i := range s.all {
		taken[i.Addr.Port] = true
	}
	if state.Spec != nil {
		for _, g := range state.Spec.Spec.WithDefaults().Groups {
			taken[g.Port], taken[g.Sentinel.Port] = true, true
		}
	}
	port := cmp.Or(s.ask.SentinelPort, s.sentinels[0].nodeInstance.Addr.Port)
	for taken[port] {
		port++
	}
	return port
}

// alias returns the host name that replicas use for the master, or "" if they use its address.
func (s *search) alias() (name string) {
	for _, i := range s.servers {
		if i.Redis == nil || i.Redis.Alias == "" {
			continue
		}
		if name != "" && name != i.Redis.Alias {
			s.refuse("the replicas know their master by two names, %s and %s; set the same name on all with REPLICAOF", name, i.Redis.Alias)
		}
		name = i.Redis.Alias
	}
	return name
}

// checkBinary checks that the agent's engine, which runs instance after the takeover, can read instance's data.
func (s *search) checkBinary(instance nodeInstance, engines []fleet.EngineReport) {
	if instance.Program == "" {
		return
	}
	i := slices.IndexFunc(engines, func(e fleet.EngineReport) bool { return e.Name == instance.Engine && e.Problem == "" })
	if i < 0 || fleet.SeriesNumber(engines[i].Version) < fleet.SeriesNumber(instance.Version) {
		s.refuse("%s on %s runs %s %s, but the agent has no engine of that version or newer: set %s_server = %q in its agent.toml, "+
			"and restart redfleet-agent",
			instance.Unit, instance.node, instance.Engine, instance.Version, instance.Engine, instance.Program)
	} else if engines[i].Version != instance.Version {
		s.warn("%s on %s runs %s %s, but will run %s under redfleet's unit; to keep the current version, set %s_server = %q in the node's agent.toml",
			instance.Unit, instance.node, instance.Engine, instance.Version, engines[i].Version, instance.Engine, instance.Program)
	}
}

// Clients describes the clients of each shared sentinel that still monitors a group. Which master
// they query is unknown.
func Clients(state fleet.State, shared *fleet.Shared) (out []string) {
	for _, m := range shared.Watching() {
		for _, u := range state.Reports[m.Node].Report.Foreign {
			if u.Addr == m.Addr && u.Sentinel != nil && len(u.Sentinel.Clients) > 0 && state.Reports[m.Node].Alive {
				out = append(out, fmt.Sprintf("the shared sentinel at %s has clients from %s", m.Addr, text.List(u.Sentinel.Clients)))
			}
		}
	}
	return out
}

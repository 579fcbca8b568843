package fleet

import (
	"fmt"
	"slices"
)

// BusProtection is the directive with which an engine refuses to run a cluster bus without TLS. Redis 8.12 turns it on
// by default. Patch releases of earlier series have it too, and other versions reject it.
const BusProtection = "cluster-bus-port-protected-mode"

// ProtectsBus reports whether e's version is known to turn BusProtection on by default.
func (e EngineReport) ProtectsBus() bool {
	return e.Name == EngineRedis && SeriesNumber(e.Version) > 810
}

// HasOpenBus reports whether g is a cluster whose bus accepts any peer.
func (g GroupSpec) HasOpenBus() bool { return g.Topology == Cluster && g.TLS != TLSOn }

// NewestTested returns the newest release series of an engine that .ci/engines tests.
func NewestTested(name string) string {
	if name == EngineValkey {
		return "9.1"
	}
	return "8.8"
}

// EngineWarnings describes the risks of the engines that g runs, or would run after a restart. An open bus is reported
// for a new group, and for an engine whose protection the agents turn off.
func (st State) EngineWarnings(g GroupSpec) (warnings []string) {
	newest := st.newestEngine(g)
	if tested := NewestTested(g.Engine); SeriesNumber(newest.Version) > SeriesNumber(tested) {
		warnings = append(warnings, fmt.Sprintf("%s is newer than any version tested with this redfleet (up to %s); "+
			"upgrade redfleet, or try a failover and a restore before you rely on it", newest, tested))
	}
	if g.HasOpenBus() && (newest.ProtectsBus() || !st.hasSpecOf(g.Name)) {
		warnings = append(warnings, "the cluster bus is unauthenticated, so any host that reaches it can take over the "+
			`cluster; set tls = "on", or restrict the bus ports (server port + 10000) to the cluster's nodes`)
	}
	return append(warnings, st.EngineBugWarnings(g.Name)...)
}

func (st State) hasSpecOf(group string) bool {
	return st.Spec != nil && slices.ContainsFunc(st.Spec.Spec.Groups, func(g GroupSpec) bool { return g.Name == group })
}

// newestEngine returns the newest series of g's engine that is running, installed for it, or requested.
func (st State) newestEngine(g GroupSpec) EngineReport {
	var versions []string
	for _, node := range g.Nodes {
		if running, _ := st.RunningEngine(node, g.Name); running.Name == g.Engine {
			versions = append(versions, running.Version)
		}
		report := st.Reports[node].Report
		installed, _ := report.Engine(g.EngineSpec())
		versions = append(versions, installed)
	}
	bySeries := func(a, b string) int { return SeriesNumber(a) - SeriesNumber(b) }
	return EngineReport{Name: g.Engine, Version: slices.MaxFunc(append(versions, g.EngineVersion), bySeries)}
}

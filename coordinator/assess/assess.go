// Package assess computes a group's health: its state, its master and the results of the `redfleet
// verify` checks.
//
// An assessment is a pure function of the fleet's records and the time at which they were read. It
// is never stored, so status, verify and the coordinator agree, and status works without a
// coordinator.
//
// A dead node leaves a stale report, so later reports from its peers take precedence. See
// evidence.go.
//
// Two masters are reported only if the other server is demonstrably alive, and not during a switchover or for 5 s
// afterwards.
//
// Rejected writes are inferred from INFO and ACL GETUSER. Memory and maxclients errors are intermittent and stay
// reported for 5 s. A missing ACL permission for a single command is not detected.
//
// Problems finds what needs an operator. It reports causes rather than each failed check, and ignores what an operation
// or drain explains. The rules in packaging/prometheus/alerts.yml, one per kind, define how long a problem must last.
package assess

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Group assesses one group. A group that the spec does not name is assessed as
// far as records and reports allow.
func Group(state fleet.State, name string) fleet.Assessment {
	g, ok := specOf(state, name)
	if !ok {
		return orphan(state, name)
	}
	v := newView(state, g)
	checks := v.check()
	a := fleet.Assessment{
		Name:      g.Name,
		Topology:  g.Topology,
		Replicas:  v.replicas(),
		Sentinels: v.sentinelList(),
		Quorum:    v.quorum(),
		Unheard:   v.nodesInUnknownState(),
		Drained:   state.DrainedIn(g.Name),
		Warnings:  state.EngineWarnings(g),
		Site:      v.siteStatus(),
		InSync:    v.inSync,
		Progress:  v.progress(),
		Checks:    checks,
	}
	if state.Groups[name].UserList.Open == fleet.DefaultOpen {
		a.Warnings = append(a.Warnings, fleet.OpenWarning)
	}
	a.Warnings = append(a.Warnings, v.updatedEngineWarnings()...)
	a.Warnings = append(a.Warnings, v.slowDiskWarnings()...)
	a.Warnings = append(a.Warnings, v.replicaErrorWarnings()...)
	a.Warnings = append(a.Warnings, v.replicaWriteWarnings()...)
	a.Warnings = append(a.Warnings, v.zoneWarnings()...)
	a.Warnings = append(a.Warnings, cutoverWarnings(state.Groups[name].Cutover)...)
	a.Warnings = append(a.Warnings, state.PreferenceWarnings(g)...)
	a.Warnings = append(a.Warnings, health.MemoryWarnings(state, g)...)
	servers := capacities(state, g.Name, g.AllNodes())
	a.Warnings, a.Evicting = append(a.Warnings, capacityWarnings(servers)...), slices.ContainsFunc(servers, isEvicting)
	if v.master != nil {
		a.Master = &fleet.MasterStatus{Node: v.master.node, Addr: v.master.addr}
	}
	if v.rec != nil {
		a.CredentialsVersion, a.TLS = v.rec.CredentialsVersion, v.rec.TLS.Status(v.g.Port)
		a.Adopted, a.Users = v.adopted(), fleet.UserNames(v.rec.UserList.Users)
	}
	if !v.site.Dormant() { // the active site takes the backups
		a.Backup = g.Backup.Status(state.Groups[name], state.Now)
	}
	if limit := health.MemoryLimit(state, g); limit.Bytes > 0 {
		a.MaxMemory = &limit
	}
	a.Certificates = v.certificates()
	a.Indispensable = v.indispensableZones()
	for _, node := range g.AllNodes() {
		if zone := state.ZoneOf(node); zone != "" {
			if a.Zones == nil {
				a.Zones = map[string]string{}
			}
			a.Zones[node] = zone
		}
	}
	v.addShards(&a)
	a.State, a.Reason = v.state(checks)
	if phrases := v.unmentionedProgress(a.Reason); len(phrases) > 0 {
		a.Reason = strings.TrimSuffix(a.Reason, ".") + ". " + strings.Join(phrases, "; ") + "."
	}
	a.Preference = preference(state, g, a)
	return a
}

// Fleet assesses the groups in spec order, followed by groups found only in records or reports,
// sorted by name.
func Fleet(state fleet.State) []fleet.Assessment {
	var names []string
	if state.Spec != nil {
		for _, g := range state.Spec.Spec.Groups {
			names = append(names, g.Name)
		}
	}
	names = append(names, orphans(state, names)...)
	parts, out := state.Parts(), make([]fleet.Assessment, 0, len(names))
	for _, name := range names {
		out = append(out, Group(parts.Of(name), name))
	}
	return out
}

// Verified reports whether all checks pass. The services check is ignored during bootstrap, because
// agents register only serving instances.
func Verified(a fleet.Assessment) bool {
	forming := a.State == fleet.GroupStarting || a.State == fleet.GroupVerifying
	failed := func(c fleet.Check) bool { return !c.OK && (!forming || c.Name != CheckServices) }
	return len(a.Checks) > 0 && !slices.ContainsFunc(a.Checks, failed)
}

func specOf(state fleet.State, name string) (fleet.GroupSpec, bool) {
	if state.Spec == nil {
		return fleet.GroupSpec{}, false
	}
	spec := state.Spec.Spec.WithDefaults()
	g, ok := spec.Group(name)
	return withActualMembers(state, g), ok
}

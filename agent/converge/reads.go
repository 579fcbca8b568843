package converge

import (
	"github.com/redfleet/redfleet/internal/fleet"
)

// A replica that lacks its group's data would tell clients that existing keys are missing. It therefore runs with
// replica-serve-stale-data no, and refuses reads, until it has synced or is master. Memory.AwaitsData records that the
// value is the agent's and not the operator's.

// SpecSetsStaleReads reports whether the spec has its own value of replica-serve-stale-data, which then always applies.
func SpecSetsStaleReads(g *fleet.InstanceGoal) bool {
	return g.Config.Value("replica-serve-stale-data", "slave-serve-stale-data") != ""
}

// lacksGroupData reports whether a stopped server's files are empty, or are not the copy that it last served: they come
// from an earlier membership or from elsewhere, or a cache's last full sync left them. The files of a forming group
// count as its data, because the probe key must stay readable.
func lacksGroupData(g *fleet.InstanceGoal, in Instance) bool {
	m := in.Memory
	neverSynced := m.ReplID == "" || m.Retired || m.AwaitsData
	return !in.Disk.Dataset.Present || g.Seed == nil && (neverSynced || leftBySync(g, in))
}

// AwaitsData returns the next value of Memory.AwaitsData for a running server. Besides ending the wait, it starts one
// for an empty replica that was not started as such, for example a demoted master.
func AwaitsData(g *fleet.InstanceGoal, in Instance) bool {
	switch r := in.Redis; {
	case SpecSetsStaleReads(g):
		return false
	case r.Loading:
		return in.Memory.AwaitsData
	case r.Role == fleet.RoleMaster, r.LinkUp:
		return false
	default:
		return in.Memory.AwaitsData || r.Empty && r.LinkDownFor < 0
	}
}

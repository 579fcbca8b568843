package spare

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// packagedUnit matches the units that distributions start on installation. An agent disables them if they are unused.
var packagedUnit = regexp.MustCompile(`^(redis|valkey)(-server|-sentinel)?\.service$`)

// candidates returns the spares that no group lists. Those in the lost node's zone come first, and then those that
// have most of its labels.
func (l Lost) candidates(state fleet.State) []string {
	spares := slices.DeleteFunc(slices.Sorted(maps.Keys(state.Reports)), func(node string) bool {
		return !state.IsSpare(node) || slices.ContainsFunc(state.Spec.Spec.Groups, func(g fleet.GroupSpec) bool { return slices.Contains(g.AllNodes(), node) })
	})
	lost := state.Reports[l.Node].Report
	differences := func(node string) (n int) {
		r := state.Reports[node].Report
		if r.Zone != lost.Zone {
			n = len(lost.Labels) + 1
		}
		for key, value := range lost.Labels {
			if r.Labels[key] != value {
				n++
			}
		}
		return n
	}
	slices.SortStableFunc(spares, func(a, b string) int { return cmp.Compare(differences(a), differences(b)) })
	return spares
}

// whyUnfit checks what an operator would before choosing a node. The operations add their own checks.
func (l Lost) whyUnfit(state fleet.State, spare string) string {
	r, lost := state.Reports[spare].Report, state.Reports[l.Node].Report
	switch {
	case !health.IsOnline(state, spare):
		return "it is offline"
	case r.Problem != "":
		return r.Problem
	case r.Memory < lost.Memory/10*9: // equal hosts report slightly different amounts
		return fmt.Sprintf("it has %s of memory, and %s has %s", text.Bytes(r.Memory), l.Node, text.Bytes(lost.Memory))
	}
	for _, u := range r.Foreign {
		needed := slices.ContainsFunc(state.Goals[l.Node].Instances, func(i fleet.InstanceGoal) bool {
			return i.Assigned != fleet.Held && i.Addr.Port == u.Addr.Port
		})
		if needed && (u.Password != "" || !packagedUnit.MatchString(u.Unit)) {
			return fmt.Sprintf("%s uses port %d", u.Unit, u.Addr.Port)
		}
	}
	for _, g := range l.Groups {
		if why := whyUnfitFor(state, g, lost, r); why != "" {
			return why
		}
	}
	return ""
}

// whyUnchecked returns a reason unless the spare has passed preflight for the lost node's instances. Its agent would
// otherwise refuse to install them after the groups have changed their members.
func (l Lost) whyUnchecked(spare fleet.Report) string {
	switch failed, finished := spare.SpareChecks[l.Node]; {
	case !finished:
		return "it has not finished its preflight checks yet"
	case failed != "":
		return "it fails preflight: " + failed
	}
	return ""
}

func whyUnfitFor(state fleet.State, g fleet.GroupSpec, lost, spare fleet.Report) string {
	has, _ := spare.Engine(g.EngineSpec())
	had, _ := lost.Engine(g.EngineSpec())
	zoneTaken := spare.Zone == "" || slices.ContainsFunc(g.AllNodes(), func(node string) bool { return state.Reports[node].Report.Zone == spare.Zone })
	switch {
	case has != "" && had != "" && fleet.Series(has) != fleet.Series(had):
		return fmt.Sprintf("it has %s %s, and %s has %s", g.Engine, has, lost.Node, had)
	case lost.Zone != "" && spare.Zone != lost.Zone && zoneTaken:
		return fmt.Sprintf("it is neither in zone %s nor in a zone that is new to group %s", lost.Zone, g.Name)
	case g.Sentinel.Announce == fleet.AnnounceHostname && spare.Hostname == "":
		return "it has no announce_hostname, which group " + g.Name + " needs"
	}
	for _, i := range spare.Instances {
		if i.Group == g.Name && i.GroupID != state.Groups[g.Name].ID && i.Dataset != nil && i.Dataset.Present {
			return fmt.Sprintf("its directory %s has other data, which a sync would overwrite; move it away", i.ID)
		}
	}
	return ""
}

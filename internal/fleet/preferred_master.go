package fleet

import (
	"cmp"
	"slices"
	"time"
)

// DefaultReturnAfter is the default of PreferredMasterSpec.ReturnAfter. minReturnAfter is low enough for tests.
const (
	DefaultReturnAfter = Duration(5 * time.Minute)
	minReturnAfter     = Duration(5 * time.Second)
)

// PreferredMasterSpec says where the master of a Sentinel group belongs.
type PreferredMasterSpec struct {
	// Nodes are the nodes that should run the master. Use either this or `zone`.
	Nodes []string `toml:"nodes,omitempty" json:"nodes,omitempty"`
	// Zone is the zone whose nodes should run the master.
	Zone string `toml:"zone,omitempty" json:"zone,omitempty"`
	// ReturnAfter is how long a master stays elsewhere before a switchover returns it, at least 5s. Each return that
	// does not last doubles the wait. Default: `"5m"`.
	ReturnAfter Duration `toml:"return_after,omitzero" json:"return_after,omitempty"`
}

// IsSet reports whether the spec names a place for the master.
func (p PreferredMasterSpec) IsSet() bool { return len(p.Nodes) > 0 || p.Zone != "" }

// Wait returns ReturnAfter, or its default.
func (p PreferredMasterSpec) Wait() time.Duration {
	return cmp.Or(p.ReturnAfter, DefaultReturnAfter).Std()
}

// PreferredNodes returns the nodes of g on which its master belongs.
func (st State) PreferredNodes(g GroupSpec) []string {
	p := g.PreferredMaster
	return slices.DeleteFunc(slices.Clone(g.Nodes), func(node string) bool {
		return !slices.Contains(p.Nodes, node) && (p.Zone == "" || st.ZoneOf(node) != p.Zone)
	})
}

func (v *validator) preferredMaster(path string, g GroupSpec) {
	switch p := g.PreferredMaster; {
	case !p.IsSet() && p.ReturnAfter == 0:
	case g.Topology != Sentinel:
		v.errorf(path, "preferred_master only applies to a Sentinel group; remove it")
	case !p.IsSet():
		v.errorf(path, "preferred_master names no place; set nodes or zone")
	case len(p.Nodes) > 0 && p.Zone != "":
		v.errorf(path+".zone", "set either nodes or zone, not both")
	case p.ReturnAfter != 0 && p.ReturnAfter < minReturnAfter:
		v.errorf(path+".return_after", "%s is too short; use at least %q", p.ReturnAfter, minReturnAfter)
	}
}

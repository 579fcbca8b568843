package restore

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// portStep is how far a new group's ports are moved where they are taken.
const portStep = 10

// GroupLike is a new group of a spec, with the topology, engine and settings of one that was backed up. It has its own
// password and names, ports that are free on its nodes, and no schedule of backups.
func GroupLike(was fleet.GroupSpec, name string, nodes []string, in fleet.Spec) fleet.GroupSpec {
	g := was
	g.Name, g.Nodes, g.Place, g.Service, g.Prefer, g.Password, g.Backup = name, nodes, nil, "", "", fleet.PasswordSpec{}, fleet.BackupSpec{}
	g.Sentinel.Nodes, g.Sentinel.MasterName, g.Sentinel.Quorum, g.Sentinel.Open = nil, "", 0, false
	g = fleet.Spec{Fleet: in.Fleet, Groups: []fleet.GroupSpec{g}}.WithDefaults().Groups[0]
	problems := func(g fleet.GroupSpec) int {
		_, errs := fleet.Spec{Fleet: in.Fleet, Groups: append(slices.Clone(in.Groups), g)}.WithDefaults().Validate()
		return len(errs)
	}
	best, fewest := g, problems(g)
	for range 200 {
		if fewest == 0 {
			break
		}
		if g.Port += portStep; g.Sentinel.Port != 0 {
			g.Sentinel.Port += portStep
		}
		if n := problems(g); n < fewest {
			best, fewest = g, n
		}
	}
	return best
}

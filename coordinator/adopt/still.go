package adopt

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Still tells whether the group runs as it did when it was marked: each instance
// under the same unit at the same address, nothing refused, and one master, which it
// gives. A failover in between is no difference.
func Still(w fleet.World, g fleet.GroupSpec, marks fleet.Adoption) (master fleet.AdoptedInstance, ok bool) {
	f := Again(w, g, marks)
	if len(f.Refused) > 0 || len(f.Adoption.Instances) != len(marks.Instances) || !slices.Equal(f.Adoption.Shared.Watching(), marks.Shared.Watching()) {
		return master, false
	}
	for _, i := range marks.Instances {
		at := slices.IndexFunc(f.Adoption.Instances, func(now fleet.AdoptedInstance) bool {
			now.Alias = i.Alias // which ends with a failover
			return now == i
		})
		if at < 0 {
			return master, false
		}
		if f.Instances[at].Role == fleet.RoleMaster {
			master, ok = i, true
		}
	}
	return master, ok
}

// Again looks once more at a group that is marked.
func Again(w fleet.World, g fleet.GroupSpec, marks fleet.Adoption) Finding {
	w.Spec = nil // the group is in it by now; what is asked is whether it is as it was found
	ask := Ask{Fleet: "any", Group: g.Name, MasterName: g.Sentinel.MasterName}
	if len(marks.Instances) > 0 {
		ask.Server = marks.Instances[0].Addr
	}
	return Find(w, ask)
}

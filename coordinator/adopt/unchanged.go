package adopt

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Still returns the group's master and reports whether the group still matches marks: the same
// units and addresses, with nothing refused. An intervening failover is allowed.
func Still(state fleet.State, g fleet.GroupSpec, marks fleet.Adoption) (master fleet.AdoptedInstance, ok bool) {
	f := Again(state, g, marks)
	if len(f.Refused) > 0 || len(f.Adoption.Instances) != len(marks.Instances) || !slices.Equal(f.Adoption.Shared.Watching(), marks.Shared.Watching()) {
		return master, false
	}
	for _, i := range marks.Instances {
		at := slices.IndexFunc(f.Adoption.Instances, func(now fleet.AdoptedInstance) bool {
			now.Alias = i.Alias    // a failover clears the alias
			if i.From.Bind == "" { // an older command or agent records none
				now.From.Bind = ""
			}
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

// Again repeats Find for a group marked for adoption.
func Again(state fleet.State, g fleet.GroupSpec, marks fleet.Adoption) Finding {
	state.Spec = nil // the spec now has the group, which Find would refuse
	ask := Ask{Fleet: "any", Group: g.Name, MasterName: g.Sentinel.MasterName, AllowNoPassword: g.OpensDefault(), confirmed: true}
	if len(marks.Instances) > 0 {
		ask.Server = marks.Instances[0].Addr
	}
	f := Find(state, ask)
	if len(f.Refused) == 0 && !f.securedAs(g, marks) {
		f.Refused = append(f.Refused, "its users or TLS settings differ from the spec")
	}
	if len(f.Refused) == 0 && f.Adoption.SentinelPassword != marks.SentinelPassword {
		f.Refused = append(f.Refused, "the password of its sentinels has changed")
	}
	return f
}

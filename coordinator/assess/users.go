package assess

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// usersDrift checks that each instance has the spec's users, unmodified. checkCredentials covers
// delivery of the secret that defines them.
func (v *view) usersDrift(f *finding) {
	if v.rec == nil {
		return
	}
	switch has := v.rec.UserList; {
	case v.fleetState.ChangesUsers(v.g.Name):
		f.fail("the latest user changes have not reached every instance yet")
		return
	case v.rec.Phase == fleet.PhaseServing && len(has.Users) > 0 && len(v.g.Users) == 0:
		f.fail("the group has the users " + text.List(fleet.UserNames(has.Users)) + ", but the stored spec has none" + seeSpecHistory +
			"; to keep them, apply a spec that lists them; a spec without them deletes them")
	case v.rec.Phase == fleet.PhaseServing && (!fleet.SameUsers(has.Users, v.g.Users) || !slices.Equal(has.Default, v.g.DefaultRules()) ||
		(has.Open != "") != v.g.OpensDefault()):
		f.fail("the group's users differ from the spec; see redfleet operations --all for the cause, and run redfleet apply to retry")
	case has.Any():
		f.seen += "; users match on " + text.Count(len(live(v.servers))+len(live(v.sentinels)), "instance")
	}
	var found []string
	for _, m := range slices.Concat(live(v.servers), live(v.sentinels)) {
		if u := m.inst.Users; u != nil && len(u.ManualChanges) > 0 {
			found = append(found, "users changed manually in "+string(m.id)+" on "+m.node+": "+
				strings.Join(u.ManualChanges, ", "))
		}
	}
	if len(found) > 0 {
		f.fail(strings.Join(found, "; "), "(redfleet apply --settings", v.g.Name, "reverts changed users; ACL DELUSER deletes a user)")
	}
}

package adopt

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// restrictDefault puts the servers' rules for the default user into the spec, and returns the servers without that
// user. Internal users stay off, because unmoved instances lack them.
func (s *search) restrictDefault(servers []nodeInstance) (rest []nodeInstance) {
	for _, i := range servers {
		want, _ := userOf(servers[0], "default")
		if has, _ := userOf(i, "default"); !fleet.SameRules(has.Commands, want.Commands) {
			s.refuse("%s on %s and %s on %s deny different commands to the user default (%q and %q); give them the same "+
				"ACL rules and rename-command lines", servers[0].Unit, servers[0].node,
				i.Unit, i.node, strings.Join(want.Commands, " "), strings.Join(has.Commands, " "))
		}
		s.out.Spec.DefaultUser = fleet.DefaultRules(want.Commands).Spec()
		i.Users = slices.DeleteFunc(slices.Clone(i.Users), func(u fleet.UnmanagedUser) bool { return u.Name == "default" })
		rest = append(rest, i)
	}
	if s.out.Spec.DefaultUser != nil {
		s.out.Spec.OwnUsers = new(false)
	}
	if s.isOpen() {
		s.out.Spec.DefaultUser = s.out.Spec.DefaultUser.Opened()
	}
	if s.out.Spec.DefaultUser == nil {
		return rest
	}
	for _, i := range servers {
		if !fleet.HasUsers(i.Version) {
			s.refuse("%s on %s runs %s %s, but redfleet needs 7.0 or later to keep commands disabled or to introduce a password: upgrade it first",
				i.Unit, i.node, i.Engine, i.Version)
		}
	}
	return rest
}

package coordinator

import (
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// withUsers adds the spec's users to a new group's secret, so that its first server has them.
func (t *term) withUsers(w fleet.State, sec fleet.Secret) (fleet.Secret, error) {
	spec := w.Spec.Spec.WithDefaults()
	g, _ := spec.Group(sec.Group)
	own := g.WantsOwnUsers()
	if len(g.Users) == 0 && own == fleet.NoOwnUsers {
		return sec, nil
	}
	sec.Changed, sec.Users = sec.Version, &fleet.Users{Change: sec.Version, Own: own}
	return rotation.WithUsers(sec, g.Users, w.Spec.Passwords, &secretStore{t: t, w: w})
}

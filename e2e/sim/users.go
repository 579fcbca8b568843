package sim

import (
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ChangeUsers sets the number of users in group "main" to Target: "0", "1" (the default) for "app",
// or "2" to add "reader". If there are any, redfleet logs in with its own users.
const ChangeUsers Kind = "change-users"

// appUser is the user that one client of each proxy logs in as.
const appUser = "app"

func (w *World) changeUsers(e Event) command {
	users := []fleet.UserSpec{
		{Name: appUser, Commands: []string{"+@read", "+@write", "+ping"}, Keys: []string{"~" + proxiedKey + "*"}},
		{Name: "reader", Commands: []string{"+@read"}, Keys: []string{"~*"}},
	}
	count, err := strconv.Atoi(e.Target)
	if err != nil {
		count = 1
	}
	return w.applyEdit(func(g *fleet.GroupSpec) { g.Users = slices.Clone(users[:min(count, len(users))]) })
}

package connect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// endpointWarnings returns why an endpoint may not work for a user, which is empty for the group password.
func endpointWarnings(state fleet.State, g fleet.GroupSpec, e Endpoint, user string) []string {
	users := state.Groups[g.Name].UserList
	rules := append([]string{fleet.AllCommands}, users.Default...)
	if i := slices.IndexFunc(users.Users, func(u fleet.UserSpec) bool { return u.Name == user }); i >= 0 {
		rules = users.Users[i].Rules()
	}
	switch {
	case e.Via == viaMaster:
		return []string{"this is the address of the current master, which does not survive a failover; for applications, run a proxy"}
	case e.Via == viaCluster && !mayQuerySlotMap(rules):
		return []string{fmt.Sprintf(`user %q may not query the slot map, which cluster clients do first; `+
			`add "+cluster|slots", "+cluster|shards" and "+cluster|nodes" to its commands, or use a proxy`, cmp.Or(user, "default"))}
	case user == "":
		return nil
	}
	behind := map[string]fleet.ProxyRecord{}
	for _, name := range e.proxies {
		behind[name] = state.Proxies[name]
	}
	state.Proxies = behind
	return state.ProxyWarnings(fleet.Spec{Groups: []fleet.GroupSpec{g}})
}

// mayQuerySlotMap reports whether ACL rules allow one of the commands that return the slot map. Unlike apply, it cannot
// ask an engine, but these commands belong to no category except @slow.
func mayQuerySlotMap(rules []string) bool {
	return slices.ContainsFunc([]string{"cluster|slots", "cluster|shards", "cluster|nodes"}, func(command string) (allowed bool) {
		for _, rule := range rules {
			switch strings.ToLower(rule) {
			case "allcommands", "+@all", "+@slow", "+cluster", "+" + command:
				allowed = true
			case "nocommands", "-@all", "-@slow", "-cluster", "-" + command:
				allowed = false
			}
		}
		return allowed
	})
}

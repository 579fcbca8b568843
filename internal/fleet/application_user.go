package fleet

import (
	"slices"
	"strings"
)

// ApplicationUser returns the user that `redfleet init` writes, which may do everything except administer the server.
// Client libraries need ROLE and CLIENT LIST, and PSUBSCRIBE with arbitrary patterns needs all channels.
func ApplicationUser() UserSpec {
	return UserSpec{Name: "app", Commands: []string{AllCommands, "-@admin", "+role", "+client|list"},
		Keys: []string{"~*"}, Channels: []string{"&*"}}
}

// afterApplicationRules returns the command rules of u that follow those of ApplicationUser, if it begins with them.
func (u UserSpec) afterApplicationRules() (rest []string, found bool) {
	rules, first := UserSpec{Commands: u.Commands}.Rules(), ApplicationUser().Commands
	if len(rules) < len(first) || !slices.Equal(rules[:len(first)], first) {
		return nil, false
	}
	return rules[len(first):], true
}

// UserForApplications returns the name of ApplicationUser if the group has it, and otherwise "". A user that only has
// the same name may lack permissions on which the group's applications rely.
func (l UserList) UserForApplications() string {
	for _, u := range l.Users {
		if _, found := u.afterApplicationRules(); found && u.Name == ApplicationUser().Name && !u.Certificate {
			return u.Name
		}
	}
	return ""
}

// SentinelChannelGuard returns the rules that servers add to a user like ApplicationUser, so that it cannot announce
// another master to the sentinels. It returns nil if the user's own rules decide where it may publish.
func (u UserSpec) SentinelChannelGuard() []string {
	rest, found := u.afterApplicationRules()
	coversPublish := func(rule string) bool {
		return !strings.ContainsAny(rule[:1], "+-") || denies("-"+rule[1:], "publish @pubsub @fast @all")
	}
	if !found || !slices.Equal(u.Channels, ApplicationUser().Channels) || slices.ContainsFunc(rest, coversPublish) {
		return nil
	}
	// An ACL cannot exclude a channel, so a selector lists every way in which a name can differ from the prefix.
	const prefix = "__sentinel"
	rules := []string{"-publish", "(resetchannels"}
	for i, c := range prefix {
		rules = append(rules, "&"+prefix[:i], "&"+prefix[:i]+"[^"+string(c)+"]*")
	}
	return append(rules, "+publish)")
}

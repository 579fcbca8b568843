package apply

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// accessOf returns the password rules and permissions of a user on the instance. On a sentinel, applications have the
// same login but may only query. An adopted user keeps what it had there, even if that is nothing, in which case it
// becomes an ordinary user with its first password from redfleet.
func (t Target) accessOf(u fleet.User) (hashes, rights []string) {
	passwords := t.Rotated.OfUsers[u.Name]
	for _, p := range passwords {
		hashes = append(hashes, p.Hashes()...)
	}
	adopted := len(passwords) > 0 && !slices.ContainsFunc(passwords, func(p secret.Password) bool { return !p.IsHashed() })
	switch {
	case t.Goal.Kind != fleet.KindSentinel:
		return hashes, u.Rules()
	case adopted || u.Sentinel != nil:
		return hashes, u.Sentinel
	}
	return hashes, redis.SentinelClientPermissions()
}

// ChangedSinceAdoption describes how the users of an instance under its old unit differ from the group's.
func (t Target) ChangedSinceAdoption(live map[string]string) (found []string) {
	others := maps.Clone(live)
	delete(others, "default")
	// The rule for a command that the old file disables exists only in the spec.
	enabled := func(rules []string) []string {
		return slices.DeleteFunc(slices.Clone(rules), func(rule string) bool {
			return rule[0] == '-' && slices.Contains(t.defaultRules(), rule)
		})
	}
	for _, u := range t.Rotated.Users.Copy().All {
		hashes, rights := t.accessOf(u)
		rules, there := others[u.Name]
		delete(others, u.Name)
		switch is := redis.ParseUser(u.Name, rules); {
		case !there && (len(rights) == 0 || slices.Equal(enabled(rights), []string{fleet.NoCommands})):
		case !there:
			found = append(found, "user "+u.Name+" was deleted, but returns when the instance moves")
		case is.Unsupported != "" || !slices.Equal(is.Hashes, hashes) || !fleet.SameRules(enabled(is.Rules()), enabled(rights)):
			found = append(found, "user "+u.Name+" was changed, but reverts when the instance moves")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		found = append(found, fmt.Sprintf("user %.63q is not in the spec", name))
	}
	return found
}

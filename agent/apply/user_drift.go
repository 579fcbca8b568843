package apply

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
)

// AppliedUsers records the users that redfleet set on a process, as pairs of a name and a digest of the
// rules that the engine lists. Engines format rules differently, so the spec's text cannot be
// compared.
type AppliedUsers string

func userDigests(users []redis.User, live map[string]string) AppliedUsers {
	var words []string
	for _, u := range users {
		words = append(words, u.Name, digest(u.Name, live[u.Name]))
	}
	return AppliedUsers(strings.Join(words, " "))
}

func digest(name, rules string) string {
	if name == "default" { // its passwords are set later, and checked separately
		u := redis.ParseUser(name, rules)
		rules = fmt.Sprint(u.Rules(), u.Unsupported)
	}
	sum := sha256.Sum256([]byte(rules))
	return fmt.Sprintf("%x", sum[:4])
}

// ManualChanges describes the manual changes in live, and reports whether setting the users again would
// revert any. Unmanaged users are never deleted, because that would close their connections.
func (u AppliedUsers) ManualChanges(live map[string]string) (found []string, revertible bool) {
	others := maps.Clone(live)
	for pair := range slices.Chunk(strings.Fields(string(u)), 2) {
		name := pair[0]
		switch rules, there := live[name]; {
		case !there:
			found = append(found, "user "+name+" was deleted")
		case digest(name, rules) != pair[len(pair)-1]:
			found = append(found, "user "+name+" was changed to "+displayRules(rules))
		}
		delete(others, name)
	}
	revertible = len(found) > 0
	for _, name := range slices.Sorted(maps.Keys(others)) {
		if name != "default" && !site.IsMark(name) && !site.IsLogin(name) && !insync.IsNote(name) {
			found = append(found, fmt.Sprintf("user %.63q is not in the spec", name))
		}
	}
	return found, revertible
}

// displayRules formats ACL rules for display, without password hashes and default flags.
func displayRules(rules string) string {
	const most = 120
	all := strings.Fields(rules)
	words := slices.DeleteFunc(slices.Clone(all), func(rule string) bool { return rule[0] == '#' })
	passwords := len(all) - len(words)
	words = slices.DeleteFunc(words, func(rule string) bool {
		return rule == "sanitize-payload" || rule == "resetchannels" || rule == "alldbs"
	})
	text := strings.Join(words, " ")
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "") + "…"
	}
	return fmt.Sprintf("%q (passwords: %d)", text, passwords)
}

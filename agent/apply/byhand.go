package apply

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/site"
)

// Made stands for the users of a process as redfleet made them: each name with a digest of its engine's words for it.
// Engines word the same rules differently, so that no text of a spec could be held against them.
type Made string

func madeOf(users []redis.User, live map[string]string) Made {
	var words []string
	for _, u := range users {
		words = append(words, u.Name, digest(live[u.Name]))
	}
	return Made(strings.Join(words, " "))
}

func digest(rules string) string {
	sum := sha256.Sum256([]byte(rules))
	return fmt.Sprintf("%x", sum[:4])
}

// ByHand says what somebody has done to the users since. mends: making them again would undo some of it; a user of
// somebody else's is never taken away, since that ends its connections.
func (m Made) ByHand(live map[string]string) (found []string, mends bool) {
	others := maps.Clone(live)
	for pair := range slices.Chunk(strings.Fields(string(m)), 2) {
		name := pair[0]
		switch rules, there := live[name]; {
		case !there:
			found = append(found, "user "+name+" was taken away")
		case digest(rules) != pair[len(pair)-1]:
			found = append(found, "user "+name+" was changed to "+shown(rules))
		}
		delete(others, name)
	}
	mends = len(found) > 0
	for _, name := range slices.Sorted(maps.Keys(others)) {
		if name != "default" && !site.IsMark(name) && !site.IsLogin(name) {
			found = append(found, fmt.Sprintf("user %.63q is not in the spec", name))
		}
	}
	return found, mends
}

// shown are rules without the hashes of passwords, and without the flags that each user has.
func shown(rules string) string {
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

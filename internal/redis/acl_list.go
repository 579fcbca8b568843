package redis

import (
	"slices"
	"strings"
	"unicode"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ListedUser is an entry of ACL LIST.
type ListedUser struct {
	fleet.UserSpec
	Off, NoPass bool
	// Hashes are the sorted password rules with which it can log in. A disabled user has none.
	Hashes []string
	// Unsupported is the first rule that a spec cannot express, such as the start of a selector.
	Unsupported string
}

// ParseUser parses an entry of the result of Users.
func ParseUser(name, rules string) ListedUser {
	u := ListedUser{UserSpec: fleet.UserSpec{Name: name}}
	unsafe := func(r rune) bool { return r == '"' || r == '\'' || !unicode.IsPrint(r) }
	for rule := range strings.FieldsSeq(rules) {
		switch {
		case u.Unsupported != "":
		case strings.ContainsFunc(rule, unsafe):
			u.Unsupported = rule
		case rule[0] == '#':
			u.Hashes = append(u.Hashes, rule)
		case rule[0] == '~', rule[0] == '%':
			u.Keys = append(u.Keys, rule)
		case rule[0] == '&':
			u.Channels = append(u.Channels, rule)
		case rule[0] == '+', rule[0] == '-':
			u.Commands = append(u.Commands, rule)
		case rule == "off":
			u.Off = true
		case rule == "nopass":
			u.NoPass = true
		case !slices.Contains([]string{"on", "resetchannels", "alldbs", "sanitize-payload", "skip-sanitize-payload"}, rule):
			u.Unsupported = rule
		}
	}
	if slices.Sort(u.Hashes); u.Off {
		u.Hashes = nil
	}
	return u
}

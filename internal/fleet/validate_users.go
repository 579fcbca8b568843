package fleet

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// MaxUsers keeps a group's secret small: each of its agents keeps it, and offers it for a recovery.
const MaxUsers = 100

// manyErrors is more than anyone reads.
const manyErrors = 1000

var userName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

func usersWithDefaults(users []UserSpec) []UserSpec {
	users = slices.Clone(users)
	for i, u := range users {
		if !u.Certificate && u.Password == (PasswordSpec{}) {
			users[i].Password.Generate = true
		}
	}
	return users
}

func (v *validator) users(path string, g GroupSpec) {
	v.defaultUser(path, g)
	if len(g.Users) > MaxUsers {
		v.errorf(path+".user", "%d users exceed the limit of %d per group", len(g.Users), MaxUsers)
	}
	for i, u := range g.Users[:min(len(g.Users), MaxUsers)] {
		at := fmt.Sprintf("%s.user[%d]", path, i)
		switch {
		case u.Name == "":
			v.errorf(at+".name", "the user has no name; set one, as in name = \"shop\"")
		case len(u.Name) > maxLabelLength || !userName.MatchString(u.Name):
			v.errorf(at+".name", "%q is not a valid user name; use 1 to 63 letters, digits, dots, hyphens and underscores, starting "+
				"with a letter or digit", u.Name)
		case strings.EqualFold(u.Name, "default"):
			v.errorf(at+".name", "the default user has the group password, and its rules go in [group.default_user]; choose another name")
		case strings.HasPrefix(strings.ToLower(u.Name), OwnPrefix):
			v.errorf(at+".name", "names that begin with %s are reserved for redfleet's own users; choose another name", OwnPrefix)
		case slices.Contains(UserNames(g.Users[:i]), u.Name):
			v.errorf(at+".name", "the group already has a user %q; define each user once, with all its rules", u.Name)
		}
		v.userLogin(at, u, g)
		v.userRules(at, u)
	}
}

func (v *validator) userLogin(at string, u UserSpec, g GroupSpec) {
	v.password(at+".password", u.Password)
	switch {
	case u.Certificate && u.Password != PasswordSpec{}:
		v.errorf(at+".certificate", "certificate and password are both set; keep one")
	case u.Certificate && !g.UsesTLS():
		v.errorf(at+".certificate", "certificate authentication requires TLS; set tls = \"both\" or \"on\", or give the user a password")
	case g.Site != nil && u.Password.Generate:
		v.warnf(at+".password", "the other site generates a different password for this user; to share one, use password = { file = \"/path\" }")
	}
}

// userRules checks that each rule is in the right list. The engine validates the rule itself.
func (v *validator) userRules(at string, u UserSpec) {
	for _, list := range []struct {
		key, marks, example string
		words, rules        []string
	}{
		{"commands", "+-", `"+get", "+@read" or "-keys"`, []string{"allcommands", "nocommands"}, u.Commands},
		{"keys", "~%", `"~cart:*", or "%R~price:*" for read-only access`, []string{"allkeys"}, u.Keys},
		{"channels", "&", `"&news:*"`, []string{"allchannels"}, u.Channels},
	} {
		for n, entry := range list.rules {
			path := fmt.Sprintf("%s.%s[%d]", at, list.key, n)
			for rule := range strings.FieldsSeq(entry) {
				switch {
				case strings.ContainsAny(rule[:1], "><#!"): // do not quote a password
					v.errorf(path, "password rules are not allowed in a spec; use password = { file = \"/path\" }")
				case strings.ContainsFunc(rule, func(r rune) bool { return r == '"' || r == '\'' || !unicode.IsPrint(r) }):
					v.errorf(path, "%q contains a quote or a non-printable character, which would make redis.conf unreadable; use ? to "+
						"match any character", rule)
				case !strings.ContainsAny(rule[:1], list.marks) && !slices.Contains(list.words, strings.ToLower(rule)):
					v.errorf(path, "%q is not a valid rule for %s; use Redis ACL syntax: %s", rule, list.key, list.example)
				}
				if len(v.errs) > manyErrors { // one entry can hold a million rules
					break
				}
			}
		}
	}
	switch {
	case len(u.Commands) == 0:
		v.errorf(at+".commands", "the user cannot run any commands; allow some, as in commands = [\"+@read\", \"+@write\", \"-@dangerous\"]")
	case len(u.Keys)+len(u.Channels) == 0:
		v.warnf(at, "user %q has neither keys nor channels, so every command that uses one is denied; keys = [\"~*\"] allows all keys", u.Name)
	}
}

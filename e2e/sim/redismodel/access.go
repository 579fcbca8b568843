package redismodel

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// access is an ACL user.
type access struct {
	on     bool
	nopass bool
	hashes []string
	// commands, keys and channels are rules, as in +get, ~app:* and &news.
	commands, keys, channels []string
}

const defaultUser = "default"

// acl maps names to users.
type acl map[string]*access

// setUser applies rules to a user, all or none, and creates it if necessary.
func (users acl) setUser(name string, rules []string) error {
	var next access
	if was := users[name]; was != nil {
		next = access{was.on, was.nopass, slices.Clone(was.hashes), slices.Clone(was.commands), slices.Clone(was.keys), slices.Clone(was.channels)}
	}
	for _, word := range rules {
		if err := next.rule(word); err != nil {
			return err
		}
	}
	users[name] = &next
	return nil
}

func hashOf(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// setPassword applies requirepass to the default user (hazard C1).
func (a *access) setPassword(password string) {
	a.hashes, a.nopass = nil, password == ""
	if password != "" {
		a.hashes = []string{hashOf(password)}
	}
}

// rule applies one rule of ACL SETUSER or a user directive.
func (a *access) rule(word string) error {
	switch {
	case word == "reset":
		*a = access{}
	case word == "on":
		a.on = true
	case word == "off":
		a.on = false
	case word == "nopass":
		a.nopass, a.hashes = true, nil
	case word == "resetpass":
		a.nopass, a.hashes = false, nil
	case strings.HasPrefix(word, ">"):
		a.add(hashOf(word[1:]))
	case strings.HasPrefix(word, "#") && len(word) == 65:
		a.add(word[1:])
	case strings.HasPrefix(word, "<"):
		return a.remove(hashOf(word[1:]))
	case strings.HasPrefix(word, "!"):
		return a.remove(word[1:])
	default:
		return a.permit(word)
	}
	return nil
}

// permit applies a command, key or channel rule.
func (a *access) permit(word string) error {
	switch {
	case word == "sanitize-payload":
	case word == "allcommands", word == "+@all":
		a.commands = []string{"+@all"}
	case word == "-@all":
		a.commands = nil
	case word == "allkeys", word == "~*":
		a.keys = []string{"~*"}
	case word == "allchannels", word == "&*":
		a.channels = []string{"&*"}
	case word == "resetchannels":
		a.channels = nil
	case strings.HasPrefix(word, "+"), strings.HasPrefix(word, "-"):
		a.commands = append(a.commands, strings.ToLower(word))
	case strings.HasPrefix(word, "~"):
		a.keys = append(a.keys, word)
	case strings.HasPrefix(word, "&"):
		a.channels = append(a.channels, word)
	default:
		return fmt.Errorf("the model knows no ACL rule that begins with %.1q", word)
	}
	return nil
}

func (a *access) add(hash string) {
	a.nopass = false
	if !slices.Contains(a.hashes, hash) {
		a.hashes = append(a.hashes, hash)
	}
}

func (a *access) remove(hash string) error {
	at := slices.Index(a.hashes, hash)
	if at < 0 {
		return fmt.Errorf("The password you are trying to remove from the user does not exist")
	}
	a.hashes = slices.Delete(a.hashes, at, at+1)
	return nil
}

// line returns the user directive for CONFIG REWRITE.
func (a *access) line(name string) []string {
	words := []string{name, "on"}
	if !a.on {
		words[1] = "off"
	}
	if a.nopass {
		words = append(words, "nopass")
	}
	for _, h := range a.hashes {
		words = append(words, "#"+h)
	}
	return slices.Concat(words, a.keys, a.channels, a.commands)
}

// getUser returns the ACL GETUSER reply.
func (a *access) getUser() value {
	flags := []string{"on"}
	if !a.on {
		flags[0] = "off"
	}
	if a.nopass {
		flags = append(flags, "nopass")
	}
	return items(str("flags"), strs(flags...), str("passwords"), strs(a.hashes...),
		str("commands"), str(strings.Join(a.commands, " ")), str("keys"), str(strings.Join(a.keys, " ")),
		str("channels"), str(strings.Join(a.channels, " ")), str("selectors"), items())
}

func (f *frontend) aclCommand(s *session, args []string) (value, bool) {
	if len(args) == 0 {
		return value{}, false
	}
	switch sub := strings.ToUpper(args[0]); {
	case sub == "WHOAMI":
		return str(s.user), true
	case sub == "LIST":
		list := items()
		for _, name := range slices.Sorted(maps.Keys(f.users)) {
			list.list = append(list.list, str("user "+strings.Join(f.users[name].line(name), " ")))
		}
		return list, true
	case sub == "USERS":
		return strs(slices.Sorted(maps.Keys(f.users))...), true
	case sub == "LOG":
		return f.aclLog(), true
	case len(args) == 1:
	case sub == "GETUSER" && f.users[args[1]] == nil:
		return nothing(), true
	case sub == "GETUSER":
		return f.users[args[1]].getUser(), true
	case sub == "SETUSER":
		if err := f.users.setUser(args[1], args[2:]); err != nil {
			return fail("ERR Error in ACL SETUSER modifier: " + err.Error()), true
		}
		return ok(), true
	case sub == "DELUSER":
		return f.deleteUsers(args[1:]), true
	}
	return value{}, false
}

// deleteUsers deletes users and closes their connections.
func (f *frontend) deleteUsers(names []string) value {
	if slices.Contains(names, defaultUser) {
		return fail("ERR The 'default' user cannot be removed")
	}
	before := len(f.users)
	maps.DeleteFunc(f.users, func(name string, _ *access) bool { return slices.Contains(names, name) })
	for _, s := range slices.Clone(f.sessions) {
		if slices.Contains(names, s.user) {
			f.p.body.(interface{ hangUp(*session) }).hangUp(s)
		}
	}
	return num(int64(before - len(f.users)))
}

// aclLog returns the ACL LOG reply, with only the last failed login.
func (f *frontend) aclLog() value {
	if f.failedAt.IsZero() {
		return items()
	}
	return items(strs("reason", "auth", "age-seconds", fmt.Sprint(time.Since(f.failedAt).Seconds()), "client-info", fmt.Sprintf("id=0 addr=%s ", f.failedFrom)))
}

// authCommand returns the AUTH command for a login. An empty user is the default one.
func authCommand(user, password string) []string {
	if user == "" {
		return []string{"AUTH", password}
	}
	return []string{"AUTH", user, password}
}

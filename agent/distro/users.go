package distro

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// fixDefault explains how to give redfleet the login that it needs on an instance of a kind.
func fixDefault(kind fleet.Kind) string {
	const (
		need   = "redfleet needs the user default with all permissions and one password, which applications need not know. "
		lines  = "'requirepass PASSWORD' and 'user default on >PASSWORD ~* &* +@all' in place of its current lines"
		effect = ". Clients with a named user are not affected. The others must send that password, and gain all permissions"
	)
	if kind == fleet.KindSentinel {
		return need + "Use the password of the servers: " + fmt.Sprintf(editSentinels, "write "+lines) + effect
	}
	return need + "On each server, as a user that may, run `CONFIG SET requirepass PASSWORD`, " +
		"`ACL SETUSER default reset on >PASSWORD ~* &* +@all`, `CONFIG REWRITE` and, with an aclfile, `ACL SAVE`" + effect +
		"; [group.default_user] can deny commands again after the move. If no user may, write " + lines +
		" (the second in the aclfile, if it has one), and " + strings.ReplaceAll(restartSafely, "`", "")
}

// fixPasswords explains how to leave the user default one password, which the files then have in plaintext.
func fixPasswords(kind fleet.Kind) string {
	const first = "make all its clients and peers send the same one, or they are locked out. Then "
	if kind == fleet.KindSentinel {
		return first + fmt.Sprintf(editSentinels, "put it in requirepass, remove the user default line")
	}
	return first + "run `CONFIG SET requirepass PASSWORD`, `ACL SETUSER default resetpass >PASSWORD`, `CONFIG REWRITE` and, " +
		"with an aclfile, `ACL SAVE`"
}

// value returns the last argument of the last line of a directive, or "".
func (s settings) value(name string) (value string) {
	for _, d := range s.lines {
		if d.Name == name && len(d.Args) > 0 {
			value = d.Args[len(d.Args)-1]
		}
	}
	return value
}

// path returns the file that a directive names, or "". The engine resolves it in its data directory.
func (s settings) path(name string) string {
	file := s.value(name)
	if file == "" || filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(s.dir, file)
}

// defaultRules returns the rules of the user default in the configuration or the aclfile.
func (s settings) defaultRules() (rules []string) {
	for _, d := range s.lines {
		if d.Name == "user" && len(d.Args) > 0 && d.Args[0] == "default" {
			rules = append(rules, d.Args[1:]...)
		}
	}
	if file := s.path("aclfile"); file != "" {
		text, _ := textfile.ReadRegular(file, textfile.MaxSize, anyFile) // without it, the login fails or is not needed
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 1 && words[0] == "user" && words[1] == "default" {
				rules = append(rules, words[2:]...)
			}
		}
	}
	return rules
}

// plaintexts returns the passwords in the files that may be the default user's.
func (s settings) plaintexts() []string {
	all := []string{s.password.Reveal()}
	for _, rule := range s.defaultRules() {
		if text, is := strings.CutPrefix(rule, ">"); is {
			all = append(all, text)
		}
	}
	return append(all, s.value("masterauth"), s.value("sentinel auth-pass"), s.value("sentinel sentinel-pass"))
}

// login returns the password of the user default. An ACL rule overrides requirepass. The engine rewrites such a rule as
// a hash, so the password may be found only elsewhere in the file, or among those of the node's other instances.
func (s settings) login(others []string) secret.Password {
	rules := s.defaultRules()
	for _, text := range slices.Concat(s.plaintexts(), others) {
		p, err := secret.NewPassword(text)
		if err == nil && (slices.Contains(rules, ">"+text) || slices.Contains(rules, secret.Hash(text))) {
			return p
		}
	}
	return s.password
}

// explainLogin returns why u could not be queried.
func explainLogin(u fleet.Unmanaged, set settings, err error) string {
	if errors.Is(err, redis.ErrAuth) && len(set.defaultRules()) > 0 {
		return "its user default is disabled or restricted, or the files have only a hash of its password; " + fixDefault(u.Kind)
	}
	why := fmt.Sprintf("it is running but not responding at %s with the password from its file (%v)", u.Addr, err)
	if errors.Is(err, redis.ErrAuth) {
		return why + "; if the password or the user default was changed, run CONFIG REWRITE or, on a sentinel, SENTINEL FLUSHCONFIG"
	}
	return why + "; check its log, and that its bind includes that address"
}

type userLister interface {
	Users(ctx context.Context) (map[string]string, error)
}

// users adds the instance's ACL users to unmanaged, and returns the user default.
func (s surveyor) users(ctx context.Context, c userLister, set settings, unmanaged *fleet.Unmanaged) (redis.ListedUser, error) {
	live, err := c.Users(ctx)
	if err != nil {
		return redis.ListedUser{}, err
	}
	unmanaged.Refused = append(unmanaged.Refused, unsavedUsers(set, live)...)
	admin := redis.ParseUser("default", live["default"])
	delete(live, "default")
	if len(admin.Hashes) > 1 {
		unmanaged.Refused = append(unmanaged.Refused, "its user default has several passwords, but a group has one: "+fixPasswords(unmanaged.Kind))
	} else if !reproducible(admin, set, unmanaged.Kind, len(live) > 0) {
		unmanaged.Refused = append(unmanaged.Refused,
			"its user default is restricted, or lacks the password from its file; "+fixDefault(unmanaged.Kind))
	}
	if len(live) > fleet.MaxUsers {
		unmanaged.Refused = append(unmanaged.Refused, fmt.Sprintf("it has %d users, but a group can have %d: delete the others with "+
			"ACL DELUSER, which disconnects their clients", len(live), fleet.MaxUsers))
		return admin, nil
	}
	for _, name := range slices.Sorted(maps.Keys(live)) {
		u := redis.ParseUser(name, live[name])
		if why := refusedUser(u); why != "" {
			unmanaged.Refused = append(unmanaged.Refused, fmt.Sprintf("its user %.63q %s", name, why))
			continue
		}
		found := fleet.UnmanagedUser{UserSpec: u.UserSpec}
		for _, hash := range u.Hashes {
			found.Digests = append(found.Digests, s.Digest(secret.Hashed(hash)))
		}
		if found.Sealed, err = s.Seal(secret.Hashed(u.Hashes...)); err != nil {
			return admin, err
		}
		unmanaged.Users = append(unmanaged.Users, found)
	}
	addRestrictions(unmanaged, admin, set)
	return admin, nil
}

// reproducible reports whether redfleet can create the user default as u, which a move to a new node does. others is
// set if the instance has more users.
func reproducible(u redis.ListedUser, set settings, kind fleet.Kind, others bool) bool {
	plain := !others && set.value("aclfile") == ""
	if kind == fleet.KindRedis {
		u.Commands = []string{fleet.AllCommands} // addRestrictions checks them
	} else if plain {
		return true
	}
	logsIn := plain || slices.Equal(u.Hashes, set.password.Hashes()) || u.NoPass && set.password.IsZero()
	return logsIn && u.Unsupported == "" && slices.Equal(u.Rules(), allPermissions())
}

func allPermissions() []string { return []string{"~*", "&*", "+@all"} }

// unsavedUsers refuses an instance whose file would undo an ACL change. The move keeps the file's line for the user
// default, and those of users that the group lacks.
func unsavedUsers(set settings, live map[string]string) (why []string) {
	for _, d := range set.lines {
		if d.Name != "user" || len(d.Args) == 0 {
			continue
		}
		name := d.Args[0]
		if rules, exists := live[name]; !exists || name == "default" && !keepsAccess(d.Args[1:], redis.ParseUser(name, rules)) {
			why = append(why, fmt.Sprintf("its user %.63q was changed or deleted, but its file would undo that: "+
				"run CONFIG REWRITE or, on a sentinel, SENTINEL FLUSHCONFIG", name))
		}
	}
	return why
}

// keepsAccess reports whether the rules from a file enable a user with the passwords of live, and with all permissions
// if live has them.
func keepsAccess(rules []string, live redis.ListedUser) bool {
	aliases := map[string]string{"allkeys": "~*", "allchannels": "&*", "allcommands": "+@all"}
	var listed []string
	for _, rule := range rules {
		if password, is := strings.CutPrefix(rule, ">"); is {
			rule = secret.Hash(password)
		}
		listed = append(listed, cmp.Or(aliases[rule], rule))
	}
	stored := redis.ParseUser(live.Name, strings.Join(listed, " "))
	samePasswords := stored.NoPass == live.NoPass && slices.Equal(stored.Hashes, live.Hashes)
	return slices.Contains(rules, "on") && samePasswords &&
		(slices.Equal(stored.Rules(), allPermissions()) || !slices.Equal(live.Rules(), allPermissions()))
}

func refusedUser(u redis.ListedUser) string {
	switch {
	case strings.HasPrefix(u.Unsupported, "("):
		return "has selectors, which a spec cannot express: add their permissions to its own rules or to a second " +
			"user, then run `ACL SETUSER USER clearselectors` on each instance. Clients of a second user need its login first"
	case u.Unsupported != "":
		return fmt.Sprintf("has the rule %.40q, which a spec cannot express: remove it with ACL SETUSER, which may change what "+
			"its clients can do", u.Unsupported)
	case u.NoPass && !u.Off:
		return "accepts any password (nopass): run `ACL SETUSER USER >PASSWORD` on each instance with the " +
			"password that its clients send, or delete it"
	case len(u.Hashes) > secret.MaxHashes:
		return fmt.Sprintf("has more than %d passwords: remove those that no client sends with ACL SETUSER", secret.MaxHashes)
	}
	return ""
}

// peerLogin returns the name and password digest of a login to another instance. The name is empty for default.
func (s surveyor) peerLogin(user, password string) (name, digest string) {
	if cmp.Or(user, "default") != "default" {
		return user, s.Digest(secret.Hashed(secret.Hash(password)))
	}
	if p, err := secret.NewPassword(password); err == nil {
		digest = s.Digest(p)
	}
	return "", digest
}

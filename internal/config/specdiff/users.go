package specdiff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// removesUser is the reason of a line that removes a user.
const removesUser = "its connections are closed and its password is deleted"

const setsUsers = "applied with ACL SETUSER on all instances or none, and saved"

// users records the changes to a serving group's current users and returns next without them.
func (p *Plan) users(state fleet.State, old, next fleet.GroupSpec) fleet.GroupSpec {
	has := state.Groups[next.Name].UserList
	lines := slices.Concat(userLines(has.Users, next.Users), defaultLines(has.Default, next.DefaultRules()),
		ownLines(has.Own, next.WantsOwnUsers()), closingLines(has.Open, next))
	due := len(lines) > 0 || state.ChangesUsers(next.Name) || has.Any() && slices.Contains(p.Again, next.Name)
	why := state.CannotHaveUsers(next)
	switch elsewhere := !old.SameMembers(next) || old.EngineSpec() != next.EngineSpec(); {
	case why != "" && (due && state.CannotChangeUsers(next) != "" || elsewhere && has.Any()):
		p.refuse(next.Name, why)
		return next.WithUsersOf(old)
	case has.Own != fleet.NoOwnUsers && next.NeedsUsers() && next.OwnUsers == nil && next.WantsOwnUsers() == fleet.NoOwnUsers:
		p.refuse(next.Name, "it uses redfleet's own users, which are off by default with a plaintext [group.site]; "+
			"set own_users = true to keep them, or false to remove them")
		return next.WithUsersOf(old)
	}
	if due {
		p.Users = append(p.Users, next.Name)
	}
	switch restated := append(userLines(old.Users, next.Users), Diff(fleet.GroupSpec{OwnUsers: old.OwnUsers, DefaultUser: old.DefaultUser},
		fleet.GroupSpec{OwnUsers: next.OwnUsers, DefaultUser: next.DefaultUser})...); {
	case len(lines) > 0:
	case due:
		lines = []Line{{Key: "user", From: "as they are", To: "as the spec says", Reason: "the users are reapplied to every instance"}}
	default:
		for _, l := range restated {
			l.Reason, l.Destructive = "only the spec changes: the running group already matches", false
			lines = append(lines, l)
		}
	}
	for _, l := range lines {
		l.Group, l.Nodes, l.Effect = next.Name, nodesOf(next), Live
		p.policies, p.Restated = append(p.policies, l), true
	}
	return next.WithUsersOf(old)
}

// userLines returns a line per added or removed user, and per changed key of the others.
func userLines(old, next []fleet.UserSpec) (lines []Line) {
	was := map[string]fleet.UserSpec{}
	for _, u := range old {
		was[u.Name] = u
	}
	for _, u := range next {
		before, had := was[u.Name]
		if delete(was, u.Name); !had {
			lines = append(lines, Line{Key: "user." + u.Name, To: strings.Join(u.Rules(), " "), Reason: setsUsers})
			continue
		}
		for _, l := range Diff(fleet.GroupSpec{Users: []fleet.UserSpec{before}}, fleet.GroupSpec{Users: []fleet.UserSpec{u}}) {
			l.Reason = setsUsers
			lines = append(lines, l)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(was)) {
		rules := strings.Join(was[name].Rules(), " ")
		lines = append(lines, Line{Key: "user." + name, From: rules, Reason: removesUser, Destructive: true})
	}
	return lines
}

const defaultUserKey = "default_user.commands"

func defaultLines(has, wants fleet.DefaultRules) []Line {
	if slices.Equal(has, wants) {
		return nil
	}
	text := func(rules fleet.DefaultRules) string { return cmp.Or(strings.Join(rules, " "), fleet.AllCommands) }
	return []Line{{Key: defaultUserKey, From: text(has), To: text(wants), Reason: setsUsers}}
}

// RefuseUndoneWrites refuses each group in which a named user could newly run a write that a load of the AOF may undo.
// A group keeps what its stored spec has, and the group named restored keeps what its backup had.
func (p *Plan) RefuseUndoneWrites(state fleet.State, next fleet.Spec, restored string) {
	for _, g := range next.Groups {
		old, _ := p.stored.Group(g.Name)
		had := old.UndoneWrites()
		added := slices.DeleteFunc(state.UndoneWrites(g), func(w fleet.UndoneWrite) bool { return slices.Contains(had, w) })
		_, recorded := state.Groups[g.Name]
		if lostSpec := recorded && old.Name == ""; len(added) > 0 && g.Name != restored && !lostSpec {
			p.refuse(g.Name, added.Warning())
		}
	}
}

// OpenDefaultKey is the key of the line that makes a group's servers require a password.
const OpenDefaultKey = "default_user.open"

// mayStayOpen reports whether a group's servers have never required a password.
func mayStayOpen(state fleet.State, old fleet.GroupSpec, group string) bool {
	if rec, recorded := state.Groups[group]; recorded {
		return rec.UserList.Open == fleet.DefaultOpen
	}
	return old.OpensDefault() && adopting(state, group)
}

func closingLines(has fleet.Openness, wants fleet.GroupSpec) []Line {
	if has == "" || wants.OpensDefault() {
		return nil
	}
	return []Line{{Key: OpenDefaultKey, From: "true", To: "false", Destructive: true,
		Reason: "clients of the default user are disconnected, and the group gets a new password"}}
}

func ownLines(has, wants fleet.OwnUsers) []Line {
	if has == wants {
		return nil
	}
	own := wants == fleet.OwnUsersUsed
	reason := "changes how redfleet, replicas and sentinels log in; they reconnect"
	if !own {
		reason += ", and a proxy then needs the group password, from a client or from password_file"
	}
	return []Line{{Key: "own_users", From: strconv.FormatBool(!own), To: strconv.FormatBool(own), Reason: reason}}
}

// UserLines returns a group's user changes, or all if group is empty.
func (p Plan) UserLines(group string) (lines []Line) {
	for _, l := range p.policies {
		aboutUsers := strings.HasPrefix(l.Key, "user") || l.Key == "own_users" || l.Key == defaultUserKey || l.Key == OpenDefaultKey
		if aboutUsers && (group == "" || l.Group == group) {
			lines = append(lines, l)
		}
	}
	return lines
}

// byName keys the users in tree by name, so that their order is ignored.
func byName(tree map[string]any) {
	list, _ := tree["users"].([]any)
	delete(tree, "users")
	for _, one := range list {
		u, _ := one.(map[string]any)
		tree[fmt.Sprint("user.", u["name"])] = u
		delete(u, "name")
	}
}

// EncryptUserPasswords stores in rec the encrypted passwords of new users with a password file, and drops all
// other user passwords. It fails if a file differs from an existing user's password. inUse reads a
// serving group's secret.
func (p Plan) EncryptUserPasswords(rec *fleet.SpecRecord, state fleet.State, key Key, inUse func(group string) (fleet.Secret, error)) error {
	maps.DeleteFunc(rec.Passwords, func(of, _ string) bool { return strings.Contains(of, fleet.UserPassword("", "")) })
	for _, g := range rec.Spec.Groups {
		fromFiles := slices.DeleteFunc(slices.Clone(g.Users), func(u fleet.UserSpec) bool { return u.Password.File == "" })
		var sec fleet.Secret
		var err error
		if len(fromFiles) > 0 && state.Groups[g.Name].Phase == fleet.PhaseServing {
			if sec, err = inUse(g.Name); err != nil {
				return err
			}
		}
		for _, u := range fromFiles {
			sealed, err := encryptUserPassword(u, sec, key, p.Files)
			if err != nil {
				return fmt.Errorf("nothing was changed: the password of user %q of group %q: %w", u.Name, g.Name, err)
			}
			if sealed != "" {
				rec.Passwords[fleet.UserPassword(g.Name, u.Name)] = sealed
			}
		}
	}
	return nil
}

// encryptUserPassword encrypts a user's password file, or returns "" if that password is in use.
func encryptUserPassword(u fleet.UserSpec, sec fleet.Secret, key Key, files secret.Files) (string, error) {
	k, err := key()
	if err != nil {
		return "", err
	}
	password, err := files.Password(u.Password.File)
	if err != nil {
		return "", err
	}
	its, has := sec.OfUser(u.Name)
	if !has {
		return secret.Encrypt(k.Recipient(), password)
	}
	is, err := k.Decrypt(its.Sealed, its.Recipient)
	if err == nil && !slices.Contains(is.Hashes(), secret.Hash(password.Reveal())) { // an adopted user has only hashes
		err = fmt.Errorf("%s does not match the current password; run redfleet credentials rotate %s --user %s "+
			"--password-file %s to change it", u.Password.File, sec.Group, u.Name, escape.Shell(u.Password.File))
	}
	return "", err
}

package fleet

import (
	"cmp"
	"slices"
	"strings"
)

// UserSpec is an application's ACL user. Its rules use Redis ACL syntax.
type UserSpec struct {
	// Name is the user name: 1 to 63 letters, digits, `.`, `-` and `_`, starting with a letter or
	// digit. `default` and the prefix `redfleet` are reserved. Required.
	Name string `toml:"name" json:"name"`
	// Certificate authenticates the user by a client certificate with its name, instead of a
	// password. Requires TLS and a [recent engine](docs/reference/limits.md#supported-versions).
	// Default: `false`.
	Certificate bool `toml:"certificate,omitempty" json:"certificate,omitempty"`
	// Password is the [source of the password](docs/reference/spec.md#grouppassword). Default:
	// `{ generate = true }`.
	Password PasswordSpec `toml:"password,omitempty" json:"password,omitzero"`
	// Commands are the command rules, such as `["+@read", "-keys"]`. Required.
	Commands []string `toml:"commands,omitempty" json:"commands,omitempty"`
	// Keys are the key patterns, such as `["~cart:*", "%R~price:*"]`. Default: no keys.
	Keys []string `toml:"keys,omitempty" json:"keys,omitempty"`
	// Channels are the Pub/Sub patterns, such as `["&news:*"]`. Default: no channels.
	Channels []string `toml:"channels,omitempty" json:"channels,omitempty"`
}

// Rules returns the rule arguments for ACL SETUSER.
func (u UserSpec) Rules() []string {
	return strings.Fields(strings.Join(slices.Concat(u.Keys, u.Channels, u.Commands), " "))
}

// SameUsers reports whether a and b define the same users, ignoring order and password files.
func SameUsers(a, b []UserSpec) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(x UserSpec) bool {
		return !slices.ContainsFunc(b, func(y UserSpec) bool {
			return x.Name == y.Name && x.Certificate == y.Certificate && slices.Equal(x.Rules(), y.Rules())
		})
	})
}

// UserNames returns the names of users, in order.
func UserNames(users []UserSpec) (names []string) {
	for _, u := range users {
		names = append(names, u.Name)
	}
	return names
}

// UserPassword returns a user's key in SpecRecord.Passwords.
func UserPassword(group, user string) string { return group + "/" + user }

// Unsealed returns an error message if r lacks the file-based password of a user of the new group
// g, or "".
func (r *SpecRecord) Unsealed(g GroupSpec) string {
	for _, u := range g.Users {
		if u.Password.File != "" && r.Passwords[UserPassword(g.Name, u.Name)] == "" {
			return "the password of user " + u.Name + " was not encrypted and stored with the spec; apply the spec again"
		}
	}
	return ""
}

// Users holds a group's users. It is part of the secret, so it is on the agents' disks at every
// start. Values may be shared; call Copy before modifying one.
type Users struct {
	All []User `json:"all,omitempty"`
	// Gone lists deleted users, for instances that missed any number of changes.
	Gone []string `json:"gone,omitempty"`
	// Own is the stage of redfleet's internal users.
	Own OwnUsers `json:"own,omitempty"`
	// Change is the last secret version that changed these fields, excluding rotations.
	Change int `json:"change,omitempty"`
	// Proposed replaces All once every node's engine has validated it. Proposal is the secret
	// version that added it.
	Proposed []UserSpec `json:"proposed,omitempty"`
	Proposal int        `json:"proposal,omitempty"`
	// Default holds the default user's rules. Once set it never returns to nil, so an instance that missed the removal
	// of a rule still gets it, and ForAdmin stays. NextDefault holds the proposed rules, and then the accepted ones.
	Default     DefaultRules `json:"default,omitempty"`
	NextDefault DefaultRules `json:"next_default,omitempty"`
	// Open is set until every server of a group that was adopted without a password requires one.
	Open Openness `json:"open,omitempty"`
}

// User is a user with its passwords, stored as in Secret.
type User struct {
	UserSpec
	Sealed string   `json:"sealed,omitempty"`
	Next   string   `json:"next,omitempty"`
	Former string   `json:"former,omitempty"`
	Back   bool     `json:"back,omitempty"`
	Grace  Duration `json:"grace,omitempty"`
	// Sentinel holds the rules that an adopted user had on the sentinels, and keeps there.
	Sentinel []string `json:"sentinel,omitempty"`
}

// Copy returns a modifiable copy, which is empty if u is nil.
func (u *Users) Copy() *Users {
	if u == nil {
		return &Users{}
	}
	out := *u
	out.All, out.Gone = slices.Clone(u.All), slices.Clone(u.Gone)
	return &out
}

// Find returns the named user, or nil.
func (u *Users) Find(name string) *User {
	for i := 0; u != nil && i < len(u.All); i++ {
		if u.All[i].Name == name {
			return &u.All[i]
		}
	}
	return nil
}

// Resealed returns a copy with reseal applied to each encrypted password.
func (u *Users) Resealed(reseal func(sealed string) (string, error)) (_ *Users, err error) {
	if u == nil {
		return u, nil
	}
	u = u.Copy()
	for i := range u.All {
		for _, sealed := range []*string{&u.All[i].Sealed, &u.All[i].Next, &u.All[i].Former} {
			if *sealed != "" && err == nil {
				*sealed, err = reseal(*sealed)
			}
		}
	}
	return u, err
}

// OfUser returns s with a user's passwords in place of the group's, so that the same code rotates
// both. For an empty name it returns s.
func (s Secret) OfUser(name string) (_ Secret, found bool) {
	u := s.Users.Find(name)
	if u == nil || u.Sealed == "" {
		return s, name == ""
	}
	s.Sealed = u.Sealed
	s.Next = u.Next
	s.Former = u.Former
	s.Back = u.Back
	s.Grace = u.Grace
	return s, true
}

// WithUser returns s updated from changed, a modified result of OfUser.
func (s Secret) WithUser(name string, changed Secret) Secret {
	if name == "" {
		return changed
	}
	s.Users = s.Users.Copy()
	u := s.Users.Find(name)
	u.Sealed = changed.Sealed
	u.Next = changed.Next
	u.Former = changed.Former
	u.Back = changed.Back
	u.Grace = changed.Grace
	return s
}

// UserList summarizes a secret's users in the group record.
type UserList struct {
	Users []UserSpec `json:"users,omitempty"`
	Own   OwnUsers   `json:"own,omitempty"`
	// Rotating lists the users with two passwords.
	Rotating []string `json:"rotating,omitempty"`
	// Default holds the default user's rules, if they deny anything.
	Default DefaultRules `json:"default,omitempty"`
	// AvoidDefault is set if proxies must use internal users. It precedes the default user's rules and outlasts them,
	// because a proxy can learn of a change before the servers have it.
	AvoidDefault bool `json:"avoid_default,omitempty"`
	// Open is copied from Users.
	Open Openness `json:"open,omitempty"`
}

// UserList returns the summary of u, which may be nil.
func (u *Users) UserList() (l UserList) {
	if u == nil {
		return l
	}
	l.Own, l.Default, l.Open = u.Own, u.Default.OrNil(), u.Open
	l.AvoidDefault = u.Own == OwnUsersUsed && (u.Default != nil || u.NextDefault != nil)
	for _, one := range u.All {
		l.Users = append(l.Users, one.UserSpec)
		if one.Next+one.Former != "" {
			l.Rotating = append(l.Rotating, one.Name)
		}
	}
	return l
}

// Any reports whether there are users other than default, or default is restricted or open.
func (l UserList) Any() bool {
	return len(l.Users) > 0 || l.Own != NoOwnUsers || l.Default != nil || l.Open != ""
}

// ByCertificate reports whether any user logs in with a certificate.
func (l UserList) ByCertificate() bool {
	return slices.ContainsFunc(l.Users, func(u UserSpec) bool { return u.Certificate })
}

// UsersReport is the state of an instance's users.
type UsersReport struct {
	// Validated is the last proposal that the node's engine validated, and Refused any error.
	Validated int    `json:"judged,omitempty"`
	Refused   string `json:"refused,omitempty"`
	// ManualChanges describes the first few manual changes to users.
	ManualChanges []string `json:"by_hand,omitempty"`
}

// The kinds of user operations. They are separate so that a coordinator without user support
// rejects them instead of mistaking a user's password for the group's.
const (
	// OperationUsers applies the spec's users to all instances of a group, or to none.
	OperationUsers OperationKind = "change-users"
	// OperationRotateUser is OperationRotate for the password of a user.
	OperationRotateUser OperationKind = "rotate-user"
)

// The phases of OperationUsers.
const (
	// OperationValidating validates the users against each node's engine.
	OperationValidating OperationPhase = "judging"
	// OperationApplying applies the users to the instances.
	OperationApplying OperationPhase = "setting"
)

// CertificateLogin is the directive that maps the name in a client certificate to a user.
const CertificateLogin = "tls-auth-clients-user"

// HasUsers reports whether an engine version has per-subcommand permissions and sentinels that do
// not log new passwords.
func HasUsers(version string) bool { return !strings.HasPrefix(version, "6.") }

// ChangesUsers reports whether an unfinished OperationUsers includes the group.
func (st State) ChangesUsers(group string) bool {
	return len(OpenOperations(st, group, OperationUsers)) > 0
}

// CannotChangeUsers returns why a serving group cannot get the users in g, or "". Removing all users is nearly always possible.
func (st State) CannotChangeUsers(g GroupSpec) string {
	if rec := st.Groups[g.Name]; g.NeedsUsers() || rec.Adopted.Unmoved(g) || rec.UserList.Open != "" {
		return st.CannotHaveUsers(g)
	}
	return ""
}

// CannotHaveUsers returns why the group cannot have users according to the reports, or "".
func (st State) CannotHaveUsers(g GroupSpec) string {
	var old []string
	for _, node := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Nodes, g.Sentinel.Nodes)))) {
		r := st.Reports[node]
		if version, _ := r.Report.Engine(g.EngineSpec()); !HasUsers(cmp.Or(g.EngineVersion, version)) {
			old = append(old, node)
		}
	}
	switch adopted := st.Groups[g.Name].Adopted; {
	case len(old) > 0:
		return "users need Redis 7.0 or Valkey, but Redis 6 is on " + strings.Join(old, ", ") + ": upgrade the engine first"
	case adopted.Sharing() != nil:
		return "unmanaged sentinels also monitor the group and would not receive its users; first run: redfleet adopt " + g.Name + " --leave-shared"
	case adopted.Unmoved(g):
		return "the users of an adopted group cannot change until all its instances have moved to redfleet's units"
	}
	return ""
}

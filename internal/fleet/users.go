package fleet

import (
	"cmp"
	"slices"
	"strings"
)

// UserSpec is a user of Redis's ACL, as an application logs in. Its rules are in Redis's own words.
type UserSpec struct {
	Name string `toml:"name" json:"name"`
	// Certificate: it has no password, and is whoever shows a certificate with its name.
	Certificate bool         `toml:"certificate,omitempty" json:"certificate,omitempty"`
	Password    PasswordSpec `toml:"password,omitempty" json:"password,omitzero"`
	Commands    []string     `toml:"commands,omitempty" json:"commands,omitempty"`
	Keys        []string     `toml:"keys,omitempty" json:"keys,omitempty"`
	Channels    []string     `toml:"channels,omitempty" json:"channels,omitempty"`
}

// Rules are the words for ACL SETUSER.
func (u UserSpec) Rules() []string {
	return strings.Fields(strings.Join(slices.Concat(u.Keys, u.Channels, u.Commands), " "))
}

// SameUsers: two lists make the same servers, in whichever order and from whichever files.
func SameUsers(a, b []UserSpec) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(x UserSpec) bool {
		return !slices.ContainsFunc(b, func(y UserSpec) bool {
			return x.Name == y.Name && x.Certificate == y.Certificate && slices.Equal(x.Rules(), y.Rules())
		})
	})
}

// UserNames are the names of some, in their order.
func UserNames(users []UserSpec) (names []string) {
	for _, u := range users {
		names = append(names, u.Name)
	}
	return names
}

// UserPassword is the key in SpecRecord.Passwords of a user whose password comes from a file.
func UserPassword(group, user string) string { return group + "/" + user }

// Unsealed names a user of a new group whose password is to come from a file, and did not; empty where there is none.
func (r *SpecRecord) Unsealed(g GroupSpec) string {
	for _, u := range g.Users {
		if u.Password.File != "" && r.Passwords[UserPassword(g.Name, u.Name)] == "" {
			return "the password of user " + u.Name + " was not sealed with the spec; apply that again"
		}
	}
	return ""
}

// WithUsersOf is the group with the users of another.
func (g GroupSpec) WithUsersOf(other GroupSpec) GroupSpec {
	g.Users, g.OwnUsers = other.Users, other.OwnUsers
	return g
}

// Users are those of a group, in its secret: so they lie on the agents' disks, and are there at each start. Nobody
// changes a value that somebody else may hold.
type Users struct {
	All []User `json:"all,omitempty"`
	// Gone are the names of those that were taken away, for an instance that has missed any number of changes.
	Gone []string `json:"gone,omitempty"`
	// Own says how far redfleet's own users are.
	Own OwnUsers `json:"own,omitempty"`
	// Change is the last version of the secret that changed any of these, and not by a rotation.
	Change int `json:"change,omitempty"`
	// Proposed are to be All once the engine of each node has judged them; Proposal is the version that brought them.
	Proposed []UserSpec `json:"proposed,omitempty"`
	Proposal int        `json:"proposal,omitempty"`
}

// User is one with its passwords, which are as those of a Secret.
type User struct {
	UserSpec
	Sealed string   `json:"sealed,omitempty"`
	Next   string   `json:"next,omitempty"`
	Former string   `json:"former,omitempty"`
	Back   bool     `json:"back,omitempty"`
	Grace  Duration `json:"grace,omitempty"`
}

// Copy can be changed; that of nil is empty.
func (u *Users) Copy() *Users {
	if u == nil {
		return &Users{}
	}
	out := *u
	out.All, out.Gone = slices.Clone(u.All), slices.Clone(u.Gone)
	return &out
}

// Find gives one by its name; nil where there is none.
func (u *Users) Find(name string) *User {
	for i := 0; u != nil && i < len(u.All); i++ {
		if u.All[i].Name == name {
			return &u.All[i]
		}
	}
	return nil
}

// Resealed has each sealed password as reseal gives it.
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

// OfUser is the secret with the passwords of a user in the place of the group's, so that both are rotated alike. For
// no name it is the secret itself.
func (s Secret) OfUser(name string) (_ Secret, found bool) {
	u := s.Users.Find(name)
	if u == nil || u.Sealed == "" {
		return s, name == ""
	}
	s.Sealed, s.Next, s.Former, s.Back, s.Grace = u.Sealed, u.Next, u.Former, u.Back, u.Grace
	return s, true
}

// WithUser takes back what OfUser gave and somebody has changed since.
func (s Secret) WithUser(name string, changed Secret) Secret {
	if name == "" {
		return changed
	}
	s.Users = s.Users.Copy()
	u := s.Users.Find(name)
	u.Sealed, u.Next, u.Former, u.Back, u.Grace = changed.Sealed, changed.Next, changed.Former, changed.Back, changed.Grace
	return s
}

// Roster is what a group's record tells of the users in its secret.
type Roster struct {
	Users []UserSpec `json:"users,omitempty"`
	Own   OwnUsers   `json:"own,omitempty"`
	// Rotating are those that have two passwords.
	Rotating []string `json:"rotating,omitempty"`
}

// Roster is zero for a group without users.
func (u *Users) Roster() (r Roster) {
	if u == nil {
		return r
	}
	r.Own = u.Own
	for _, one := range u.All {
		if r.Users = append(r.Users, one.UserSpec); one.Next+one.Former != "" {
			r.Rotating = append(r.Rotating, one.Name)
		}
	}
	return r
}

// Any: the group's instances have users beside default.
func (r Roster) Any() bool { return len(r.Users) > 0 || r.Own != NoOwnUsers }

// ByCertificate: one of them logs in by a certificate.
func (r Roster) ByCertificate() bool {
	return slices.ContainsFunc(r.Users, func(u UserSpec) bool { return u.Certificate })
}

// UsersReport is what an agent tells of an instance of a group with users.
type UsersReport struct {
	// Judged is the last proposal that the node's engine has judged, and Refused what it has against it.
	Judged  int    `json:"judged,omitempty"`
	Refused string `json:"refused,omitempty"`
	// ByHand says of the first few users what somebody has done to them.
	ByHand []string `json:"by_hand,omitempty"`
}

// The kinds of request for users. A coordinator that knows no users refuses them: it would take a user's password
// for the group's.
const (
	// RequestUsers brings the users of the spec to all instances of one group, or to none.
	RequestUsers RequestKind = "change-users"
	// RequestRotateUser is RequestRotate for the password of a user.
	RequestRotateUser RequestKind = "rotate-user"
)

// The phases of RequestUsers.
const (
	// RequestJudging: the engine of each node says whether it takes them.
	RequestJudging RequestPhase = "judging"
	// RequestSetting: the instances get them.
	RequestSetting RequestPhase = "setting"
)

// CertificateLogin is the directive by which an engine takes the name in a client's certificate for its user.
const CertificateLogin = "tls-auth-clients-user"

// HasUsers tells whether an engine of this version has rights for single subcommands, and sentinels that keep a new
// password out of their log.
func HasUsers(version string) bool { return !strings.HasPrefix(version, "6.") }

// ChangesUsers: an operation is on its way to do that to the group.
func (w World) ChangesUsers(group string) bool {
	for _, r := range w.Requests {
		if r.Kind == RequestUsers && r.Phase != RequestDone && slices.Contains(r.Groups, group) {
			return true
		}
	}
	return false
}

// CannotHaveUsers says what keeps a group from having any, as far as reports tell; empty where nothing does.
func (w World) CannotHaveUsers(g GroupSpec) string {
	var older, old []string
	for _, node := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Nodes, g.Sentinel.Nodes)))) {
		r, reports := w.Reports[node]
		if version, _ := r.Report.Engine(g.EngineSpec()); !HasUsers(cmp.Or(g.EngineVersion, version)) {
			old = append(old, node)
		}
		if reports && r.Problem == "" && !r.Report.KnowsTLS {
			older = append(older, node)
		}
	}
	switch adopted := w.Groups[g.Name].Adopted; {
	case len(older) > 0:
		return "users are made by the agents, and that on " + strings.Join(older, ", ") + " is of an older release: upgrade it first"
	case len(old) > 0:
		return "users need Redis 7.0 or Valkey, and Redis 6 is on " + strings.Join(old, ", ") + ": upgrade the engine first"
	case adopted.Sharing() != nil:
		return "sentinels that are not redfleet's watch it too, and would not get its users; first: redfleet adopt " + g.Name + " --leave-shared"
	case adopted != nil && slices.ContainsFunc(adopted.Instances, func(i AdoptedInstance) bool { return !i.From.Moved }):
		return "it was adopted, and can have users once all its instances have moved to redfleet's units"
	}
	return ""
}

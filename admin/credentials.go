package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// CredentialsShowRequest is the request of [Client.CredentialsShow].
type CredentialsShowRequest struct {
	Group string `arg:"group"`
	User  string `flag:"user" help:"use the password of the ACL user <NAME> instead of the group password"`
}

// Credentials is the JSON of `credentials show`.
type Credentials struct {
	Group string `json:"group"`
	// User is empty for the group password. Password is in plaintext.
	User     string `json:"user"`
	Password string `json:"password"`
}

// CredentialsShow decrypts the password that all of a group's instances accept.
func (c *Client) CredentialsShow(ctx context.Context, r CredentialsShowRequest, ui UI) (_ *Credentials, err error) {
	s := c.Begin("credentials show", ui)
	defer s.end(&err)
	if _, err := s.target.FleetName(); err != nil {
		return nil, err
	}
	key, err := s.target.FleetKey(ctx)
	if err != nil {
		return nil, err
	}
	sec, found, err := s.readSecret(ctx, r.Group)
	switch {
	case err != nil:
		return nil, err
	case !found:
		return nil, s.explainNoSecret(ctx, r.Group)
	}
	if sec, err = userSecret(sec, r.User); err != nil {
		return nil, err
	}
	password, err := key.Open(sec.Sealed, sec.Recipient)
	if err != nil {
		return nil, fmt.Errorf("decrypting the password of group %q: %w", r.Group, err)
	}
	return &Credentials{r.Group, r.User, password.Reveal()}, nil
}

// userSecret is like fleet.Secret.OfUser, but returns an error if there is no such password.
func userSecret(sec fleet.Secret, user string) (fleet.Secret, error) {
	names := fleet.UserNames(sec.Users.Roster().Users)
	switch its, found := sec.OfUser(user); {
	case found || user == "":
		return its, nil
	case slices.Contains(names, user):
		return sec, fmt.Errorf("user %q of group %q logs in with a certificate and has no password", user, sec.Group)
	case len(names) == 0:
		return sec, Usagef("--user: group %q has no users; add one with [[group.user]] in the spec", sec.Group)
	}
	return sec, Usagef("--user: group %q has no user %q; it has %s", sec.Group, user, strings.Join(names, ", "))
}

// explainNoSecret explains a missing secret: the group is unknown or still forming.
func (s *Session) explainNoSecret(ctx context.Context, group string) error {
	w, err := s.Load(ctx)
	if err != nil {
		return err
	}
	if halt := fleetstatus.Foreign(w.World); w.World.Control == nil && halt != "" {
		return errors.New(halt)
	}
	if err := w.CheckGroup(group); err != nil {
		return err
	}
	return fmt.Errorf("group %q has no password yet: the coordinator generates it once the first master is elected; see: redfleet status", group)
}

// UserListRequest is the request of [Client.UserList].
type UserListRequest struct {
	Group string `arg:"group,optional"`
}

// UserList is the JSON of `user list`.
type UserList struct {
	Fleet string `json:"fleet"`
	Users []User `json:"users"`
}

// User is an ACL user in the spec.
type User struct {
	Group string `json:"group"`
	Name  string `json:"name"`
	// Login is `password` or `certificate`. Rules lists its ACL rules.
	Login string   `json:"login"`
	Rules []string `json:"rules"`
	// Rotating is true while two passwords are valid.
	Rotating bool `json:"rotating"`
}

// UserList lists the ACL users of a group, or of all groups.
func (c *Client) UserList(ctx context.Context, r UserListRequest, ui UI) (_ *UserList, err error) {
	s := c.Begin("user list", ui)
	defer s.end(&err)
	w, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	spec, err := specOf(w.Name, w.World)
	if err != nil {
		return nil, err
	}
	list := &UserList{Fleet: w.Name, Users: []User{}}
	for _, g := range spec.Groups {
		for _, u := range g.Users {
			user := User{g.Name, u.Name, "password", u.Rules(), slices.Contains(w.World.Groups[g.Name].Roster.Rotating, u.Name)}
			if u.Certificate {
				user.Login = "certificate"
			}
			if r.Group == "" || r.Group == g.Name {
				list.Users = append(list.Users, user)
			}
		}
	}
	return list, nil
}

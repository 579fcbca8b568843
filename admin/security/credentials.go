// Package security implements the commands for passwords, users, certificates, fleet keys and roles.
package security

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// CredentialsShowRequest is the request of [CredentialsShow].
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

// CredentialsShow returns the password that all of a group's instances accept, and records that in the audit log.
func CredentialsShow(ctx context.Context, c *admin.Client, r CredentialsShowRequest, ui admin.UI) (_ *Credentials, err error) {
	s := c.Begin("credentials show", ui)
	defer s.End(&err)
	password, err := ShowPassword(ctx, s, r.Group, r.User)
	if err != nil {
		return nil, err
	}
	return &Credentials{r.Group, r.User, password}, nil
}

// ShowPassword is Password for a command that prints it. The audit entry names the user, even if that is a default.
func ShowPassword(ctx context.Context, s *admin.Session, group, user string) (string, error) {
	password, version, err := Password(ctx, s, group, user)
	if err != nil {
		return "", err
	}
	if flag := "--user=" + user; user != "" && !slices.Contains(s.Caller.Args, flag) {
		s.Caller.Args = append(slices.Clone(s.Caller.Args), flag)
	}
	s.StartReadAudit(ctx, group, version)()
	return password.Reveal(), nil
}

// Password decrypts the password of a user or, if that is empty, of the group. It leaves no audit entry, and is for
// callers that do not show it. version changes with the password, and reveals nothing about it.
func Password(ctx context.Context, s *admin.Session, group, user string) (_ *secret.Password, version string, _ error) {
	if _, err := s.Target.FleetName(); err != nil {
		return nil, "", err
	}
	key, err := s.Target.FleetKey(ctx)
	if err != nil {
		return nil, "", err
	}
	sec, found, err := s.ReadSecret(ctx, group)
	switch {
	case err != nil:
		return nil, "", err
	case !found:
		return nil, "", explainNoSecret(ctx, s, group)
	}
	own, _ := sec.OfUser(user)
	password, err := DecryptPassword(key, sec, user)
	return password, own.Sealed, err
}

// userSecret is like fleet.Secret.OfUser, but returns an error if there is no such password.
func userSecret(sec fleet.Secret, user string) (fleet.Secret, error) {
	names := fleet.UserNames(sec.Users.UserList().Users)
	switch its, found := sec.OfUser(user); {
	case found || user == "":
		return its, nil
	case slices.Contains(names, user):
		return sec, fmt.Errorf("user %q of group %q logs in with a certificate and has no password", user, sec.Group)
	case len(names) == 0:
		return sec, admin.Usagef("--user: group %q has no users; add one with [[group.user]] in the spec", sec.Group)
	}
	return sec, admin.Usagef("--user: group %q has no user %q; it has %s", sec.Group, user, strings.Join(names, ", "))
}

// explainNoSecret explains a missing secret: the group is unknown or still forming.
func explainNoSecret(ctx context.Context, s *admin.Session, group string) error {
	state, err := s.Load(ctx)
	if err != nil {
		return err
	}
	if halt := fleetstatus.WhyHalted(state.Records); state.Records.Control == nil && halt != "" {
		return errors.New(halt)
	}
	if err := state.CheckGroup(group); err != nil {
		return err
	}
	return fmt.Errorf("group %q has no password yet: the coordinator generates it once the first master is elected; see: redfleet status", group)
}

// UserListRequest is the request of [ListUsers].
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

// ListUsers lists the ACL users of a group, or of all groups.
func ListUsers(ctx context.Context, c *admin.Client, r UserListRequest, ui admin.UI) (_ *UserList, err error) {
	s := c.Begin("user list", ui)
	defer s.End(&err)
	state, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	spec, err := admin.SpecOf(state.Name, state.Records)
	if err != nil {
		return nil, err
	}
	list := &UserList{Fleet: state.Name, Users: []User{}}
	for _, g := range spec.Groups {
		if rules := g.DefaultRules(); rules != nil && (r.Group == "" || r.Group == g.Name) {
			list.Users = append(list.Users, User{g.Name, "default", "password", append([]string{"~*", "&*"}, rules...),
				state.Records.Groups[g.Name].TwoPasswords})
		}
		for _, u := range g.Users {
			user := User{g.Name, u.Name, "password", u.Rules(), slices.Contains(state.Records.Groups[g.Name].UserList.Rotating, u.Name)}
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

// Skipping names the offline nodes that a rotation does not wait for.
type Skipping struct {
	Without []string `flag:"without,csv" help:"do not wait for this <NODE> while it is offline; it needs Consul to rejoin"`
}

// RotationOptions are the parameters of the commands that change a password.
type RotationOptions struct {
	Group string         `arg:"group"`
	User  string         `flag:"user" help:"use the password of the ACL user <NAME> instead of the group password"`
	Grace fleet.Duration `flag:"grace" help:"how long both passwords stay valid, so that clients can switch"`
	Skipping
	admin.Confirmation
	admin.Waiting `wait.help:"wait until the grace period starts or, with --grace 0, until the rotation completes"`
}

func (o RotationOptions) rotation() fleet.Rotation {
	return fleet.Rotation{User: o.User, Grace: o.Grace, Without: o.Without}
}

// CredentialsRotateRequest is the request of [CredentialsRotate].
type CredentialsRotateRequest struct {
	RotationOptions `grace.default:"24h"`
	PasswordFile    string `flag:"password-file,file" help:"<FILE> with the new password (default: generate one)"`
}

// CredentialsRevertRequest is the request of [CredentialsRevert].
type CredentialsRevertRequest struct {
	RotationOptions `grace.default:"24h"`
}

// RotationResult is the operation that changes a password, key or certificate.
type RotationResult struct {
	operation.Entry
	// Next, during a grace period, is the command that prints the password for the clients.
	Next string `json:"-"`
}

// CredentialsRotate gives a group or user a new password.
func CredentialsRotate(ctx context.Context, c *admin.Client, r CredentialsRotateRequest, ui admin.UI) (*RotationResult, error) {
	s := c.Begin("credentials rotate", ui)
	return changePassword(ctx, s, r.RotationOptions, func(e *admin.Editor, sec fleet.Secret, how *fleet.Rotation) (_ string, err error) {
		if site := e.Records.Site(sec.Group); site != nil && len(site.Spec.Servers) > 0 && (r.PasswordFile == "" || r.Grace == 0) {
			return "", fmt.Errorf("nothing was changed: group %s shares its password with another site; rotate it at both sites with "+
				"the same --password-file, starting the second within the --grace of the first", sec.Group)
		}
		how.Sealed, err = newPassword(ctx, s, e, sec, *how, r.PasswordFile)
		return capitalize(how.Whose(sec.Group)) + " will get a new password, and the old one", err
	})
}

// CredentialsFinish ends or restarts the grace period of a rotation.
func CredentialsFinish(ctx context.Context, c *admin.Client, r RotationOptions, ui admin.UI) (*RotationResult, error) {
	return changePassword(ctx, c.Begin("credentials finish", ui), r,
		func(_ *admin.Editor, sec fleet.Secret, how *fleet.Rotation) (string, error) {
			if sec.Back {
				return "The new password of " + how.Whose(sec.Group), nil
			}
			return "The old password of " + how.Whose(sec.Group), nil
		})
}

// CredentialsRevert rolls back a rotation during its grace period.
func CredentialsRevert(ctx context.Context, c *admin.Client, r CredentialsRevertRequest, ui admin.UI) (*RotationResult, error) {
	s := c.Begin("credentials revert", ui)
	return changePassword(ctx, s, r.RotationOptions, func(_ *admin.Editor, sec fleet.Secret, how *fleet.Rotation) (string, error) {
		how.Back = true
		return capitalize(how.Whose(sec.Group)) + " will return to its old password, and the new one", nil
	})
}

// changePassword submits a rotation. prepare completes it, and returns the prompt's words for what will be removed.
func changePassword(ctx context.Context, s *admin.Session, o RotationOptions,
	prepare func(*admin.Editor, fleet.Secret, *fleet.Rotation) (string, error)) (_ *RotationResult, err error) {
	defer s.End(&err)
	if o.Grace < 0 {
		return nil, admin.Usagef("--grace is %s; use 0 or more, such as 1h", o.Grace)
	}
	s.Group = o.Group
	e, err := editSecrets(ctx, s, o.Validate(), o.Without)
	if err != nil {
		return nil, err
	}
	if o.User != "" && s.IsGroupScoped() {
		return nil, errors.New("nothing was changed: changing a user's password needs the role admin in the whole fleet")
	}
	sec, err := e.ServingSecret(ctx, o.Group)
	if err != nil {
		return nil, err
	}
	own, err := userSecret(sec, o.User)
	if err != nil {
		return nil, err
	}
	how := o.rotation()
	removed, err := prepare(e, own, &how)
	if err != nil {
		return nil, err
	}
	if why := rotation.Refused(e.Records, sec, how); why != "" {
		return nil, errors.New("nothing was changed: " + why)
	}
	if err := s.Confirm(ctx, o.Yes, removed+" will be removed "+afterGrace(o.Grace)+". Continue?"); err != nil {
		return nil, err
	}
	op := s.NewOperation(how.Kind(), []string{o.Group})
	op.Rotation = how
	return rotatePassword(ctx, e, op, nil, o.Waiting)
}

// rotatePassword submits op, with spec if it is not nil. It waits until op is done or its grace period starts.
func rotatePassword(
	ctx context.Context, e *admin.Editor, op fleet.Operation, spec *fleet.SpecRecord, w admin.Waiting,
) (_ *RotationResult, err error) {
	s, how := e.Session, op.Rotation
	if spec == nil {
		op, err = s.Submit(ctx, op)
	} else {
		err = writeRekey(ctx, e, *spec, op)
	}
	if err == nil {
		err = s.UI.Show(admin.Submitted{Fleet: s.Fleet, Operation: op})
	}
	inGrace := func(request fleet.Operation) bool {
		return request.Phase == fleet.OperationGrace && request.Waits != "" && how.Grace > 0
	}
	if err == nil && w.Wait {
		op, err = s.Follow(ctx, op, w.Timeout, func(request fleet.Operation) bool {
			return admin.IsOpen(request) && !inGrace(request)
		}, inGrace)
	}
	if err != nil {
		return nil, err
	}
	result := &RotationResult{Entry: kinds.All().Entry(op)}
	if op.Phase == fleet.OperationGrace {
		result.Next = fmt.Sprintf("redfleet credentials show %s --fleet %s", how.Args(op.Groups[0]), s.Fleet)
	}
	return result, nil
}

// writeRekey is like Editor.Write, but keeps no copy of the previous spec, whose passwords the old key decrypts.
func writeRekey(ctx context.Context, e *admin.Editor, spec fleet.SpecRecord, op fleet.Operation) error {
	value, err := records.Encode(op)
	if err == nil {
		err = e.Put(ctx, spec, consul.Create(fleet.KeysOf(e.Session.Fleet).Operation(op.ID), value))
	}
	if errors.Is(err, consul.ErrConflict) {
		return admin.WithCode(admin.ExitLocked, errors.New("the spec was changed concurrently; nothing was changed; try again"))
	}
	return err
}

func capitalize(words string) string { return strings.ToUpper(words[:1]) + words[1:] }

func afterGrace(grace fleet.Duration) string {
	if grace == 0 {
		return "immediately: clients that still use it are locked out when they reconnect"
	}
	return "after " + grace.String()
}

// editSecrets reads a fleet that has had a group and validates the --without nodes.
func editSecrets(ctx context.Context, s *admin.Session, invalid error, without []string) (*admin.Editor, error) {
	e, err := s.EditAfter(ctx, invalid)
	if err != nil {
		return nil, err
	}
	if e.Records.Control == nil || e.Records.Spec == nil {
		err = fmt.Errorf("fleet %q has no groups in Consul; see: redfleet status", e.Session.Fleet)
	}
	known := slices.Sorted(maps.Keys(e.Records.Goals))
	for _, node := range without {
		if _, reports := e.Records.Reports[node]; err == nil && !reports && !slices.Contains(known, node) {
			err = admin.Usagef("--without: fleet %q has no node %q%s", e.Session.Fleet, node, admin.DidYouMean(node, known))
		}
	}
	return e, err
}

// newPassword reads or generates a password and encrypts it for the same key as sec.
func newPassword(
	ctx context.Context, s *admin.Session, e *admin.Editor, sec fleet.Secret, how fleet.Rotation, file string,
) (string, error) {
	g, _ := e.Records.Spec.Spec.Group(sec.Group)
	from, whose := g.Password.File, fmt.Sprintf("group %q", sec.Group)
	if u := sec.Users.Find(how.User); u != nil {
		from, whose = u.Password.File, fmt.Sprintf("user %q", how.User)
	}
	if file == "" && from != "" {
		return "", fmt.Errorf("nothing was changed: the spec reads the password of %s from %s; write the new one to that file and pass "+
			"it with --password-file", whose, from)
	}
	if s.IsGroupScoped() { // a group admin lacks the fleet key, which decrypts every group's secrets
		if file == "" {
			return "", errors.New("you cannot read a generated password without the fleet key; pass the new password with --password-file")
		}
		next, err := s.Files.Password(file)
		if err != nil {
			return "", err
		}
		return secret.EncryptForGroup(sec.Recipient, sec.Group, next)
	}
	key, err := s.Target.FleetKey(ctx)
	if err != nil {
		return "", err
	}
	now, err := key.Decrypt(sec.Sealed, sec.Recipient)
	if err != nil {
		return "", fmt.Errorf("cannot decrypt the password of group %q: %w", sec.Group, err)
	}
	next, err := secret.GeneratePassword(rand.Reader)
	if file != "" {
		next, err = s.Files.Password(file)
	}
	if err != nil {
		return "", err
	}
	if next.Equal(now) {
		return "", fmt.Errorf("nothing was changed: %s contains the current password of %s", file, whose)
	}
	return secret.Encrypt(key.For(sec.Recipient).Recipient(), next)
}

// DecryptPassword returns the password of a user or, if that is empty, of the group.
func DecryptPassword(key secret.Key, sec fleet.Secret, user string) (*secret.Password, error) {
	sec, err := userSecret(sec, user)
	if err != nil {
		return nil, err
	}
	password, err := key.Decrypt(sec.Sealed, sec.Recipient)
	if err != nil {
		return nil, fmt.Errorf("decrypting the password of group %q: %w", sec.Group, err)
	}
	if password.IsHashed() {
		return nil, fmt.Errorf("user %q was adopted, and only hashes of its passwords are known; to give it a new one: "+
			"redfleet credentials rotate %s --user %[1]s", user, sec.Group)
	}
	return &password, nil
}

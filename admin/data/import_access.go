package data

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// accessBlockers describes how the logins and TLS settings of target differ from those of source, and how to align them.
func accessBlockers(ctx context.Context, s *admin.Session, source, target admin.LiveGroup) ([]string, error) {
	from, _, fromErr := s.ReadSecret(ctx, source.Spec.Name)
	to, _, toErr := s.ReadSecret(ctx, target.Spec.Name)
	if err := cmp.Or(fromErr, toErr); err != nil {
		return nil, err
	}
	blockers, err := loginBlockers(source.Key, from, to)
	return append(blockers, tlsBlockers(source.Record.TLS, target.Record.TLS, from, to, time.Now())...), err
}

func loginBlockers(key secret.Key, from, to fleet.Secret) (blockers []string, err error) {
	addf := func(format string, args ...any) { blockers = append(blockers, fmt.Sprintf(format, args...)) }
	// hashes returns the hashes of all passwords that a user accepts.
	hashes := func(u fleet.User, sec fleet.Secret) (all []string) {
		for _, sealed := range []string{u.Sealed, u.Next, u.Former} {
			if sealed != "" {
				password, failed := key.Decrypt(sealed, sec.Recipient)
				all, err = append(all, password.Hashes()...), cmp.Or(err, failed)
			}
		}
		return slices.Compact(slices.Sorted(slices.Values(all)))
	}
	comparePasswords := func(whose, flag string, old, next fleet.User) {
		switch had, has := hashes(old, from), hashes(next, to); {
		case slices.Equal(had, has):
		case old.Next+old.Former != "":
			addf("%s is being rotated; run: redfleet credentials finish %s%s", whose, from.Group, flag)
		case len(had) > 1:
			addf("%s has several values in group %s; leave one with: redfleet credentials rotate %[2]s%s", whose, from.Group, flag)
		case next.Next+next.Former != "":
			addf("%s is being rotated; run: redfleet credentials finish %s%s", whose, to.Group, flag)
		default:
			addf("%s differs; put that of group %s in a file, and run: redfleet credentials rotate %s%s --password-file FILE --grace 0 --wait",
				whose, from.Group, to.Group, flag)
		}
	}
	defaultUser := func(sec fleet.Secret) fleet.User {
		return fleet.User{Sealed: sec.Sealed, Next: sec.Next, Former: sec.Former}
	}
	comparePasswords("the password", "", defaultUser(from), defaultUser(to))
	old, next := from.Users.Copy(), to.Users.Copy()
	if !slices.Equal(old.Default.OrNil(), next.Default.OrNil()) {
		addf("the rules of the default user differ; give group %s the [group.default_user] of group %s, and apply the spec", to.Group, from.Group)
	}
	for _, u := range old.All {
		if other := next.Find(u.Name); other == nil || !fleet.SameUsers([]fleet.UserSpec{u.UserSpec}, []fleet.UserSpec{other.UserSpec}) {
			addf("user %s is missing or has other rules in group %s; copy its [[group.user]] table, and apply the spec", u.Name, to.Group)
		} else {
			comparePasswords("the password of user "+u.Name, " --user "+u.Name, u, *other)
		}
	}
	for _, u := range next.All {
		if old.Find(u.Name) == nil {
			addf("only group %s has the user %s; remove it from the spec until after the cutover", to.Group, u.Name)
		}
	}
	return blockers, err
}

func tlsBlockers(old, next fleet.TLSMode, from, to fleet.Secret, now time.Time) (blockers []string) {
	addf := func(format string, args ...any) { blockers = append(blockers, fmt.Sprintf(format, args...)) }
	if had, has := cmp.Or(old.Stage, fleet.TLSOff), cmp.Or(next.Stage, fleet.TLSOff); had != has {
		addf("group %s has tls = %q, but group %s has %q; set the same mode, apply the spec, and wait for the change to finish",
			from.Group, had, to.Group, has)
		return blockers
	}
	if !old.Secure() || from.TLS == nil || to.TLS == nil {
		return nil
	}
	for _, c := range from.TLS.Clients {
		switch {
		case !c.Revoked.IsZero(), now.After(c.Ends), trustsClient(to, c.ID):
		case c.Name == fleet.AdoptedCA:
			addf("group %s accepts the clients of the CA that it was adopted with, which is not copied; give each application a "+
				"certificate from redfleet tls issue, and run: redfleet tls revoke %[1]s %s", from.Group, c.Name)
		default:
			addf("group %s does not accept the client certificate of %s; run: redfleet tls issue %[1]s %[3]s --from %s --wait",
				to.Group, c.Name, c.ID, from.Group)
		}
	}
	return blockers
}

func trustsClient(sec fleet.Secret, id string) bool {
	return slices.ContainsFunc(sec.TLS.Clients, func(c fleet.ClientCertificate) bool { return c.ID == id && c.Revoked.IsZero() })
}

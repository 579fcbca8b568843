package apply

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelUsers labels setting ACL users. It is not in Labels, since users are optional.
const LabelUsers effect.Label = "agent: give an instance its group's users"

// RotatedBy returns the credentials in p other than the current password.
func RotatedBy(p state.Passwords) Rotated {
	return Rotated{Second: p.Other, Changed: p.Changed, Users: p.Users, OfUsers: p.OfUsers, Own: p.OwnUsers(),
		OfSentinels: p.OfSentinels}
}

// users returns the users to set and the names to delete.
func (t Target) users() (users []redis.User, gone []string) {
	all := t.Rotated.Users.Copy()
	for _, u := range all.All {
		hashes, rights := t.accessOf(u)
		if t.Goal.Kind != fleet.KindSentinel {
			rights = append(rights, u.SentinelChannelGuard()...)
		}
		if t.Goal.Topology == fleet.Cluster { // needed to follow a key to its new shard; it gives access to no data
			rights = append(rights, "+asking")
		}
		users = append(users, redis.NewUser(u.Name, nil, append(hashes, rights...)))
	}
	own, unused := t.ownUsers()
	return slices.Concat(users, own, t.defaultUser()), append(all.Gone, unused...)
}

// byCertificate returns the value for fleet.CertificateLogin.
func (t Target) byCertificate() string {
	if t.Rotated.Users.UserList().ByCertificate() {
		return "CN"
	}
	return "off"
}

// withUsers writes the users to f, so that they exist before the process listens. Unmanaged users
// are kept.
func (t Target) withUsers(f *redisconf.File) {
	if t.Rotated.Users == nil {
		return
	}
	users, written := t.users()
	for _, u := range users {
		written = append(written, u.Name)
	}
	removeLines(f, "user", func(user []string) bool { return len(user) == 0 || slices.Contains(written, user[0]) })
	for _, u := range users {
		f.Add("user", append([]string{u.Name}, u.Rules...)...)
	}
	t.withLogins(f)
	t.withoutDisabledCommands(f)
	if f.Remove(fleet.CertificateLogin); t.byCertificate() != "off" { // unknown to older engines
		f.Add(fleet.CertificateLogin, t.byCertificate())
	}
}

type acl interface {
	SetUsers(ctx context.Context, users []redis.User, gone []string) error
	Users(ctx context.Context) (map[string]string, error)
}

// setUsers sets the users on a running instance and returns their digests. The caller must rewrite
// the file.
func (a *Applier) setUsers(ctx context.Context, t Target, c acl) (applied AppliedUsers, err error) {
	if t.Rotated.Users == nil {
		return applied, nil
	}
	users, gone := t.users()
	err = a.Effects.Do(ctx, LabelUsers, func(ctx context.Context) error {
		if err := c.SetUsers(ctx, users, gone); err != nil || t.Goal.Kind == fleet.KindSentinel {
			return err
		}
		live, err := t.Redis.ConfigGet(ctx, fleet.CertificateLogin)
		if is, known := live[fleet.CertificateLogin]; err != nil || !known || is == t.byCertificate() {
			return err
		}
		return t.Redis.ConfigSet(ctx, fleet.CertificateLogin, t.byCertificate())
	})
	if err != nil {
		return applied, err
	}
	live, err := c.Users(ctx)
	return userDigests(users, live), err
}

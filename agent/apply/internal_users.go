package apply

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// ownUsers returns redfleet's internal users to set on the instance, or their names to delete.
func (t Target) ownUsers() (users []redis.User, gone []string) {
	purposes := redis.Purposes(t.Goal.Kind, t.Goal.Topology)
	if t.defaultRules() != nil {
		purposes = append(purposes, fleet.ForAdmin)
	}
	for _, p := range purposes {
		if t.Rotated.Own == fleet.NoOwnUsers && p != fleet.ForAdmin || t.unauthenticated() {
			gone = append(gone, string(p))
			continue
		}
		var passwords []string
		for _, valid := range t.validPasswords() {
			_, password := p.Login(valid)
			passwords = append(passwords, password)
		}
		users = append(users, redis.NewUser(string(p), passwords, redis.Permissions(p, t.Goal)))
	}
	return users, gone
}

// peerCredentials returns the credentials with which the instance authenticates to its peers.
func (t Target) peerCredentials() (user, password string) {
	user, password = t.as().Login(t.Password.Reveal())
	if t.Goal.Kind == fleet.KindRedis && t.Rotated.Users.Openness() != "" {
		user = cmp.Or(user, "default") // an open master rejects a password without a name; sentinels ignore that error
	}
	return user, password
}

func (t Target) as() fleet.Purpose {
	if t.Goal.Kind == fleet.KindSentinel {
		return t.Rotated.Own.As(fleet.ForSentinel)
	}
	return t.Rotated.Own.As(fleet.ForReplication)
}

// withLogins replaces the group password in f with the credentials from peerCredentials.
func (t Target) withLogins(f *redisconf.File) {
	user, password := t.peerCredentials()
	switch {
	case user == "":
		f.Remove("sentinel auth-user")
		f.Remove("sentinel sentinel-user")
	case t.Goal.Kind == fleet.KindRedis:
		f.Set("masteruser", user)
		f.Set("masterauth", password)
	default:
		f.Set("sentinel auth-user", t.Goal.Monitor.MasterName, user)
		f.Set("sentinel auth-pass", t.Goal.Monitor.MasterName, password)
		if !t.unauthenticated() {
			f.Set("sentinel sentinel-user", user)
			f.Set("sentinel sentinel-pass", password)
		}
	}
}

// passwordFile stores the group password for a sentinel that authenticates with a derived password.
// A running sentinel cannot be made to write it to sentinel.conf.
const passwordFile = "password"

// storedPasswords returns candidate passwords from the instance's files. One is valid however many rotations
// the instance missed.
func (a *Applier) storedPasswords(t Target, conf *redisconf.File) []string {
	switch {
	case fleet.ForReplication.Derived(lastArg(conf, "masterauth")):
		return []string{lastArg(conf, "requirepass")}
	case t.Goal.Kind == fleet.KindRedis:
		return []string{lastArg(conf, "masterauth"), lastArg(conf, "requirepass")}
	case lastArg(conf, "sentinel sentinel-user") == "":
		return []string{lastArg(conf, "sentinel sentinel-pass")}
	}
	kept, _ := safefile.Read(filepath.Join(Dir(a.DataDir, t.Goal.ID), passwordFile)) // missing before the first step
	return []string{string(kept), lastArg(conf, "requirepass")}
}

// savePassword writes passwordFile. The sentinel must already accept the password.
func (a *Applier) savePassword(ctx context.Context, t Target) error {
	if t.as() == "" || t.unauthenticated() {
		return nil
	}
	return a.Effects.Do(ctx, LabelUsers, func(context.Context) error {
		return safefile.Write(filepath.Join(Dir(a.DataDir, t.Goal.ID), passwordFile), []byte(t.Password.Reveal()), 0o600)
	})
}

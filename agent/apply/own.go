package apply

import (
	"context"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// ownUsers returns redfleet's internal users to set on the instance, or their names to delete.
func (t Target) ownUsers() (users []redis.User, gone []string) {
	for _, p := range redis.Purposes(t.Goal.Kind, t.Goal.Topology) {
		if t.Rotated.Own == fleet.NoOwnUsers || t.open() {
			gone = append(gone, string(p))
			continue
		}
		var passwords []string
		for _, valid := range t.valid() {
			_, password := p.Login(valid)
			passwords = append(passwords, password)
		}
		users = append(users, redis.NewUser(string(p), passwords, redis.Rights(p, t.Goal)))
	}
	return users, gone
}

// shows returns the credentials with which the instance authenticates to its peers.
func (t Target) shows() (user, password string) { return t.as().Login(t.Password.Reveal()) }

func (t Target) as() fleet.Purpose {
	if t.Goal.Kind == fleet.KindSentinel {
		return t.Rotated.Own.As(fleet.ForSentinel)
	}
	return t.Rotated.Own.As(fleet.ForReplication)
}

// withLogins replaces the group password in f with the credentials from shows.
func (t Target) withLogins(f *redisconf.File) {
	user, password := t.shows()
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
		if !t.open() {
			f.Set("sentinel sentinel-user", user)
			f.Set("sentinel sentinel-pass", password)
		}
	}
}

// passwordFile stores the group password for a sentinel that authenticates with a derived password.
// A running sentinel cannot be made to write it to sentinel.conf.
const passwordFile = "password"

// filed returns candidate passwords from the instance's files. One is valid however many rotations
// the instance missed.
func (a *Applier) filed(t Target, conf *redisconf.File) []string {
	switch {
	case fleet.ForReplication.Gave(last(conf, "masterauth")):
		return []string{last(conf, "requirepass")}
	case t.Goal.Kind == fleet.KindRedis:
		return []string{last(conf, "masterauth")}
	case last(conf, "sentinel sentinel-user") == "":
		return []string{last(conf, "sentinel sentinel-pass")}
	}
	kept, _ := safefile.Read(filepath.Join(Dir(a.DataDir, t.Goal.ID), passwordFile)) // missing before the first step
	return []string{string(kept), last(conf, "requirepass")}
}

// keepPassword writes passwordFile. The sentinel must already accept the password.
func (a *Applier) keepPassword(ctx context.Context, t Target) error {
	if t.as() == "" || t.open() {
		return nil
	}
	return a.Effects.Do(ctx, LabelUsers, func(context.Context) error {
		return safefile.Write(filepath.Join(Dir(a.DataDir, t.Goal.ID), passwordFile), []byte(t.Password.Reveal()), 0o600)
	})
}

package apply

import (
	"context"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redisconf"
	"github.com/redfleet/redfleet/internal/safefile"
)

// ownUsers are those that redfleet has on the instance, or the names of those that it does not have.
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

// shows is how the instance logs in at others.
func (t Target) shows() (user, password string) { return t.as().Login(t.Password.Reveal()) }

func (t Target) as() fleet.Purpose {
	if t.Goal.Kind == fleet.KindSentinel {
		return t.Rotated.Own.As(fleet.ForSentinel)
	}
	return t.Rotated.Own.As(fleet.ForReplication)
}

// withLogins writes that into a file that has the group's password in its place.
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

// passwordFile lies beside the file of a sentinel that shows a derived password. It has the group's, which nothing can
// have a running sentinel write down.
const passwordFile = "password"

// filed are the passwords of which an instance takes one, however many rotations it has missed.
func (a *Applier) filed(t Target, conf *redisconf.File) []string {
	switch {
	case fleet.ForReplication.Gave(last(conf, "masterauth")):
		return []string{last(conf, "requirepass")}
	case t.Goal.Kind == fleet.KindRedis:
		return []string{last(conf, "masterauth")}
	case last(conf, "sentinel sentinel-user") == "":
		return []string{last(conf, "sentinel sentinel-pass")}
	}
	kept, _ := safefile.Read(filepath.Join(Dir(a.DataDir, t.Goal.ID), passwordFile)) // there is none before its first step
	return []string{string(kept), last(conf, "requirepass")}
}

// keepPassword is for a sentinel that accepts the group's password by now.
func (a *Applier) keepPassword(ctx context.Context, t Target) error {
	if t.as() == "" || t.open() {
		return nil
	}
	return a.Effects.Do(ctx, LabelUsers, func(context.Context) error {
		return safefile.Write(filepath.Join(Dir(a.DataDir, t.Goal.ID), passwordFile), []byte(t.Password.Reveal()), 0o600)
	})
}

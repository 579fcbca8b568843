package apply

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Effect labels of a password rotation, in order. After each effect, the instance accepts the
// password in its file, so an interruption never locks the agent out.
const (
	LabelAccept effect.Label = "agent: have an instance accept the group's passwords"
	LabelShow   effect.Label = "agent: have an instance show the group's password"
	LabelOnly   effect.Label = "agent: take other passwords from an instance"
)

// Rotated holds a group's credentials other than its current password.
type Rotated struct {
	// Second is an additional valid password, or zero.
	Second secret.Password
	// OfSentinels is the separate password of adopted sentinels, or zero.
	OfSentinels secret.Password
	// Changed is copied from the secret, and is 0 before the first rotation.
	Changed int
	// Users are the secret's ACL users, and OfUsers their valid passwords.
	Users   *fleet.Users
	OfUsers map[string][]secret.Password
	Own     fleet.OwnUsers
}

// validPasswords returns the passwords that the instance must accept.
func (t Target) validPasswords() []string {
	if t.Rotated.Second.IsZero() {
		return []string{t.Password.Reveal()}
	}
	return []string{t.Password.Reveal(), t.Rotated.Second.Reveal()}
}

// unauthenticated reports whether the instance is an open sentinel that also sends no password to its peers.
func (t Target) unauthenticated() bool { return t.acceptsAnyone() && !t.Goal.Monitor.Closing }

// acceptsAnyone reports whether the instance is a sentinel whose default user needs no password.
func (t Target) acceptsAnyone() bool {
	return t.Goal.Kind == fleet.KindSentinel && t.Goal.Monitor.AcceptsAnyone()
}

// withPasswords writes the group's users to f, and the valid passwords to the default user's line,
// which overrides requirepass at startup. The default user's other rules are kept.
func (t Target) withPasswords(f *redisconf.File) {
	if t.acceptsAnyone() && t.Goal.Monitor.Closing {
		f.Set("sentinel sentinel-pass", t.Password.Reveal())
	}
	t.withUsers(f)
	users := f.Get("user")
	locksOut := slices.ContainsFunc(users, func(user []string) bool { // a rewrite has saved a manual change
		return len(user) > 0 && user[0] == "default" && !slices.Contains(user, redis.PasswordRule(t.Password.Reveal())) &&
			!slices.Contains(user, ">"+t.Password.Reveal())
	})
	if t.Rotated.Changed == 0 && !locksOut && len(t.acceptedPasswords()) == 1 || t.acceptsAnyone() {
		return
	}
	line := []string{"default", "on", "~*", "&*", "+@all"}
	f.Remove("user")
	for _, user := range users {
		if len(user) > 0 && user[0] == "default" {
			line = user
		} else {
			f.Add("user", user...)
		}
	}
	line = slices.DeleteFunc(line, func(rule string) bool {
		return strings.HasPrefix(rule, "#") || strings.HasPrefix(rule, ">") || rule == "nopass"
	})
	if t.isOpenServer() {
		f.Set(protectedMode, "no") // as it was when the group was adopted
		f.Add("user", append(line, "nopass")...)
		return
	}
	for _, password := range t.acceptedPasswords() {
		line = append(line, redis.PasswordRule(password))
	}
	f.Add("user", line...)
}

// setPasswords makes an instance accept only the valid passwords and authenticate with the current
// one, both live and in its file. The instance may be any number of rotations behind.
func (a *Applier) setPasswords(ctx context.Context, s converge.Step, t Target) error {
	path := filepath.Join(Dir(a.DataDir, t.Goal.ID), string(t.Goal.Kind)+".conf")
	conf, err := ReadConf(path)
	var applied AppliedUsers
	switch {
	case err != nil:
	case s.Invocation == "":
		err = a.writeSentinelPasswords(ctx, t, path, conf)
	case t.Goal.Kind == fleet.KindSentinel:
		applied, err = a.sentinelPasswords(ctx, t, path, a.storedPasswords(t, conf))
	default:
		applied, err = a.serverPasswords(ctx, t, conf)
	}
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
		if m.Passwords != t.Rotated.Changed {
			m.PasswordsAt = time.Now().Unix()
		}
		m.Passwords, m.PasswordsOf, m.Users = t.Rotated.Changed, s.Invocation, string(applied)
		if t.Rotated.Own != fleet.NoOwnUsers || t.Goal.Topology == fleet.Cluster {
			m.Rights = redis.PermissionsVersion
		}
	})
}

// restorePasswords reverts a manual change of requirepass or masterauth. New logins fail after the former, so it first
// uses the connection that the agent still has.
func (a *Applier) restorePasswords(ctx context.Context, d fleet.Drifted, t Target) error {
	conf, err := ReadConf(filepath.Join(Dir(a.DataDir, t.Goal.ID), redisConf))
	if err == nil && d.Name == "requirepass" && !t.isOpenServer() {
		err = a.Effects.Do(ctx, LabelAccept, func(ctx context.Context) error {
			// CONFIG SET ignores an unchanged value, although ACL SETUSER may have replaced the password.
			_, interim := fleet.ForRedfleet.Login(t.Password.Reveal())
			if err := t.Redis.ConfigSet(ctx, d.Name, interim); err != nil {
				return err
			}
			return t.Redis.ConfigSet(ctx, d.Name, t.Password.Reveal())
		})
	}
	if err == nil {
		_, err = a.serverPasswords(ctx, t, conf)
	}
	return err
}

// lastArg returns a directive's last argument, or "" if it is absent.
func lastArg(f *redisconf.File, name string) string {
	if f == nil {
		return ""
	}
	words := slices.Concat(f.Get(name)...)
	if len(words) == 0 {
		return ""
	}
	return words[len(words)-1]
}

// writeSentinelPasswords updates the file of a stopped sentinel.
func (a *Applier) writeSentinelPasswords(ctx context.Context, t Target, path string, conf *redisconf.File) error {
	if conf == nil {
		return nil // a new file gets the current secret
	}
	conf.Set("sentinel auth-pass", t.Goal.Monitor.MasterName, t.Password.Reveal())
	if !t.acceptsAnyone() {
		conf.Set("requirepass", t.Password.Reveal())
		conf.Set("sentinel sentinel-pass", t.Password.Reveal())
	}
	t.withPasswords(conf)
	return a.Effects.Do(ctx, LabelSentinel, func(context.Context) error { return safefile.Write(path, conf.Bytes(), 0o600) })
}

type client interface {
	Ping(context.Context) error
	Close() error
}

// login connects with the first accepted password in filed, or else the group's, and returns the
// password used. It logs in as default, because the instance may lack redfleet's internal users.
func login[C client](ctx context.Context, dial func(redis.Network, fleet.Addr, string) C, t Target, stored []string) (C, string, error) {
	t.Network.As = ""
	for _, password := range stored {
		if password == "" || t.unauthenticated() {
			continue
		}
		c := dial(t.Network, t.Goal.Addr, password)
		if err := c.Ping(ctx); !errors.Is(err, redis.ErrAuth) {
			return c, password, err
		}
		_ = c.Close()
	}
	password := t.Password.Reveal()
	if t.unauthenticated() {
		password = ""
	}
	return dial(t.Network, t.Goal.Addr, password), password, nil
}

func (a *Applier) serverPasswords(ctx context.Context, t Target, conf *redisconf.File) (applied AppliedUsers, err error) {
	var had string
	t.Network.Admin = t.acceptedAdmin(ctx, a.storedPasswords(t, conf))
	t.Redis, had, err = login(ctx, redis.Network.Server, t, a.storedPasswords(t, conf))
	defer t.Redis.Close()
	if err == nil {
		applied, err = a.setUsers(ctx, t, t.Redis)
	}
	if err == nil && t.isOpenServer() {
		return applied, a.updateOpenServer(ctx, t)
	}
	if err == nil && hasOpenDefault(conf) {
		err = a.closeServer(ctx, t)
	}
	if err != nil {
		return applied, err
	}
	named := t.Rotated.Own != fleet.NoOwnUsers || lastArg(conf, "masteruser") == string(fleet.ForReplication)
	standby, err := t.hasStandbyLogin(ctx)
	if err != nil {
		return applied, err
	}
	return applied, a.rotateServer(ctx, t, had, named && !standby)
}

// rotateServer rotates a running server's passwords. The agent logged in with had. If named is set,
// masteruser is updated too.
func (a *Applier) rotateServer(ctx context.Context, t Target, had string, named bool) error {
	if err := a.Effects.Do(ctx, LabelAccept, func(ctx context.Context) error {
		return t.Redis.AcceptAlso(ctx, t.validPasswords()...)
	}); err != nil {
		return err
	}
	err := a.Effects.Do(ctx, LabelShow, func(ctx context.Context) (err error) {
		written := []string{"masterauth", "requirepass", "user", fleet.CertificateLogin}
		if named {
			written = append(written, "masteruser")
			err = t.Redis.ShowLogin(ctx, t.as(), t.Password.Reveal(), append(t.validPasswords(), had)...)
		} else {
			err = t.Redis.ConfigSet(ctx, "masterauth", t.Password.Reveal())
		}
		if err != nil {
			return err
		}
		return a.rewrite(ctx, t, written...)
	})
	if err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelOnly, func(ctx context.Context) error {
		if err := t.Redis.AcceptOnly(ctx, t.validPasswords()...); err != nil {
			return err
		}
		if t.Goal.Site != nil {
			if err := t.Redis.AdmitOnly(ctx, t.validPasswords()...); err != nil {
				return err
			}
		}
		if len(t.validPasswords()) == 1 { // requirepass would remove a second password (hazard C1)
			if err := t.Redis.ConfigSet(ctx, "requirepass", t.Password.Reveal()); err != nil {
				return err
			}
		}
		return a.rewrite(ctx, t, "masterauth", "requirepass", "user")
	})
}

func (a *Applier) sentinelPasswords(ctx context.Context, t Target, path string, stored []string) (applied AppliedUsers, err error) {
	t.Sentinel, _, err = login(ctx, redis.Network.Sentinel, t, stored)
	defer t.Sentinel.Close()
	if err == nil {
		applied, err = a.setUsers(ctx, t, t.Sentinel)
	}
	if err != nil {
		return applied, err
	}
	return applied, a.rotateSentinel(ctx, t, path)
}

func (a *Applier) rotateSentinel(ctx context.Context, t Target, path string) error {
	err := a.Effects.Do(ctx, LabelAccept, func(ctx context.Context) error {
		if !t.acceptsAnyone() {
			if err := t.Sentinel.AcceptAlso(ctx, t.acceptedPasswords()...); err != nil {
				return err
			}
		}
		return t.Sentinel.FlushConfig(ctx) // outgoing credentials can be read only from the file
	})
	if err == nil {
		err = a.savePassword(ctx, t)
	}
	if err != nil {
		return err
	}
	if err := a.setSentinelCredentials(ctx, t, path); err != nil || t.acceptsAnyone() {
		return err
	}
	return a.Effects.Do(ctx, LabelOnly, func(ctx context.Context) error {
		if err := t.Sentinel.AcceptOnly(ctx, t.acceptedPasswords()...); err != nil {
			return err
		}
		return t.Sentinel.FlushConfig(ctx)
	})
}

// setSentinelCredentials updates only the outgoing credentials that differ, because each change drops the
// sentinel's connections.
func (a *Applier) setSentinelCredentials(ctx context.Context, t Target, path string) error {
	conf, err := ReadConf(path)
	if err != nil {
		return err
	}
	user, password := t.peerCredentials()
	master := t.Goal.Monitor.MasterName
	named := user+lastArg(conf, "sentinel auth-user")+lastArg(conf, "sentinel sentinel-user") != ""
	servers := lastArg(conf, "sentinel auth-pass") != password
	peers := !t.unauthenticated() && lastArg(conf, "sentinel sentinel-pass") != password
	if !servers && !peers {
		return nil
	}
	before := disconnected(ctx, t)
	err = a.Effects.Do(ctx, LabelShow, func(ctx context.Context) (err error) {
		switch {
		case peers && named:
			err = t.Sentinel.SetSentinelLogin(ctx, user, password)
		case peers:
			err = t.Sentinel.SetSentinelPass(ctx, password)
		}
		switch {
		case !servers || err != nil:
			return err
		case named:
			return t.Sentinel.SetAuth(ctx, master, user, password)
		}
		return t.Sentinel.SetAuthPass(ctx, master, password)
	})
	if err != nil {
		return err
	}
	// Wait for reconnection, or the group would be reported as degraded.
	for until := time.Now().Add(reconnectTimeout); disconnected(ctx, t) > before && time.Now().Before(until); {
		time.Sleep(reconnectTimeout / 50)
	}
	if conf, err = ReadConf(path); err == nil && lastArg(conf, "sentinel auth-pass") != password {
		err = fmt.Errorf("%s does not have the new auth-pass: the sentinel cannot write it; see its log", path)
	}
	return err
}

// reconnectTimeout bounds a sentinel's reconnection: at its next 100 ms tick, at most once a second.
const reconnectTimeout = 1200 * time.Millisecond

// disconnected counts the instances that a sentinel flags as disconnected.
func disconnected(ctx context.Context, t Target) (n int) {
	v, err := t.Sentinel.Observe(ctx, t.Goal.Monitor.MasterName, false)
	if err != nil {
		return 0
	}
	flags := v.Report.MasterFlags
	for _, i := range slices.Concat(v.Report.Replicas, v.Report.Peers) {
		flags += "," + i.Flags
	}
	return strings.Count(flags, "disconnected")
}

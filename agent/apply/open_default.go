package apply

import (
	"context"
	"errors"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// protectedMode rejects remote clients while the default user has no password.
const protectedMode = "protected-mode"

// isOpenServer reports whether the instance is a server that must accept clients without a password.
func (t Target) isOpenServer() bool {
	return t.Goal.Kind == fleet.KindRedis && t.Rotated.Users.Openness() == fleet.DefaultOpen
}

// hasOpenDefault reports whether a file, which may be nil, lets the default user log in without a password.
func hasOpenDefault(conf *redisconf.File) bool {
	return conf != nil && slices.ContainsFunc(conf.Get("user"), func(user []string) bool {
		return len(user) > 0 && user[0] == "default" && slices.Contains(user, "nopass")
	})
}

// updateOpenServer is rotateServer for an open server. It leaves the default user's passwords alone, because any change
// to them would remove nopass.
func (a *Applier) updateOpenServer(ctx context.Context, t Target) error {
	return a.Effects.Do(ctx, LabelShow, func(ctx context.Context) error {
		user, password := t.peerCredentials()
		if err := errors.Join(t.Redis.ConfigSet(ctx, "masteruser", user), t.Redis.ConfigSet(ctx, "masterauth", password)); err != nil {
			return err
		}
		return a.rewrite(ctx, t, "masteruser", "masterauth", "user", fleet.CertificateLogin)
	})
}

// closeServer makes an open server require the password, and disconnects the clients that did not need it.
func (a *Applier) closeServer(ctx context.Context, t Target) error {
	return a.Effects.Do(ctx, LabelOnly, func(ctx context.Context) error {
		if err := t.Redis.RequirePassword(ctx, t.validPasswords()...); err != nil {
			return err
		}
		return a.rewrite(ctx, t, protectedMode, "user")
	})
}

package proxy

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/relay"
)

// logIn passes the passwords of the user redfleet-proxy to the watcher. If they cannot be
// decrypted, it records why and the watcher keeps its current ones.
func (g *group) logIn(route fleet.Route) {
	key, keyErr := g.p.keyOf(g.name)
	var own []string
	for _, sealed := range route.Logins {
		password, err := key.Open(sealed, "")
		if err != nil {
			g.Log.WithError(cmp.Or(keyErr, err)).Warn("cannot log in as redfleet-proxy; " +
				"named users are served only after a client has logged in with the group password")
			g.noLogin = relay.Lockout{Why: fleet.ProxyNeedsKey, Lasting: true}
			return
		}
		own = append(own, password.Reveal())
	}
	g.watcher.SetOwn(own)
	switch {
	case !route.OwnUsers: // unless NoOwnUsers is set, the group may be getting them right now
		g.noLogin = relay.Lockout{Why: fleet.ProxyNeedsPassword, Lasting: route.NoOwnUsers || keyErr != nil}
	case len(own) == 0:
		g.noLogin = relay.Lockout{Why: "the proxy has received no login; see the coordinator's log", Lasting: true}
	default:
		g.noLogin = relay.Lockout{}
	}
}

// updateLockout notifies the relay when the proxy loses or gains a valid login. It returns the
// reason only if the group is known to have users, which is when operators need it.
func (g *group) updateLockout(status discovery.Status) (why string) {
	var now relay.Lockout
	if status.State == fleet.Idle || status.Locked {
		now = g.noLogin
	}
	if now != g.lockout {
		g.lockout = now
		g.relay.SetLockout(now)
	}
	if g.route.OwnUsers || g.route.NoOwnUsers {
		return now.Why
	}
	return ""
}

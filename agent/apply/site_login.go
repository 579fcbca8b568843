package apply

import (
	"context"
	"errors"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
)

// Between the sites, agents and standby servers always log in with the group password. Each site
// can therefore switch its internal users on or off independently.

// siteServer connects to a server of either site as the default user, with TLS if the group has it.
func (a *Applier) siteServer(t Target, addr fleet.Addr) *redis.Server {
	return a.Network.ForSite(t.Goal.TLS, t.Issuer.SiteConfig()).Server(addr, t.Password.Reveal())
}

// hasStandbyLogin reports whether the running server replicates as a site.Login, which only
// leaveStandbyLogin may replace.
func (t Target) hasStandbyLogin(ctx context.Context) (bool, error) {
	if t.Goal.Site == nil {
		return false, nil
	}
	live, err := t.Redis.ConfigGet(ctx, "masteruser")
	return site.IsLogin(live["masteruser"]), err
}

// leaveStandbyLogin gives a promoted site's server the login and the address of an ordinary member. It
// returns the directives that it changed.
func (a *Applier) leaveStandbyLogin(ctx context.Context, t Target) (written []string, _ error) {
	written = []string{"masteruser", "replica-announce-ip"}
	if t.as() != "" {
		written = append(written, "masterauth", "requirepass", "user")
	}
	return written, a.Effects.Do(ctx, LabelSiteShow, func(ctx context.Context) (err error) {
		if t.as() != "" {
			err = t.Redis.ShowLogin(ctx, t.as(), t.Password.Reveal(), t.validPasswords()...)
		} else {
			err = t.Redis.ConfigSet(ctx, "masteruser", "")
		}
		if err != nil {
			return err
		}
		return t.Redis.ConfigSet(ctx, "replica-announce-ip", t.Goal.Addr.Host)
	})
}

// EndSiteConnections closes a server's connections with the other site. The server verifies a certificate only
// when a connection opens, so they would outlast the removal of their issuer.
func (a *Applier) EndSiteConnections(ctx context.Context, t Target) error {
	return a.Effects.Do(ctx, LabelLoad, func(ctx context.Context) error {
		standby, err := t.hasStandbyLogin(ctx)
		if err == nil && standby {
			err = t.Redis.EndMasterLink(ctx)
		}
		return errors.Join(err, t.Redis.EndSiteClients(ctx))
	})
}

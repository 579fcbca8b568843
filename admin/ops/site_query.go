package ops

import (
	"context"
	"crypto/tls"
	"fmt"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	twin "github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// siteQuery returns a function that queries a server of either site, with TLS if the group has it.
func siteQuery(ctx context.Context, s *admin.Session, g admin.LiveGroup) (func(context.Context, fleet.Addr) twin.Server, error) {
	group := g.Record.Name
	sec, _, err := s.ReadSecret(ctx, group)
	if err != nil {
		return nil, err
	}
	issuer, err := pki.DecryptIssuer(g.Key, sec)
	if err != nil {
		return nil, err
	}
	mode := g.Records.TLSMode(group)
	via := redis.Network{Timeout: siteTimeout}.ForSite(mode, issuer.SiteConfig())
	return func(ctx context.Context, addr fleet.Addr) twin.Server {
		client := via.Server(addr, g.Servers.Password)
		defer client.Close()
		server := client.Site(ctx, group)
		if !server.Answered {
			if why := tlsMismatch(ctx, addr, mode.Switched()); why != "" {
				server.Error = fmt.Sprintf("%s %s; both sites need the same tls setting", addr, why)
			}
		}
		return server
	}, nil
}

// tlsMismatch describes a server that uses the other protocol, or returns "". It sends no password.
func tlsMismatch(ctx context.Context, addr fleet.Addr, secure bool) string {
	if secure {
		if plaintext, _ := (redis.Network{}).SpeaksClear(ctx, addr); plaintext {
			return "does not use TLS, but this site does"
		}
		return ""
	}
	anyPeer := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // only detects the protocol
	if c, _ := (redis.Network{}).Over(fleet.TLSMode{Stage: fleet.TLSOn}, anyPeer).Certificate(ctx, addr); c != nil {
		return "uses TLS, but this site does not"
	}
	return ""
}

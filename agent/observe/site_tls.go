package observe

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// siteLink is how a sitePoller connects. It is zero for plaintext. The poller reconnects when it
// changes, so that a wrong trust shows immediately instead of after the next restart.
type siteLink struct {
	mode   fleet.TLSMode
	issuer *pki.Issuer
	trust  string
}

func (o *Observer) siteLink(g *fleet.InstanceGoal) (l siteLink) {
	if g.TLS.Secure() {
		l.mode, l.issuer = g.TLS, o.Issuer(*g)
	}
	if l.issuer != nil {
		l.trust = l.issuer.Trust().Site()
	}
	return l
}

// issuerTrusted returns a server's site.Server.IssuerTrusted, given the previous value. It connects
// only while a rotation waits for that server.
func (s *sitePoller) issuerTrusted(ctx context.Context, addr fleet.Addr, was int) int {
	if s.link.issuer == nil {
		return 0
	}
	trust := s.link.issuer.Trust()
	version := trust.AwaitsSite()
	if version != 0 && version != was {
		if c, err := s.via.Certificate(ctx, addr); err != nil || !trust.AllAcceptedBy(c) {
			return 0
		}
	}
	return version
}

package metrics

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// HTTPSConfig returns the TLS configuration of the agent's port, or nil if HTTPS is disabled.
func (svc *Service) HTTPSConfig() *tls.Config {
	if !svc.Config.HTTPS {
		return nil
	}
	return pki.WebConfig(func(context.Context) (pki.Signer, error) {
		if issuer := svc.issuer.Load(); issuer != nil {
			return issuer, nil
		}
		return nil, errors.New("no group on this node uses TLS")
	}, svc.Config.Address, svc.Config.AnnounceHostname)
}

// HTTPSIssuer returns the pin of the issuer of the HTTPS certificate, or "" if there is no certificate.
func (svc *Service) HTTPSIssuer() string {
	if issuer := svc.issuer.Load(); svc.Config.HTTPS && issuer != nil {
		return pki.Pin(issuer)
	}
	return ""
}

// shareIssuer shares the first available group issuer with the HTTPS server.
func (svc *Service) shareIssuer(goal *fleet.Goal) {
	for _, g := range goal.Instances {
		if issuer := svc.Secrets.Of(g).Issuer; issuer != nil {
			svc.issuer.Store(issuer)
			return
		}
	}
}

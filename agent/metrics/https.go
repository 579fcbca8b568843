package metrics

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// HTTPSConfig returns the TLS configuration of the agent's port, or nil if HTTPS is disabled.
func (e *Service) HTTPSConfig() *tls.Config {
	if !e.Config.HTTPS {
		return nil
	}
	return pki.WebConfig(func(context.Context) (pki.Signer, error) {
		if issuer := e.issuer.Load(); issuer != nil {
			return issuer, nil
		}
		return nil, errors.New("no group on this node uses TLS")
	}, e.Config.Address, e.Config.AnnounceHostname)
}

// HTTPSIssuer returns the pin of the issuer of the HTTPS certificate, or "" if there is no certificate.
func (e *Service) HTTPSIssuer() string {
	if issuer := e.issuer.Load(); e.Config.HTTPS && issuer != nil {
		return pki.Pin(issuer)
	}
	return ""
}

// exportIssuer shares the first available group issuer with the HTTPS server.
func (e *Service) exportIssuer(goal *fleet.Goal) {
	for _, g := range goal.Instances {
		if issuer := e.Secrets.Of(g).Issuer; issuer != nil {
			e.issuer.Store(issuer)
			return
		}
	}
}

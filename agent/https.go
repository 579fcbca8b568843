package agent

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/redfleet/redfleet/internal/security/pki"
)

// httpsConfig returns the TLS configuration of the agent's port, or nil if HTTPS is disabled.
func (a *agent) httpsConfig() *tls.Config {
	if !a.cfg.HTTPS {
		return nil
	}
	return pki.WebConfig(func(context.Context) (pki.Signer, error) {
		if issuer := a.exported.issuer.Load(); issuer != nil {
			return issuer, nil
		}
		return nil, errors.New("no group on this node uses TLS")
	}, a.cfg.Address, a.cfg.AnnounceHostname)
}

// httpsIssuer returns the pin of the issuer of the HTTPS certificate, or "" if there is no certificate.
func (a *agent) httpsIssuer() string {
	if issuer := a.exported.issuer.Load(); a.cfg.HTTPS && issuer != nil {
		return pki.Pin(issuer)
	}
	return ""
}

// exportIssuer shares the first available group issuer with the HTTPS server.
func (a *agent) exportIssuer() {
	for _, g := range a.goal.Instances {
		if issuer := a.secrets.Of(g).Issuer; issuer != nil {
			a.exported.issuer.Store(issuer)
			return
		}
	}
}

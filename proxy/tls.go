package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/proxy/relay"
)

// applyTLS applies a route's TLS settings to the relay and watcher. If the issuer cannot be decrypted, the previous one
// keeps signing, but the trust list is updated so that revocations still apply.
func (g *group) applyTLS(route fleet.Route) {
	if route.Certificates != nil && (g.issuer == nil || !reflect.DeepEqual(route.Certificates, g.route.Certificates)) {
		issuer, err := g.p.issuerOf(route)
		g.issuerErr = err
		if err != nil && route.TLS.Certified() {
			g.Log.WithError(err).Error("cannot issue certificates for the group")
		} else if err == nil {
			g.issuer = g.issuer.Follow(issuer)
			g.p.signer.Store(g.issuer)
		}
		if err != nil && g.issuer != nil {
			if trust, err := pki.Read(fleet.Secret{Group: route.Group, TLS: route.Certificates}); err == nil {
				g.issuer.TrustNewer(trust)
			}
		}
	}
	t := relay.TLS{Mode: route.TLS, ToServers: g.issuer.ClientConfig(), Required: g.requiresTLS(route)}
	if g.issuer != nil {
		t.ToClients = g.issuer.ServerConfig(g.p.certificateNames()...)
		if g.p.Config.OptionalClientCerts {
			t.ToClients.ClientAuth, t.ToClients.VerifyConnection = tls.NoClientCert, nil
		}
		if c := g.p.Config; c.TLSCertFile != "" {
			t.NamesOnly = !c.TLSCertBalancerOnly
			g.p.supplied.prefer(t.ToClients, c)
		}
	}
	g.relay.SetTLS(t)
	g.watcher.SetTLS(t.ToServers)
}

// followsGroup reports whether the group's own mode decides if the proxy accepts plaintext.
func (g *group) followsGroup() bool { return g.p.Config.TLSOf(g.name) == "" && !g.p.keepsPlaintext }

func (g *group) requiresTLS(route fleet.Route) bool {
	return g.p.Config.TLSOf(g.name) == fleet.TLSOn || g.followsGroup() && route.TLS.Stage == fleet.TLSOn
}

// plaintextClients returns some hosts that the change to tls = "on" has to wait for. They are reported from the stage
// before the one that waits, so that the leader does not overlook them.
func (g *group) plaintextClients(route fleet.Route) []string {
	const most = 3
	if !g.followsGroup() || !route.TLS.Secure() || route.TLS.Switched() {
		return nil
	}
	hosts := g.relay.PlaintextClients()
	return hosts[:min(len(hosts), most)]
}

func (p *proxy) issuerOf(route fleet.Route) (*pki.Issuer, error) {
	key, err := p.keyOf(route.Group)
	if err != nil {
		return nil, err
	}
	issuer, err := pki.DecryptIssuer(key, fleet.Secret{Group: route.Group, TLS: route.Certificates})
	if errors.Is(err, secret.ErrWrongKey) {
		err = fmt.Errorf("the proxy key belongs to another fleet or predates a fleet key rotation; %s", createKeyHint)
	}
	return issuer, err
}

const createKeyHint = "create one with redfleet key proxy, and restart the proxy"

func (p *proxy) keyOf(group string) (secret.Key, error) {
	if p.keyErr != nil {
		return secret.Key{}, fmt.Errorf("no proxy key (%w); %s", p.keyErr, createKeyHint)
	}
	return p.key.ForProxy(group)
}

// keyOrigins returns the public fleet keys from which the proxy's key for group derives.
func (p *proxy) keyOrigins(group string) []string {
	if _, err := p.keyOf(group); err != nil {
		return nil
	}
	return p.key.Origins()
}

func loadKey(path string) (secret.Key, error) {
	key, err := secret.LoadKey(path)
	if errors.Is(err, secret.ErrNoKey) {
		err = fmt.Errorf("%s does not exist", path)
	}
	return key, err
}

// tlsProblem describes what prevents serving the group's TLS configuration, or returns "".
func (g *group) tlsProblem() string {
	unopened := g.issuerErr != nil && (g.route.TLS.Secure() || g.p.Config.TLSOf(g.name) == fleet.TLSOn)
	switch {
	case unopened && g.issuer != nil:
		return "the proxy cannot decrypt the group's issuer, and keeps using the previous one: " + g.issuerErr.Error()
	case g.issuer != nil:
	case unopened:
		return "the group uses TLS, but the proxy has no certificate: " + g.issuerErr.Error()
	case g.route.TLS.Secure():
		return "the group uses TLS, but its route has no certificates; see the leader coordinator's log"
	case g.p.Config.TLSOf(g.name) == fleet.TLSOn:
		return `proxy.toml sets tls = "on", but the group has no certificates; enable tls for the group in the spec`
	}
	return ""
}

// certificateNames returns all names and addresses by which clients may reach the proxy.
func (p *proxy) certificateNames() []string {
	c, service := p.Config, fleet.ProxyService(p.Config.Fleet)+".service.consul"
	names := slices.Concat(c.Bind, c.TLSNames, []string{c.Address, c.Hostname, c.OutsideAddress, c.OutsideHostname, c.VirtualAddress,
		c.BalancerHost, service, "*." + service})
	if c.Local {
		names = append(names, "localhost")
	}
	return names
}

// httpsConfig returns the HTTP port's TLS configuration, or nil if HTTPS is off.
func (p *proxy) httpsConfig() *tls.Config {
	if !p.Config.HTTPS {
		return nil
	}
	return pki.WebConfig(func(context.Context) (pki.Signer, error) {
		if issuer := p.signer.Load(); issuer != nil {
			return issuer, nil
		}
		return nil, errors.New("none of this proxy's groups uses TLS")
	}, p.certificateNames()...)
}

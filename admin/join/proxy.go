package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	proxyToken = "proxy.token"
	// localAddress is the address of a proxy that serves only its own host.
	localAddress = "127.0.0.1"
)

// ProxyOptions configures the proxy. Empty fields keep their values from proxy.toml.
type ProxyOptions struct {
	// TokenFile holds the proxy's token. The agent's is never used.
	TokenFile string
	// KeyFile holds the proxy key. Without it, a node that has the fleet key derives one.
	KeyFile string
	// Groups, Outside, Virtual and Local override the corresponding settings.
	Groups           []string
	Outside, Virtual string
	Local            bool
	// OptionalClientCerts overrides that setting unless it is nil.
	OptionalClientCerts *bool
}

// existingProxy reads proxy.toml. In a proxy-only join, that file supplies the host's identity,
// with agent.toml as the fallback.
func (p *planner) existingProxy() error {
	if p.o.Proxy == nil {
		return nil
	}
	var err error
	p.hadProxy, p.hadProxyAny, err = specfile.ProxySettings(filepath.Join(p.o.Etc, "proxy.toml"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		if !p.o.Force {
			return fmt.Errorf("cannot read the existing proxy settings: %w", err)
		}
		p.hadProxy, p.hadProxyAny = specfile.ProxyConfig{}, true // back it up
	}
	if !p.plan.Alone {
		return nil
	}
	had, agent := p.hadProxy, p.had
	if p.local() {
		agent.Address, p.o.Loopback = localAddress, true
	}
	agent.Consul.TokenFile = ""
	p.had = specfile.AgentConfig{Fleet: cmp.Or(had.Fleet, agent.Fleet), Node: cmp.Or(had.Name, agent.Node),
		Address: cmp.Or(had.Address, agent.Address), Bind: had.Bind, Zone: agent.Zone, Consul: cmp.Or(had.Consul, agent.Consul)}
	if had.Address == "" {
		p.had.Bind = agent.Bind
	}
	return nil
}

func (p *planner) local() bool { return p.o.Proxy.Local || p.hadProxy.Local }

// proxyTokenSource returns the file that currently holds the proxy's token.
func (p *planner) proxyTokenSource() string {
	return cmp.Or(p.o.Proxy.TokenFile, p.hadProxy.Consul.TokenFile)
}

// proxyName returns the node name, unless a proxy alongside an agent has its own name.
func (p *planner) proxyName() string {
	if p.plan.Alone {
		return p.plan.Agent.Node
	}
	return cmp.Or(p.hadProxy.Name, p.plan.Agent.Node)
}

// checkProxyPermissions checks the permissions of the proxy's token.
func (p *planner) checkProxyPermissions(ctx context.Context) error {
	self, err := p.proxyClient.Self(ctx)
	var denied *consul.DeniedError
	if errors.As(err, &denied) {
		return p.proxyPermissionError(denied.Rights)
	} else if err != nil {
		return err
	}
	if err := self.Require(consul.MinVersion); err != nil {
		return err
	}
	p.plan.ConsulNode = self.Node
	missing, err := p.proxyClient.Missing(ctx, policy.Proxy(p.plan.Agent.Fleet, policy.Node{Name: p.proxyName(), Consul: self.Node}).Permissions())
	if len(missing) > 0 {
		return p.proxyPermissionError(missing)
	}
	return err
}

func (p *planner) proxyPermissionError(missing []consul.Permission) error {
	which, at := "no token was given for the proxy, but Consul requires one", ""
	if file := p.proxyTokenSource(); file != "" {
		which = "the token in " + file + " has insufficient permissions"
	}
	if node := p.plan.ConsulNode; node != "" && node != p.proxyName() {
		at = " --consul-node " + node
	}
	return fmt.Errorf("%w; pass the proxy token with --proxy-token-file: `redfleet proxy policy %s --fleet %s%s --create FILE` creates "+
		"it, using a management token",
		&TokenError{Which: which, DeniedError: &consul.DeniedError{Rights: missing}}, p.proxyName(), p.plan.Agent.Fleet, at)
}

// ProxyBase returns the settings to which a proxy's name and addresses are added: those of its file if that has any,
// and otherwise those of a new installation. Clients of an existing proxy may rely on the INDOUBT reply.
func ProxyBase(existing specfile.ProxyConfig, configured bool) specfile.ProxyConfig {
	if configured {
		return existing
	}
	return specfile.ProxyConfig{InDoubt: specfile.InDoubtClose}
}

// proxySettings builds the proxy configuration, preserving the operator's other settings.
func (p *planner) proxySettings(context.Context) error {
	a, o, c := p.plan.Agent, p.o.Proxy, ProxyBase(p.hadProxy, p.hadProxyAny)
	c.Fleet, c.Name, c.Local = a.Fleet, p.proxyName(), p.local()
	switch {
	case p.plan.Alone, p.o.Address != "" && !c.Local:
		c.Address = a.Address
	case c.Local:
		c.Address = cmp.Or(c.Address, localAddress)
	default:
		c.Address = cmp.Or(c.Address, a.Address)
	}
	if p.behindNAT && c.Address == a.Address && (p.o.Bind != "" || c.Bind == nil) {
		c.Bind = a.Bind
	}
	if !p.behindNAT {
		c.Bind, c.HTTP = moveListeners(c.Bind, c.HTTP, p.hadProxy.Address, c.Address)
	}
	c.OutsideAddress = cmp.Or(fleet.Host(o.Outside), c.OutsideAddress)
	c.VirtualAddress = cmp.Or(fleet.Host(o.Virtual), c.VirtualAddress)
	if len(o.Groups) > 0 && !fleet.SameNames(o.Groups, c.Groups) {
		c.Groups = o.Groups
	}
	if p.o.RequireTLS {
		c.TLS = fleet.TLSOn
	}
	c.OptionalClientCerts = *cmp.Or(o.OptionalClientCerts, &c.OptionalClientCerts)
	c.Consul = a.Consul
	c.Consul.TokenFile = p.hadProxy.Consul.TokenFile
	if o.TokenFile != "" {
		c.Consul.TokenFile = filepath.Join(p.o.Etc, proxyToken)
	}
	p.plan.Proxy = &c
	return c.Check()
}

// checkProxyNameFree rejects a name used by another live proxy.
func (p *planner) checkProxyNameFree(ctx context.Context) error {
	c := p.plan.Proxy
	e, _, err := p.proxyClient.Get(ctx, fleet.KeysOf(c.Fleet).Proxy(c.Name))
	if err != nil {
		return err
	}
	report, unread := records.Decode[fleet.ProxyReport](e.Key, e.Value)
	own := func(address string) bool { return address != "" && fleet.Host(address) == report.Address }
	if unread == nil && e.Session != "" && !own(c.Address) && !own(p.hadProxy.Address) {
		return fmt.Errorf("%w: a proxy at %s is registered as %q, and this one is at %s; choose another name with --node, or stop the other proxy",
			ErrTaken, report.Address, c.Name, c.Address)
	}
	p.plan.proxyStarted = report.Started
	return nil
}

// proxyRoutes finds the groups that already have routes and warns about the rest. Without a key,
// nothing else reveals a misspelled name.
func (p *planner) proxyRoutes(ctx context.Context) error {
	c := p.plan.Proxy
	keys, err := p.proxyClient.Keys(ctx, fleet.KeysOf(c.Fleet).Routes())
	if err != nil {
		return err
	}
	var routed []string
	for _, key := range keys {
		routed = append(routed, fleet.Base(key))
	}
	p.plan.routed = slices.DeleteFunc(slices.Clone(routed), func(group string) bool { return len(c.Groups) > 0 && !slices.Contains(c.Groups, group) })
	unknown := slices.DeleteFunc(slices.Clone(c.Groups), func(group string) bool { return slices.Contains(routed, group) })
	switch {
	case len(routed) == 0 && p.plan.Alone:
		p.plan.Notes = append(p.plan.Notes, fmt.Sprintf("Consul has no routes for fleet %s: no group has served yet, "+
			"or the fleet name is wrong. The proxy serves each group once it has a route", c.Fleet))
	case len(routed) > 0 && len(unknown) > 0:
		p.plan.Notes = append(p.plan.Notes, fmt.Sprintf("the proxy is waiting for %s; so far fleet %s has only %s", text.List(unknown), c.Fleet, text.List(routed)))
	}
	return nil
}

func (p *planner) proxyFiles() error {
	want, had := p.plan.Proxy, p.hadProxy
	if want == nil {
		return nil
	}
	if err := p.proxyKeyFile(); err != nil {
		return err
	}
	if zone := p.plan.Agent.Zone; zone != "" {
		if err := p.planFile(filepath.Join(p.o.Etc, specfile.ProxyZoneName), []byte(zone+"\n"), 0o644, "", true); err != nil {
			return err
		}
	}
	same := func() bool { return p.hadProxyAny && reflect.DeepEqual(had.WithDefaults(), want.WithDefaults()) }
	if p.o.Force || !same() { // otherwise a drop-in may supply the secrets
		if err := p.copyConsulSecrets(&want.Consul, "the proxy", proxyToken); err != nil {
			return err
		}
	}
	if !same() {
		if err := p.planSettings("proxy.toml", specfile.CommentedProxy(*want), p.hadProxyAny, had, *want); err != nil {
			return err
		}
	}
	// A virtual address set only in proxy.toml may be managed by another tool.
	if virtual, err := netip.ParseAddr(fleet.Host(p.o.Proxy.Virtual)); err == nil {
		return p.keepalivedFile(virtual)
	}
	return nil
}

// proxyMissing returns a progress message until the new proxy has reported its groups, and then "".
func (p *Plan) proxyMissing(ctx context.Context, client *consul.Client) (string, error) {
	e, _, err := client.Get(ctx, fleet.KeysOf(p.Proxy.Fleet).Proxy(p.Proxy.Name))
	if errors.Is(err, consul.ErrDenied) {
		return "", err
	} else if err != nil {
		return "waiting for Consul: " + err.Error(), nil
	}
	report, unread := records.Decode[fleet.ProxyReport](e.Key, e.Value)
	if unread != nil || e.Session == "" || report.State != fleet.ProxyServing || report.Started.Equal(p.proxyStarted) {
		return "waiting for the proxy's report in Consul", nil //nolint:nilerr // an outdated report is not an error
	}
	for _, group := range p.routed {
		if !slices.ContainsFunc(report.Groups, func(g fleet.ProxyGroup) bool { return g.Group == group && g.Port != 0 }) {
			return "waiting for the proxy to serve group " + group, nil
		}
	}
	p.Served = report.Groups
	return "", nil
}

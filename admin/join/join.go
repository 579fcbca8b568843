// Package join adds a host to a fleet. It validates everything first, then installs the key, tokens
// and daemon configuration, and waits for the node to report. An application host gets only a proxy
// and no fleet key. Every step can be interrupted and repeated (promise resumable).
package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Etc is the daemons' configuration directory.
const Etc = "/etc/redfleet"

// Options configures a join. KeyFile or Proxy is required; the rest is optional.
type Options struct {
	// KeyFile holds the fleet key or a node key. Without it, only a proxy is set up.
	KeyFile string
	// Consul is the Consul address. TokenFile holds the agent's token.
	Consul, TokenFile string
	// Fleet, Node and Address are detected if empty.
	Fleet, Node, Address string
	// Bind is the local address to listen on if Address belongs to a 1:1 NAT.
	Bind string
	// Coordinator also sets up a coordinator. CoordinatorToken is its token file and defaults to
	// the agent's.
	Coordinator      bool
	CoordinatorToken string
	// Proxy, if not nil, sets up a proxy.
	Proxy *ProxyOptions
	// Zone is the zone of the node and of its proxy. If it is empty, they keep that of agent.toml.
	Zone string
	// RequireTLS makes the proxy and the coordinator accept only TLS.
	RequireTLS bool
	// Environment holds the shell's Consul settings, which are passed on to the daemons.
	Environment consul.Environment
	// Etc overrides the configuration directory.
	Etc string
	// Force backs up and replaces conflicting files.
	Force bool
	// OnRetry, if set, receives the Consul errors that Prepare retries.
	OnRetry func(error)
	// Loopback permits a loopback address, which no other node could reach.
	Loopback bool
}

// Plan describes the changes that a join will make.
type Plan struct {
	Agent specfile.AgentConfig
	// Alone is true for a proxy-only host. Agent then holds only its identity and Consul settings.
	Alone bool
	// Proxy is nil without a proxy. Address is true if keepalived manages its virtual address.
	Proxy   *specfile.ProxyConfig
	Address bool
	// Served lists the proxy's groups. Await sets it.
	Served []fleet.ProxyGroup
	// Coordinator is nil without a coordinator.
	Coordinator *specfile.CoordinatorConfig
	// Access holds the agent's Consul options, with the operator's files in place of the copies not
	// yet written.
	Access consul.Options
	// ConsulNode is the Consul agent's node name, if known.
	ConsulNode string
	// AddressFrom explains how the address was chosen.
	AddressFrom string
	// Files lists the files to write.
	Files []File
	// Notes holds warnings for the operator.
	Notes []string

	// boot identifies the previous agent run on this node.
	boot string
	// proxyStarted is the previous proxy's start time. routed lists the proxy's groups that already
	// have routes.
	proxyStarted time.Time
	routed       []string
	// kept maps the units that stay running to their restart counts. See KeepCurrent.
	kept map[string]int
}

// planner builds a Plan.
type planner struct {
	o    Options
	plan *Plan
	key  secret.Key
	// had is the existing agent.toml. hadAny is true if it sets anything.
	had    specfile.AgentConfig
	hadAny bool
	client *consul.Client
	// hadProxy, hadProxyAny and proxyClient are the same for the proxy.
	hadProxy    specfile.ProxyConfig
	hadProxyAny bool
	proxyClient *consul.Client
	// behindNAT is set if the node's address is not local.
	behindNAT bool
	// copies holds the operator's files to copy for the daemons.
	copies []File
}

// Prepare validates the key, existing files, Consul, token permissions, address and node name, in
// that order, and returns a plan or the first error. It changes nothing on the host or in Consul.
// The error is consul.ErrUnavailable if Consul is unreachable or has no leader for consul.RetryWindow.
func Prepare(ctx context.Context, o Options) (*Plan, error) {
	o.Etc = cmp.Or(o.Etc, Etc)
	p := &planner{o: o, plan: &Plan{Alone: o.KeyFile == "" && o.Proxy != nil}}
	if err := p.resolveNames(); err != nil {
		return nil, err
	}
	var err error
	if p.client, err = consul.New(p.plan.Access); err != nil {
		return nil, err
	}
	defer p.client.Close()
	steps := []func(context.Context) error{p.checkConsul, p.checkPermissions, p.resolveAddress, p.checkNameFree, p.checkKey}
	if o.Proxy != nil {
		access := p.plan.Access
		access.TokenFile = p.proxyTokenSource()
		if p.proxyClient, err = consul.New(access); err != nil {
			return nil, err
		}
		defer p.proxyClient.Close()
		if steps = append(steps, p.checkProxyPermissions); p.plan.Alone {
			p.client, steps = p.proxyClient, []func(context.Context) error{p.checkConsul, p.checkProxyPermissions, p.resolveAddress}
		}
		steps = append(steps, p.proxySettings, p.checkProxyNameFree, p.proxyRoutes)
	}
	for _, step := range steps {
		if err := consul.WithRetry(ctx, o.OnRetry, step); err != nil {
			return nil, err
		}
	}
	return p.plan, p.planFiles()
}

// resolveNames resolves the fleet, node name and Consul settings without contacting Consul.
func (p *planner) resolveNames() error {
	var err error
	if !p.plan.Alone {
		if p.key, err = secret.LoadKey(p.o.KeyFile); err != nil {
			return err
		}
		if p.key.Proxy() {
			return fmt.Errorf("%s is a proxy key; pass it with --proxy --proxy-key instead of --key", p.o.KeyFile)
		}
	}
	if err := p.readExisting(); err != nil {
		return err
	}
	if err := p.existingProxy(); err != nil {
		return err
	}
	a := &p.plan.Agent
	*a = p.had
	a.Zone = cmp.Or(p.o.Zone, a.Zone)
	if a.Fleet, err = p.fleet(); err != nil {
		return err
	}
	if a.Node, err = p.node(); err != nil {
		return err
	}
	if p.o.Etc != Etc && a.KeyFile == "" {
		a.KeyFile = filepath.Join(p.o.Etc, "fleet.key")
	}
	if a.Consul.Address, err = consul.Address(cmp.Or(p.o.Consul, p.had.Consul.Address, specfile.DefaultConsul)); err != nil {
		return err
	}
	if err := p.planAccess(); err != nil {
		return err
	}
	return p.tokens()
}

// readExisting reads agent.toml, if present.
func (p *planner) readExisting() error {
	path := filepath.Join(p.o.Etc, "agent.toml")
	c, any, err := specfile.AgentSettings(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read the existing agent settings: %w", err)
	}
	p.had, p.hadAny = c, any
	return nil
}

func (p *planner) fleet() (string, error) {
	inKey, given := p.key.Fleet(), p.o.Fleet
	if inKey != "" && given != "" && inKey != given {
		return "", fmt.Errorf("--fleet is %q, but %s is the key of fleet %q", given, p.o.KeyFile, inKey)
	}
	name := cmp.Or(given, inKey, p.had.Fleet)
	switch {
	case name == "" && p.plan.Alone:
		return "", errors.New("cannot determine the fleet for the proxy; specify it with --fleet")
	case name == "":
		return "", fmt.Errorf("cannot determine the fleet from %s; specify it with --fleet", p.o.KeyFile)
	case !fleet.ValidName(name):
		return "", fmt.Errorf("%q is not a valid fleet name; use lower-case letters, digits and hyphens", name)
	}
	return name, nil
}

func (p *planner) node() (string, error) {
	if name := cmp.Or(p.o.Node, p.had.Node, p.key.Node()); name != "" {
		if own := p.key.Node(); own != "" && own != name {
			return "", fmt.Errorf("%s is the key of another node (%s), not of %s; create one with: redfleet key machine %s", p.o.KeyFile, own, name, name)
		}
		if !fleet.ValidName(name) {
			return "", fmt.Errorf("%q is not a valid node name; use lower-case letters, digits and hyphens", name)
		}
		return name, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("reading the host name: %w; specify the node name with --node", err)
	}
	if !fleet.ValidName(host) {
		return "", fmt.Errorf("the host name %q is not a valid node name (lower-case letters, digits and hyphens); specify one with --node", host)
	}
	return host, nil
}

// tokens sets the daemons' token paths.
func (p *planner) tokens() error {
	a := &p.plan.Agent
	if p.o.TokenFile != "" {
		a.Consul.TokenFile = filepath.Join(p.o.Etc, "consul.token")
	}
	if !p.o.Coordinator {
		if p.o.CoordinatorToken != "" {
			return errors.New("a coordinator token requires --coordinator")
		}
		return nil
	}
	if p.key.Node() != "" {
		return fmt.Errorf("%s is a node key, but a coordinator needs the fleet key; pass the fleet key, or omit --coordinator", p.o.KeyFile)
	}
	c := &specfile.CoordinatorConfig{Fleet: a.Fleet, Name: a.Node, Consul: a.Consul, KeyFile: a.KeyFile}
	if p.o.CoordinatorToken != "" {
		c.Consul.TokenFile = filepath.Join(p.o.Etc, "coordinator.token")
	}
	p.plan.Coordinator = c
	return nil
}

// tokenSource returns the file that currently holds the agent's token.
func (p *planner) tokenSource() string { return cmp.Or(p.o.TokenFile, p.had.Consul.TokenFile) }

// wantAddress returns the explicitly configured address, if any.
func (p *planner) wantAddress() string { return cmp.Or(p.o.Address, p.had.Address) }

// checkConsul checks that Consul is reachable and has a leader.
func (p *planner) checkConsul(ctx context.Context) error {
	if _, err := p.client.Leader(ctx); err != nil {
		return fmt.Errorf("Consul at %s: %w; start the local Consul agent, or specify another with --consul", p.plan.Agent.Consul.Address, err)
	}
	return nil
}

func (p *planner) setAddress(addr netip.Addr, from string) {
	p.plan.Agent.Address, p.plan.AddressFrom = addr.Unmap().String(), from
}

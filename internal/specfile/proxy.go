package specfile

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ProxyConfig contains the settings in proxy.toml.
type ProxyConfig struct {
	// Fleet and Name are required.
	Fleet string `toml:"fleet"`
	Name  string `toml:"name"`
	// Address is the required IP address that clients connect to. Hostname is for clients that
	// request a name. OutsideAddress and OutsideHostname are for clients behind a NAT.
	Address         string `toml:"address"`
	Hostname        string `toml:"hostname,omitempty"`
	OutsideAddress  string `toml:"outside_address,omitempty"`
	OutsideHostname string `toml:"outside_hostname,omitempty"`
	// Bind lists the listen addresses. Default: Address.
	Bind []string `toml:"bind,omitempty"`
	// VirtualAddress is a floating IP address shared by several proxies, which all listen on it.
	VirtualAddress string `toml:"virtual_address,omitempty"`
	// Local restricts the proxy to its own host: it is left out of the proxies' Consul name, and no
	// client is redirected to it.
	Local bool `toml:"local,omitempty"`
	// HTTP is host:port of /ready and /metrics. Default: port 6481 of ListenHost.
	HTTP string `toml:"http,omitempty"`
	// HTTPS requires TLS for the metrics on the HTTP address.
	HTTPS bool `toml:"https,omitempty"`
	// Groups lists the groups to serve. Default: all.
	Groups []string `toml:"groups,omitempty"`
	// Group contains per-group overrides, by name.
	Group map[string]ProxyGroupConfig `toml:"group,omitempty"`
	// TLS is "both" (default) to accept plaintext and TLS clients, or "on" to require TLS.
	TLS fleet.Stage `toml:"tls,omitempty"`
	// KeyFile is the proxy key, for groups with TLS or users. Default: /etc/redfleet/proxy.key.
	KeyFile string `toml:"key_file,omitempty"`
	// MaxClients limits client connections across all groups. Default: 20,000.
	MaxClients int `toml:"max_clients,omitzero"`
	// ClientBufferMB limits one client's buffers, and thus the size of a command or reply (default
	// 128). GroupBufferMB limits all clients of one group (default 1,024).
	ClientBufferMB int `toml:"client_buffer_mb,omitzero"`
	GroupBufferMB  int `toml:"group_buffer_mb,omitzero"`
	// Wait is how long a command waits for a master. Default: 15 s.
	Wait fleet.Duration `toml:"wait,omitzero"`
	// InDoubt is what a client gets for a command that was sent when its server failed. Default: InDoubtError.
	InDoubt InDoubt `toml:"in_doubt,omitempty"`
	// Notice is how long clients have to move to another proxy at shutdown. Default: 15 s.
	Notice fleet.Duration `toml:"notice,omitzero"`
	// StateDir contains the last known routes. Default: /var/lib/redfleet-proxy.
	StateDir  string       `toml:"state_dir,omitempty"`
	Consul    ConsulConfig `toml:"consul,omitempty"`
	LogLevel  string       `toml:"log_level,omitempty"`
	LogFormat string       `toml:"log_format,omitempty"`
}

// ProxyGroupConfig contains a proxy's settings for one group.
type ProxyGroupConfig struct {
	// Port routes to the master and ReadPort to replicas. Default: group port + 1000 and + 2000.
	Port     int `toml:"port,omitzero"`
	ReadPort int `toml:"read_port,omitzero"`
	// Socket and ReadSocket are optional Unix socket equivalents of the ports.
	Socket     string `toml:"socket,omitempty"`
	ReadSocket string `toml:"read_socket,omitempty"`
	// PasswordFile contains the group password, in case no client authenticates with it.
	PasswordFile string `toml:"password_file,omitempty"`
	// TLS overrides the proxy's setting.
	TLS fleet.Stage `toml:"tls,omitempty"`
	// InDoubt overrides the proxy's setting.
	InDoubt InDoubt `toml:"in_doubt,omitempty"`
}

// InDoubt is how a proxy reports a command that may or may not have been executed.
type InDoubt string

const (
	// InDoubtClose closes the client's connection, as a plain server does when it crashes. New installations use it.
	InDoubtClose InDoubt = "close"
	// InDoubtError replies INDOUBT. It is the default because clients of existing proxies may rely on that reply.
	InDoubtError InDoubt = "error"
)

// ClosesInDoubt reports whether a group's clients are disconnected instead of getting the INDOUBT reply.
func (c ProxyConfig) ClosesInDoubt(group string) bool {
	return cmp.Or(c.Group[group].InDoubt, c.InDoubt) == InDoubtClose
}

// TLSOf returns the effective TLS setting for a group's clients.
func (c ProxyConfig) TLSOf(group string) fleet.Stage {
	return cmp.Or(c.Group[group].TLS, c.TLS, fleet.TLSBoth)
}

// WithDefaults returns c with unset fields set to their defaults.
func (c ProxyConfig) WithDefaults() ProxyConfig {
	c.Consul = c.Consul.withDefaults()
	for _, host := range []*string{&c.Address, &c.Hostname, &c.OutsideAddress, &c.OutsideHostname, &c.VirtualAddress} {
		*host = fleet.Host(*host)
	}
	c.Bind = slices.Clone(c.Bind)
	for i, a := range c.Bind {
		c.Bind[i] = fleet.Host(a)
	}
	if _, err := netip.ParseAddr(c.Address); err == nil {
		if c.Bind == nil { // an empty list fails validation
			c.Bind = []string{c.Address}
		}
		setDefault(&c.HTTP, net.JoinHostPort(ListenHost(c.Address, c.Bind), strconv.Itoa(fleet.ProxyHTTPPort)))
	}
	setDefault(&c.KeyFile, "/etc/redfleet/proxy.key")
	setDefault(&c.StateDir, "/var/lib/redfleet-proxy")
	setDefault(&c.LogLevel, defaultLogLevel)
	setDefault(&c.LogFormat, defaultLogFormat)
	c.MaxClients, c.ClientBufferMB, c.GroupBufferMB = cmp.Or(c.MaxClients, 20_000), cmp.Or(c.ClientBufferMB, 128), cmp.Or(c.GroupBufferMB, 1024)
	c.Wait, c.Notice = cmp.Or(c.Wait, fleet.Duration(15*time.Second)), cmp.Or(c.Notice, fleet.Duration(15*time.Second))
	return c
}

// ReadProxy is like ReadCoordinator, for proxy.toml.
func ReadProxy(path, credentials string) (ProxyConfig, error) {
	var c ProxyConfig
	f, err := read(path, &c)
	if err != nil {
		return ProxyConfig{}, err
	}
	c = c.WithDefaults()
	c.KeyFile = credential(credentials, c.KeyFile)
	c.Consul.TokenFile = credential(credentials, c.Consul.TokenFile)
	c.Consul.AuthFile = credential(credentials, c.Consul.AuthFile)
	c.Consul.KeyFile = credential(credentials, c.Consul.KeyFile)
	for name, g := range c.Group {
		g.PasswordFile = credential(credentials, g.PasswordFile)
		c.Group[name] = g
	}
	if err := f.verdict(c.problems()); err != nil {
		return ProxyConfig{}, err
	}
	c.Bind, c.Groups = distinct(c.Bind), distinct(c.Groups)
	return c, nil
}

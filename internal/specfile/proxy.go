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

// ProxyConfig is a proxy's own file.
type ProxyConfig struct {
	// Fleet and Name are required.
	Fleet string `toml:"fleet"`
	Name  string `toml:"name"`
	// Address is required: the IP address at which clients reach it. Hostname is its name for those that want one;
	// OutsideAddress and OutsideHostname are for clients that come through a NAT.
	Address         string `toml:"address"`
	Hostname        string `toml:"hostname,omitempty"`
	OutsideAddress  string `toml:"outside_address,omitempty"`
	OutsideHostname string `toml:"outside_hostname,omitempty"`
	// Bind are the addresses on which it listens. Default: Address.
	Bind []string `toml:"bind,omitempty"`
	// VirtualAddress is an IP address that one of several proxies has at a time. Each listens there too.
	VirtualAddress string `toml:"virtual_address,omitempty"`
	// Local: it serves its own machine alone. It is not under the proxies' name in Consul, and no client is sent to it.
	Local bool `toml:"local,omitempty"`
	// HTTP is host:port of /ready and /metrics. Default: port 6481 of ListenHost.
	HTTP string `toml:"http,omitempty"`
	// HTTPS has the metrics there served by TLS alone.
	HTTPS bool `toml:"https,omitempty"`
	// Groups are those that it serves; empty for all.
	Groups []string `toml:"groups,omitempty"`
	// Group has what differs for single groups, by name.
	Group map[string]ProxyGroupConfig `toml:"group,omitempty"`
	// TLS is what it takes of clients: "both", the default, or "on" for TLS alone.
	TLS fleet.Stage `toml:"tls,omitempty"`
	// KeyFile is its key, which groups with TLS or users need. Default: /etc/redfleet/proxy.key.
	KeyFile string `toml:"key_file,omitempty"`
	// MaxClients is how many connections it takes for all groups together. Default: 20,000.
	MaxClients int `toml:"max_clients,omitzero"`
	// ClientBufferMB is how much it keeps for one client, and so the largest command or reply; default 128.
	// GroupBufferMB is that for all clients of one group; default 1,024.
	ClientBufferMB int `toml:"client_buffer_mb,omitzero"`
	GroupBufferMB  int `toml:"group_buffer_mb,omitzero"`
	// Wait is how long a command waits for a master. Default: 15 s.
	Wait fleet.Duration `toml:"wait,omitzero"`
	// InDoubt is what a client gets for a command that was sent when its server failed. Default: InDoubtError.
	InDoubt InDoubt `toml:"in_doubt,omitempty"`
	// Notice is how long clients have to go to another proxy when this one ends. Default: 15 s.
	Notice fleet.Duration `toml:"notice,omitzero"`
	// StateDir holds the routes that it knew last. Default: /var/lib/redfleet-proxy.
	StateDir  string       `toml:"state_dir,omitempty"`
	Consul    ConsulConfig `toml:"consul,omitempty"`
	LogLevel  string       `toml:"log_level,omitempty"`
	LogFormat string       `toml:"log_format,omitempty"`
}

// ProxyGroupConfig is what a proxy does differently for one group.
type ProxyGroupConfig struct {
	// Port takes writes and ReadPort reads from replicas. Default: the group's own port and 1000, and 2000.
	Port     int `toml:"port,omitzero"`
	ReadPort int `toml:"read_port,omitzero"`
	// Socket and ReadSocket are unix sockets that do the same; empty for none.
	Socket     string `toml:"socket,omitempty"`
	ReadSocket string `toml:"read_socket,omitempty"`
	// PasswordFile has the group's password, for a proxy none of whose clients logs in with it.
	PasswordFile string `toml:"password_file,omitempty"`
	// TLS is in the place of the proxy's.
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

// TLSOf is what it takes of a group's clients.
func (c ProxyConfig) TLSOf(group string) fleet.Stage {
	return cmp.Or(c.Group[group].TLS, c.TLS, fleet.TLSBoth)
}

// WithDefaults fills in all that the file left out.
func (c ProxyConfig) WithDefaults() ProxyConfig {
	c.Consul = c.Consul.withDefaults()
	for _, host := range []*string{&c.Address, &c.Hostname, &c.OutsideAddress, &c.OutsideHostname, &c.VirtualAddress} {
		*host = fleet.Host(*host)
	}
	c.Bind = slices.Clone(c.Bind)
	for i, a := range c.Bind {
		c.Bind[i] = fleet.Host(a)
	}
	if _, err := netip.ParseAddr(c.Address); err == nil { // else nothing follows from it
		if c.Bind == nil { // an empty list is somebody's mistake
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

// ReadProxy reads a proxy's file, as ReadCoordinator reads a coordinator's.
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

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
	// Fleet is the fleet name. Required.
	Fleet string `toml:"fleet"`
	// Name is the proxy name, unique in the fleet. Required.
	Name string `toml:"name"`
	// Address is the IP address at which clients reach the proxy. Required.
	Address string `toml:"address"`
	// Hostname is the host name for clients that request one.
	Hostname string `toml:"hostname,omitempty"`
	// OutsideAddress is the address for clients that connect through NAT.
	OutsideAddress string `toml:"outside_address,omitempty"`
	// OutsideHostname is the host name for clients that connect through NAT.
	OutsideHostname string `toml:"outside_hostname,omitempty"`
	// Bind is the list of IP addresses to listen on. Default: `address`.
	Bind []string `toml:"bind,omitempty"`
	// VirtualAddress is the floating IP address shared by several proxies, which all listen on it.
	// Not allowed with `local`.
	VirtualAddress string `toml:"virtual_address,omitempty"`
	// BalancerHost is the host name or IP address of a
	// [load balancer](docs/guides/proxy.md#behind-a-load-balancer). Requires both of its ports, and
	// exactly one entry in `groups`.
	BalancerHost string `toml:"balancer_host,omitempty"`
	// BalancerPort is the load balancer's port for the master. The proxy listens on it too.
	BalancerPort int `toml:"balancer_port,omitzero"`
	// BalancerReadPort is the same for replicas.
	BalancerReadPort int `toml:"balancer_read_port,omitzero"`
	// Local serves only this host. The proxy is left out of the shared Consul service, and no
	// clients are redirected to it. Default: `false`.
	Local bool `toml:"local,omitempty"`
	// Zone is the [zone](docs/guides/zones.md) that the proxy runs in, named as in `agent.toml`.
	// Default: the content of `zone_file`.
	Zone string `toml:"zone,omitempty"`
	// ZoneFile is the file in which `join` and `deploy` store the host's zone. A change needs no
	// reload. Default: `"/etc/redfleet/proxy.zone"`.
	ZoneFile string `toml:"zone_file,omitempty"`
	// PreferLocalReads makes the read ports use a replica in the proxy's zone, then a master in that
	// zone, and only then other zones. Default: `false`.
	PreferLocalReads bool `toml:"prefer_local_reads,omitempty"`
	// ServeStaleReads makes the read ports keep using a replica that has had
	// [no contact with its group](docs/guides/proxy.md#stale-reads) for 30 s. Default: `false`.
	ServeStaleReads bool `toml:"serve_stale_reads,omitempty"`
	// HTTP is the listen address for `/ready` and `/metrics`. Default: `address`, port 6481.
	HTTP string `toml:"http,omitempty"`
	// HTTPS serves metrics only over TLS, using the fleet CA. Requires a TLS group. Default:
	// `false`.
	HTTPS bool `toml:"https,omitempty"`
	// Groups is the list of groups to serve. Default: all.
	Groups []string `toml:"groups,omitempty"`
	// Group overrides settings [per group](docs/reference/settings.md#groupname).
	Group map[string]ProxyGroupConfig `toml:"group,omitempty"`
	// TLS is the TLS mode. `"both"` accepts plaintext and, for TLS groups, TLS on the same port.
	// `"on"` requires TLS except on Unix sockets. Default: `"on"` for a group with `tls = "on"`, and `"both"` for other
	// groups and with `local`.
	TLS fleet.TLSStage `toml:"tls,omitempty"`
	// TLSNames is the list of additional names and IP addresses in the certificates that this proxy
	// issues. Unlike a group's `names`, they do not apply to servers and sentinels.
	TLSNames []string `toml:"tls_names,omitempty"`
	// TLSCertFile is [your own certificate](docs/guides/proxy.md#use-your-own-certificate) for
	// clients of TLS groups, followed by its intermediates.
	TLSCertFile string `toml:"tls_cert_file,omitempty"`
	// TLSKeyFile is the private key of `tls_cert_file`.
	TLSKeyFile string `toml:"tls_key_file,omitempty"`
	// TLSCertBalancerOnly presents `tls_cert_file` on the load balancer's ports, and the proxy's own
	// certificate on all others. Default: `false`.
	TLSCertBalancerOnly bool `toml:"tls_cert_balancer_only,omitempty"`
	// OptionalClientCerts accepts TLS clients with only a password. Default: `false`.
	OptionalClientCerts bool `toml:"optional_client_certs,omitempty"`
	// KeyFile is the proxy key, required for groups with TLS or users. Default:
	// `"/etc/redfleet/proxy.key"`.
	KeyFile string `toml:"key_file,omitempty"`
	// MaxClients is the connection limit across all groups, up to 1,000,000. Further clients
	// receive `ERR max number of clients reached`. Default: `20000`.
	MaxClients int `toml:"max_clients,omitzero"`
	// ClientBufferMB is the buffer limit per client, which also limits the size of a command or
	// reply. A larger one causes an error. A client that stops reading is paused, and disconnected
	// at 1.25 times the limit. Default: `128`.
	ClientBufferMB int `toml:"client_buffer_mb,omitzero"`
	// GroupBufferMB is the buffer limit for all clients of a group. Must be at least
	// `client_buffer_mb`. When it is exceeded, the client with the largest buffer is disconnected.
	// Default: `1024`.
	GroupBufferMB int `toml:"group_buffer_mb,omitzero"`
	// Wait is how long a command waits for a master, up to 1h. Default: `"15s"`.
	Wait fleet.Duration `toml:"wait,omitzero"`
	// InDoubt is the response to a command that was in flight when its server failed. `"error"`
	// replies `INDOUBT`, and `"close"` closes the connection. `join` writes `"close"` for new
	// proxies. Default: `"error"`.
	InDoubt InDoubt `toml:"in_doubt,omitempty"`
	// Notice is the time that clients get to move to another proxy when this one stops, up to 1m.
	// Default: `"15s"`.
	Notice fleet.Duration `toml:"notice,omitzero"`
	// StateDir is the route cache for starting without Consul. The supplied unit only permits the
	// default. Default: `"/var/lib/redfleet-proxy"`.
	StateDir string `toml:"state_dir,omitempty"`
	// Consul configures the [connection to Consul](docs/reference/settings.md#consul).
	Consul ConsulConfig `toml:"consul,omitempty"`
	// LogLevel is one of `"debug"`, `"info"`, `"warn"` or `"error"`. Default: `"info"`.
	LogLevel string `toml:"log_level,omitempty"`
	// LogFormat is one of `"text"` or `"json"`. Default: `"text"`.
	LogFormat string `toml:"log_format,omitempty"`
}

// ProxyZoneName is the name of the default zone_file.
const ProxyZoneName = "proxy.zone"

// ProxyGroupConfig contains a proxy's settings for one group.
type ProxyGroupConfig struct {
	// Port is the port that routes to the master. Default: group port + 1000.
	Port int `toml:"port,omitzero"`
	// ReadPort is the port that routes to replicas. Default: group port + 2000.
	ReadPort int `toml:"read_port,omitzero"`
	// Socket is the Unix socket equivalent of `port`, with a path of at most 107 bytes. Put it in
	// `/run/redfleet-proxy`.
	Socket string `toml:"socket,omitempty"`
	// ReadSocket is the Unix socket equivalent of `read_port`, with the same rules as `socket`.
	ReadSocket string `toml:"read_socket,omitempty"`
	// PasswordFile is the file with the group password, for a proxy whose clients never
	// authenticate with it. Requires a `LoadCredential` line.
	PasswordFile string `toml:"password_file,omitempty"`
	// TLS overrides `tls` for this group. Default: the top-level value.
	TLS fleet.TLSStage `toml:"tls,omitempty"`
	// InDoubt overrides `in_doubt` for this group. Default: the top-level value.
	InDoubt InDoubt `toml:"in_doubt,omitempty"`
	// PreferLocalReads overrides `prefer_local_reads` for this group. Default: the top-level value.
	PreferLocalReads *bool `toml:"prefer_local_reads,omitempty"`
	// ServeStaleReads overrides `serve_stale_reads` for this group. Default: the top-level value.
	ServeStaleReads *bool `toml:"serve_stale_reads,omitempty"`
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

// PrefersLocalReads reports whether a group's read port prefers the proxy's zone.
func (c ProxyConfig) PrefersLocalReads(group string) bool {
	return *cmp.Or(c.Group[group].PreferLocalReads, &c.PreferLocalReads)
}

// ServesStaleReads reports whether a group's read port keeps the replicas that are cut off.
func (c ProxyConfig) ServesStaleReads(group string) bool {
	return *cmp.Or(c.Group[group].ServeStaleReads, &c.ServeStaleReads)
}

// TLSOf returns the TLS setting for a group's clients, or "" if the proxy follows the group's own mode.
func (c ProxyConfig) TLSOf(group string) fleet.TLSStage {
	if set := cmp.Or(c.Group[group].TLS, c.TLS); set != "" || !c.Local {
		return set
	}
	return fleet.TLSBoth
}

// WithDefaults returns c with unset fields set to their defaults.
func (c ProxyConfig) WithDefaults() ProxyConfig {
	c.Consul = c.Consul.withDefaults()
	for _, host := range []*string{&c.Address, &c.Hostname, &c.OutsideAddress, &c.OutsideHostname, &c.VirtualAddress, &c.BalancerHost} {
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
	setDefault(&c.ZoneFile, "/etc/redfleet/"+ProxyZoneName)
	setDefault(&c.StateDir, "/var/lib/redfleet-proxy")
	setDefault(&c.LogLevel, defaultLogLevel)
	setDefault(&c.LogFormat, defaultLogFormat)
	c.MaxClients = cmp.Or(c.MaxClients, 20_000)
	c.ClientBufferMB = cmp.Or(c.ClientBufferMB, 128)
	c.GroupBufferMB = cmp.Or(c.GroupBufferMB, 1024)
	c.Wait = cmp.Or(c.Wait, fleet.Duration(15*time.Second))
	c.Notice = cmp.Or(c.Notice, fleet.Duration(15*time.Second))
	return c
}

// ReadProxy is like ReadCoordinator, for proxy.toml.
func ReadProxy(path, credentials string) (ProxyConfig, error) {
	return Source{File: path}.Proxy(credentials)
}

// Proxy is like ReadProxy.
func (s Source) Proxy(credentials string) (ProxyConfig, error) {
	var c ProxyConfig
	f, err := s.read(&c)
	if err != nil {
		return ProxyConfig{}, err
	}
	c = c.WithDefaults()
	c.KeyFile = credential(credentials, c.KeyFile)
	c.TLSCertFile = credential(credentials, c.TLSCertFile)
	c.TLSKeyFile = credential(credentials, c.TLSKeyFile)
	c.Consul.TokenFile = credential(credentials, c.Consul.TokenFile)
	c.Consul.AuthFile = credential(credentials, c.Consul.AuthFile)
	c.Consul.KeyFile = credential(credentials, c.Consul.KeyFile)
	for name, g := range c.Group {
		g.PasswordFile = credential(credentials, g.PasswordFile)
		c.Group[name] = g
	}
	if err := f.result(c.problems()); err != nil {
		return ProxyConfig{}, err
	}
	c.Bind, c.Groups = distinct(c.Bind), distinct(c.Groups)
	return c, nil
}

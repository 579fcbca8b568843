package specfile

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// MaxNotice is the proxy unit's stop timeout minus the time to hand over sockets.
	MaxNotice   = fleet.Duration(time.Minute)
	maxWait     = fleet.Duration(time.Hour)
	maxClients  = 1_000_000
	maxBufferMB = 1 << 20
	// maxSocketPath is the longest path that fits in sun_path; see unix(7).
	maxSocketPath = 107
)

// Check validates c as ReadProxy does, except for the Consul settings.
func (c ProxyConfig) Check() (err error) {
	c.Consul = ConsulConfig{}
	for _, p := range c.WithDefaults().problems() {
		err = errors.Join(err, fmt.Errorf("the proxy's %s: %s", p.Path, p.Message))
	}
	return err
}

func (c ProxyConfig) problems() checks {
	var ch checks
	ch.name("fleet", "the fleet to serve", c.Fleet)
	ch.name("name", "this proxy", c.Name)
	ch.advertised(c)
	ch.binds("bind", c.Bind)
	if c.HTTP != "" && !isHostPort(c.HTTP) {
		ch.addf("http", "%q is not host:port, as in \"10.0.0.11:%d\"", c.HTTP, fleet.ProxyHTTPPort)
	}
	ch.absolute("zone_file", c.ZoneFile)
	ch.servedGroups(c)
	ch.clients("tls", c.TLS)
	ch.balancer(c)
	ch.proxyCertificate(c)
	ch.inDoubt("in_doubt", c.InDoubt)
	ch.absolute("key_file", c.KeyFile)
	ch.within("max_clients", c.MaxClients, maxClients)
	fits := ch.within("client_buffer_mb", c.ClientBufferMB, maxBufferMB)
	if ch.within("group_buffer_mb", c.GroupBufferMB, maxBufferMB) && fits && c.GroupBufferMB < c.ClientBufferMB {
		ch.addf("group_buffer_mb", "%d is less than the per-client limit client_buffer_mb (%d); raise this value or lower that one", c.GroupBufferMB, c.ClientBufferMB)
	}
	if c.Wait < 0 || c.Wait > maxWait {
		ch.addf("wait", "%s is out of range; use up to %q", c.Wait, maxWait)
	}
	if c.Notice < 0 || c.Notice > MaxNotice {
		ch.addf("notice", "%s is out of range; use up to %q, which is how long systemd waits", c.Notice, MaxNotice)
	}
	ch.absolute("state_dir", c.StateDir)
	ch.consul("consul", c.Consul)
	ch.logging(c.LogLevel, c.LogFormat)
	return ch
}

func (ch *checks) balancer(c ProxyConfig) {
	switch {
	case c.BalancerHost == "" && c.BalancerPort == 0 && c.BalancerReadPort == 0:
	case c.BalancerHost == "" || c.BalancerPort == 0 || c.BalancerReadPort == 0:
		ch.addf("balancer_host", "set all of balancer_host, balancer_port and balancer_read_port, or none")
	case !fleet.CertifiableHost(c.BalancerHost) || strings.HasPrefix(c.BalancerHost, "*"):
		ch.addf("balancer_host", "%q is not a host name or an IP address", c.BalancerHost)
	case len(c.Groups) != 1:
		ch.addf("balancer_host", "the load balancer's ports can serve only one group; list it in groups")
	}
}

func (ch *checks) proxyCertificate(c ProxyConfig) {
	for i, name := range c.TLSNames {
		if !fleet.CertifiableHost(name) {
			ch.addf(element("tls_names", i), "%q is not a host name, a wildcard name or an IP address", name)
		}
	}
	if (c.TLSCertFile == "") != (c.TLSKeyFile == "") {
		ch.addf("tls_cert_file", "set both tls_cert_file and tls_key_file, or neither")
	}
	if c.TLSCertFile != "" {
		ch.absolute("tls_cert_file", c.TLSCertFile)
	}
	if c.TLSCertBalancerOnly && (c.TLSCertFile == "" || c.BalancerHost == "") {
		ch.addf("tls_cert_balancer_only", "also set tls_cert_file and balancer_host, or remove this setting")
	}
	ch.secretFile("tls_key_file", c.TLSKeyFile)
}

func (ch *checks) clients(path string, tls fleet.TLSStage) {
	if tls != "" && tls != fleet.TLSBoth && tls != fleet.TLSOn {
		ch.addf(path, `unknown value %q; use "both" to accept plaintext and TLS, or "on" to require TLS`, tls)
	}
}

func (ch *checks) inDoubt(path string, v InDoubt) {
	if v != "" && v != InDoubtClose && v != InDoubtError {
		ch.addf(path, `unknown value %q; use "close" to close the client's connection, or "error" to reply INDOUBT`, v)
	}
}

func (ch *checks) within(path string, n, limit int) bool {
	if n < 1 || n > limit {
		ch.addf(path, "%d is out of range; use 1 to %d", n, limit)
	}
	return n >= 1 && n <= limit
}

// advertised validates the addresses advertised to clients.
func (ch *checks) advertised(c ProxyConfig) {
	if c.Address == "" {
		ch.addf("address", "missing: the IP address at which clients reach this proxy")
	}
	ch.forClients("address", c.Address, " (for a host name, use hostname)")
	ch.forClients("outside_address", c.OutsideAddress, " (for a host name, use outside_hostname)")
	ch.forClients("virtual_address", c.VirtualAddress, ", without a prefix length")
	ch.hostname("hostname", c.Hostname)
	ch.hostname("outside_hostname", c.OutsideHostname)
	switch {
	case c.VirtualAddress == "":
	case c.VirtualAddress == c.Address:
		ch.addf("virtual_address", "%s is this proxy's own address, but a virtual address moves between hosts; choose an unused address", c.Address)
	case c.Local:
		ch.addf("virtual_address", "with local = true, the proxy serves only its own host and cannot share an address; remove local or virtual_address")
	}
}

func (ch *checks) forClients(path, address, hint string) {
	switch ip, err := netip.ParseAddr(address); {
	case address == "":
	case err != nil:
		ch.addf(path, "%q is not an IP address; use a value such as \"10.0.0.11\"%s", address, hint)
	case ip.IsUnspecified() || ip.IsMulticast() || ip.Zone() != "":
		ch.addf(path, "clients cannot connect to %s; use an address such as \"10.0.0.11\" (for listen addresses, use bind)", address)
	}
}

// servedGroups validates the group settings. Ports and sockets must be unique.
func (ch *checks) servedGroups(c ProxyConfig) {
	if c.Groups != nil && len(c.Groups) == 0 {
		ch.addf("groups", "the list is empty; list groups, or remove this line to serve all")
	}
	for i, name := range c.Groups {
		ch.name(element("groups", i), "a group", name)
	}
	taken := map[string]string{}
	if _, port, err := net.SplitHostPort(c.HTTP); err == nil {
		taken[port] = "http"
	}
	once := func(path, what string) {
		if other := taken[what]; other != "" {
			ch.addf(path, "%s is already used by %s; each must be unique", what, other)
		}
		taken[what] = path
	}
	port := func(path string, n int) {
		if n != 0 && ch.within(path, n, 65535) {
			once(path, strconv.Itoa(n))
		}
	}
	socket := func(path, file string) {
		if len(file) > maxSocketPath {
			ch.addf(path, "the path has %d bytes, but the limit for a Unix socket is %d", len(file), maxSocketPath)
		} else if file != "" && ch.absolute(path, file) {
			once(path, file)
		}
	}
	port("balancer_port", c.BalancerPort)
	port("balancer_read_port", c.BalancerReadPort)
	for _, name := range slices.Sorted(maps.Keys(c.Group)) {
		g, at := c.Group[name], child("group", name)
		if ch.name(at, "a group", name); fleet.ValidName(name) && len(c.Groups) > 0 && !slices.Contains(c.Groups, name) {
			ch.addf(at, "this group is not listed in groups, so it is not served; add it there, or remove this table")
		}
		port(child(at, "port"), g.Port)
		port(child(at, "read_port"), g.ReadPort)
		socket(child(at, "socket"), g.Socket)
		socket(child(at, "read_socket"), g.ReadSocket)
		ch.clients(child(at, "tls"), g.TLS)
		ch.inDoubt(child(at, "in_doubt"), g.InDoubt)
		ch.secretFile(child(at, "password_file"), g.PasswordFile)
	}
}

package specfile

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/sshclient"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// The roles of a Host.
const (
	RoleNode         = "node"
	RoleCoordinator  = "coordinator"
	RoleProxy        = "proxy"
	RoleConsulServer = "consul-server"
)

// Hosts is hosts.toml, the input of `redfleet deploy`.
type Hosts struct {
	// Packages lists .deb or .rpm files, or patterns such as `"dist/redfleet_*.deb"`. Each host gets those of its format
	// and architecture. redfleet is upgraded to this version; other packages, such as an engine or Consul, are installed
	// only if they are missing. Default: the installed redfleet.
	Packages []string `toml:"packages,omitempty"`
	// IgnoreChecks lists [preflight checks](checks.md#preflight-checks) that must not stop the deployment.
	IgnoreChecks []string `toml:"ignore_checks,omitempty"`
	// Secure makes the proxies and the web UI accept only TLS. Every group needs `tls = "on"`, unless it is in
	// `plaintext_groups`. Removing it changes nothing.
	Secure bool `toml:"secure,omitempty"`
	// OptionalClientCerts makes the proxies accept TLS clients that have only a password. With `false`, they also need a
	// [client certificate](docs/security/tls.md#issue-a-client-certificate). Default: unchanged, and `false` on a new proxy.
	OptionalClientCerts *bool `toml:"optional_client_certs,omitempty"`
	// PlaintextGroups lists the groups that `secure` does not apply to, such as adopted ones. The proxies accept their
	// clients without TLS.
	PlaintextGroups []string `toml:"plaintext_groups,omitempty"`
	// SecretsDir is the directory with `fleet.key`, `tokens` and `consul`. Default: that of this file.
	SecretsDir string `toml:"secrets_dir,omitempty"`
	// SSH overrides the OpenSSH configuration.
	SSH HostsSSH `toml:"ssh,omitempty"`
	// Consul selects a new or an existing Consul.
	Consul HostsConsul `toml:"consul,omitempty"`
	// Backup gives every coordinator access to the backup stores, with the [keys of coordinator.toml](settings.md#backup).
	// Default: unchanged.
	Backup BackupConfig `toml:"backup,omitempty"`
	// Notify lists the [receivers](settings.md#notify) of every coordinator. A receiver that deploy has added is removed
	// once it is missing from the list, which can be `[]`. Default: unchanged.
	Notify []Receiver `toml:"notify,omitempty"`
	// Proxy sets [keys of proxy.toml](settings.md#proxytoml) for every proxy, except those that differ between hosts.
	// `virtual_address` also sets up keepalived, and `hostname` is a name that the proxies share. Default: unchanged.
	Proxy ProxyConfig `toml:"proxy,omitempty"`
	// Hosts has one table for each host. Required.
	Hosts []Host `toml:"host"`

	// cleared lists the keys in Backup and Proxy that the file sets to their zero value.
	cleared []string
}

// HostsSSH is the [ssh] table of Hosts.
type HostsSSH struct {
	// User is root, or a user who can run `sudo`.
	User string `toml:"user,omitempty"`
	// KeyFile is a private key.
	KeyFile string `toml:"key_file,omitempty"`
	// Jump is a jump host, as `[USER@]HOST[:PORT]`. Separate several with commas.
	Jump string `toml:"jump,omitempty"`
	// Config is the OpenSSH configuration. Default: `"~/.ssh/config"`.
	Config string `toml:"config,omitempty"`
}

// HostsConsul is the [consul] table of Hosts.
type HostsConsul struct {
	// Binary is the `consul` binary to install, or a pattern that matches one for each architecture. Default: the
	// installed one, or else HashiCorp's package.
	Binary string `toml:"binary,omitempty"`
	// Address is where each host reaches its agent of an existing Consul, as `host:port` or an `https://` URL. Default:
	// deploy sets up a new Consul.
	Address string `toml:"address,omitempty"`
	// TokenFile is the file with a token, if the existing Consul has ACLs. `deploy` names the rules that it needs.
	TokenFile string `toml:"token_file,omitempty"`
	// CAFile is the CA of the existing Consul. Default: system trust store.
	CAFile string `toml:"ca_file,omitempty"`
	// CertFile is a client certificate for the existing Consul, which the daemons also use.
	CertFile string `toml:"cert_file,omitempty"`
	// KeyFile is the key of `cert_file`.
	KeyFile string `toml:"key_file,omitempty"`
	// ServerName is the name in the existing Consul's certificates. Default: host of `address`.
	ServerName string `toml:"server_name,omitempty"`
}

// Host is a [[host]] table of Hosts.
type Host struct {
	// Name is the node name, as in the spec. Required.
	Name string `toml:"name"`
	// Address is the IP address at which the other hosts reach this one. Required.
	Address string `toml:"address"`
	// Roles lists what the host runs: `"node"` (an agent and its instances), `"coordinator"` (only with `"node"`),
	// `"proxy"` and `"consul-server"`. Required.
	Roles []string `toml:"roles"`
	// SSH is the destination, as `[USER@]HOST[:PORT]` or a name in the OpenSSH configuration. Default: `address`.
	SSH string `toml:"ssh,omitempty"`
	// Zone is the [`zone`](settings.md#agenttoml) of the node and of its proxy. Default: unchanged.
	Zone string `toml:"zone,omitempty"`
	// Labels is the table of the node's `labels`, such as `{ rack = "12" }`. Default: unchanged.
	Labels map[string]string `toml:"labels,omitempty"`
	// DataDir is the node's `data_dir`, which deploy creates. It cannot change after the node has joined.
	DataDir string `toml:"data_dir,omitempty"`
	// Replaces is the name of a dead host whose place this one takes.
	Replaces string `toml:"replaces,omitempty"`
	// JoinFlags lists additional [flags of `join`](cli.md#redfleet-join), such as `["--local"]`.
	JoinFlags []string `toml:"join_flags,omitempty"`
}

// Has reports whether the host has the role.
func (h Host) Has(role string) bool { return slices.Contains(h.Roles, role) }

// With returns the hosts that have the role.
func (h Hosts) With(role string) []Host {
	return slices.DeleteFunc(slices.Clone(h.Hosts), func(host Host) bool { return !host.Has(role) })
}

// Existing returns the settings for the existing Consul.
func (c HostsConsul) Existing() ConsulConfig {
	return ConsulConfig{Address: c.Address, TokenFile: c.TokenFile, CAFile: c.CAFile, CertFile: c.CertFile, KeyFile: c.KeyFile, ServerName: c.ServerName}
}

// ReadHosts reads and validates hosts.toml. Relative paths in it are resolved against its directory.
func ReadHosts(path string) (h Hosts, _ error) {
	f, err := read(path, &h)
	if err != nil {
		return h, err
	}
	dir, err := filepath.Abs(filepath.Dir(textfile.Path(path)))
	if err != nil {
		return h, err
	}
	files := []*string{&h.SecretsDir, &h.SSH.KeyFile, &h.SSH.Config, &h.Consul.Binary, &h.Consul.TokenFile, &h.Consul.CAFile, &h.Consul.CertFile, &h.Consul.KeyFile}
	for i := range h.Packages {
		files = append(files, &h.Packages[i])
	}
	for _, file := range files {
		*file = resolvePath(dir, *file)
	}
	var ch checks
	ch.file("ssh.key_file", h.SSH.KeyFile)
	ch.file("ssh.config", h.SSH.Config)
	ch.hostsConsul(h)
	for i, name := range h.PlaintextGroups {
		ch.name(element("plaintext_groups", i), "the group", name)
	}
	for i := range h.Hosts {
		ch.host(element("host", i), &h.Hosts[i], h.Hosts[:i])
		if old := h.Hosts[i].Replaces; old != "" && slices.ContainsFunc(h.Hosts, func(o Host) bool { return o.Name == old }) {
			ch.addf(element("host", i)+".replaces", "%s is still listed; remove its [[host]] table, or remove this line to reuse the name", old)
		}
	}
	ch.readSettings(&h, f, dir)
	if len(h.With(RoleCoordinator)) == 0 {
		ch.addf("host", "no host has the role %q; give it to two or three nodes", RoleCoordinator)
	}
	return h, f.result(ch)
}

func (ch *checks) hostsConsul(h Hosts) {
	switch c := h.Consul; {
	case c.Address != "" && (c.Binary != "" || len(h.With(RoleConsulServer)) > 0):
		ch.addf("consul.address", "an existing Consul is never changed; remove binary and the role %q, or remove this line", RoleConsulServer)
	case c.Address != "":
		ch.consul("consul", c.Existing())
	case c.Existing() != ConsulConfig{}:
		ch.addf("consul", "the token and TLS settings apply only to an existing Consul; set its address")
	case len(h.With(RoleConsulServer)) == 0:
		ch.addf("host", "no host has the role %q; give it to three hosts, or set the address of an existing Consul under [consul]", RoleConsulServer)
	}
}

// host validates h against the earlier hosts, and normalizes its address.
func (ch *checks) host(path string, h *Host, earlier []Host) {
	ch.name(path+".name", "the host", h.Name)
	ch.address(path+".address", h.Address)
	if ip, err := netip.ParseAddr(h.Address); err == nil {
		h.Address = ip.Unmap().String()
		if ip.IsLoopback() {
			ch.addf(path+".address", "other hosts cannot reach %s; use the host's own address, and put a forwarded port in ssh", h.Address)
		}
	}
	if h.Replaces != "" {
		ch.name(path+".replaces", "the dead host", h.Replaces)
	}
	for _, other := range earlier {
		for key, same := range map[string]bool{"name": other.Name == h.Name, "address": other.Address == h.Address,
			"replaces": h.Replaces != "" && other.Replaces == h.Replaces} {
			if same {
				ch.addf(path+"."+key, "host %s has the same value", other.Name)
			}
		}
	}
	if _, err := sshclient.ParseTarget(h.SSH); h.SSH != "" && err != nil {
		ch.addf(path+".ssh", "%s", err)
	}
	if h.DataDir != "" && ch.absolute(path+".data_dir", h.DataDir) {
		if err := redisconf.CheckDir(h.DataDir); err != nil {
			ch.addf(path+".data_dir", "%v", err)
		}
		h.DataDir = filepath.Clean(h.DataDir)
	}
	if !h.Has(RoleNode) && (h.Labels != nil || h.DataDir != "") {
		ch.addf(path+".roles", "labels and data_dir apply only to the role %q", RoleNode)
	}
	if !h.Has(RoleNode) && !h.Has(RoleProxy) && h.Zone != "" {
		ch.addf(path+".roles", "zone applies only to the roles %q and %q", RoleNode, RoleProxy)
	}
	for i, role := range h.Roles {
		ch.oneOf(element(path+".roles", i), role, []string{RoleNode, RoleCoordinator, RoleProxy, RoleConsulServer})
	}
	switch {
	case len(h.Roles) == 0:
		ch.addf(path+".roles", "missing: what the host runs, as in [%q]", RoleNode)
	case h.Has(RoleCoordinator) && !h.Has(RoleNode):
		ch.addf(path+".roles", "a coordinator also needs the role %q; the host runs no instances unless the spec lists it", RoleNode)
	}
}

// CommentedHosts returns hosts.toml with comments on the optional keys.
func CommentedHosts(h Hosts) string {
	text := "# The hosts of the fleet. After a change, run redfleet deploy again. Paths are relative to this file.\n" +
		commented(reflect.ValueOf(h), []keyNote{
			{"packages", "The redfleet package, for each architecture. For hosts without internet access, also\nlist the engine's packages.", `["../dist/redfleet_*.deb"]`},
			{"secure", "The proxies and the web UI accept only TLS.", "true"},
			{"optional_client_certs", "The proxies' clients need TLS and a password. With false, they also need a certificate\nfrom redfleet tls issue, which you must renew.", "true"},
			{"plaintext_groups", "Exceptions to secure: the proxies accept these groups' clients without TLS.", `["cache"]`},
			{"secrets_dir", "Where fleet.key, tokens and consul are, if not in this directory.", `"~/secrets/shop"`},
			{"ssh.user", "These override ~/.ssh/config. A user other than root needs sudo.", `"admin"`},
			{"ssh.key_file", "", `"~/.ssh/id_ed25519"`},
			{"ssh.jump", "", `"admin@bastion.example.com"`},
			{"consul.binary", "deploy sets up Consul from this binary. Default: HashiCorp's package.", `"~/Downloads/consul"`},
			{"consul.address", "Or it uses an existing Consul, which has an agent at this address on each host.", `"127.0.0.1:8500"`},
			{"consul.token_file", "", `"management.token"`},
			{"consul.ca_file", "", `"consul-ca.pem"`},
			{"consul.cert_file", "", `"consul-client.pem"`},
			{"consul.key_file", "", `"consul-client.key"`},
			{"consul.server_name", "", `"localhost"`},
			{"proxy.virtual_address",
				"One address for applications that survives a host: an unused IP address in the hosts' network,\n" +
					"which keepalived moves, or a name that resolves to all proxies or to your load balancer.\n" +
					"Other keys of proxy.toml can follow.", `"10.0.0.10"`},
			{"proxy.hostname", "", `"redis.example.com"`},
			{"backup.s3_credentials_file",
				"How the coordinators reach the backup stores that fleet.toml names. Git ignores secrets/,\n" +
					"and its files need mode 0600.", `"secrets/backup.s3"`},
			{"backup.ssh_key_file", "", `"secrets/backup.key"`},
			{"backup.known_hosts_file", "", `"secrets/known_hosts"`},
		}) + `
# A table for each webhook or command that is notified of events.
# [[notify]]
# name = "chat"
# url_file = "secrets/notify.chat.url"
# min_severity = "notice"

# A host can also have ssh = "admin@n1.example.com:22", if SSH does not use its address,
# and replaces = "NAME", to take the place of a dead host. A node or a proxy can have zone = "a",
# and a node labels = { rack = "12" } and data_dir = "/srv/redis".`
	for _, host := range h.Hosts {
		text += fmt.Sprintf("\n[[host]]\nname = %s\naddress = %s\nroles = %s\n", quoted(host.Name), quoted(host.Address), literal(reflect.ValueOf(host.Roles)))
	}
	return text
}

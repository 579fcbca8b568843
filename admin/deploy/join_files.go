package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// ViewerToken is the file in /etc/redfleet with which root can view the fleet on a node without a coordinator.
const ViewerToken = "viewer.token"

const proxyZoneFile = join.Etc + "/" + specfile.ProxyZoneName

// joinInput is what a host needs to run `redfleet join`.
type joinInput struct {
	files files
	// command is empty for a host that runs only Consul.
	command, engines []string
	// consulToken is the token of a Consul agent that deploy manages.
	consulToken string
}

func (j joinInput) sum() string {
	return j.files.sum(slices.Concat(j.command, j.engines, []string{j.consulToken, j.consulToken})...) // for the agent, and for DNS
}

// hostKey returns the key of a node. Only a coordinator gets the fleet key.
func (d *directory) hostKey(h specfile.Host) (secret.Key, error) {
	if h.Has(specfile.RoleCoordinator) {
		return d.key, nil
	}
	return d.key.OfNode(h.Name)
}

// joinInput assembles a host's join command. A token that has not been created yet is left empty.
func (d *directory) joinInput(h specfile.Host, f facts) (j joinInput, err error) {
	j = joinInput{files: files{}, engines: d.engines(h)}
	flags := []string{"--fleet", d.Fleet, "--node", h.Name, "--consul", d.consulAccess().Address, "--force", "--if-changed"}
	pass := func(flag string, content []byte) {
		j.files[flag] = file{content: content}
		flags = append(flags, "--"+flag, flag)
	}
	if !isLocalProxy(h, f) || h.Has(specfile.RoleNode) {
		flags = append(flags, "--address", h.Address)
	}
	for _, role := range d.tokenRoles(h) {
		token, err := secret.ReadPrivate(d.tokenFile(role, h.Name))
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return j, err
		case role == policy.RoleConsul:
			j.consulToken = strings.TrimSpace(string(token))
		case role == policy.RoleViewer:
			j.files[join.Etc+"/"+ViewerToken] = file{content: token}
		default:
			pass(strings.TrimPrefix(role+"-token-file", policy.RoleAgent+"-"), token)
		}
	}
	if h.Has(specfile.RoleNode) {
		key, err := d.hostKey(h)
		if err != nil {
			return j, err
		}
		pass("key", key.FileContent())
		flags = append(flags, repeatFlag("--ignore", d.hosts.IgnoreChecks)...)
	}
	if h.Has(specfile.RoleNode) && len(j.engines) == 0 {
		flags = append(flags, "--install-engine") // any engine that the host has will do
	}
	if h.Has(specfile.RoleCoordinator) {
		flags = append(flags, "--coordinator")
	}
	if d.hosts.Secure && (h.Has(specfile.RoleCoordinator) || h.Has(specfile.RoleProxy)) {
		flags = append(flags, "--require-tls")
	}
	if h.Has(specfile.RoleProxy) {
		key, err := join.ProxyKey(d.key, d.Fleet, proxyGroups(h, f))
		if err != nil {
			return j, err
		}
		flags = append(flags, "--proxy")
		pass("proxy-key", key.FileContent())
		if address := d.virtualAddress(h, f); address != "" {
			flags = append(flags, "--virtual-address", address, "--install-keepalived")
		}
	}
	if !h.Has(specfile.RoleNode) && !h.Has(specfile.RoleProxy) {
		return j, nil
	}
	variables, err := d.consulVariables(j.files)
	j.command = slices.Concat([]string{"env"}, variables, []string{"redfleet", "join"}, flags, h.JoinFlags)
	return j, err
}

// agentSettings returns the host's agent.toml with the settings from hosts.toml, and whether that changes it.
func agentSettings(h specfile.Host, f facts) (c specfile.AgentConfig, differs bool) {
	c = f.agent
	if !h.Has(specfile.RoleNode) {
		return c, false
	}
	c.Zone = cmp.Or(h.Zone, c.Zone)
	if h.Labels != nil {
		c.Labels = h.Labels
	}
	if c.Node == "" {
		c.DataDir = cmp.Or(h.DataDir, c.DataDir)
	}
	return c, c.Zone != f.agent.Zone || c.DataDir != f.agent.DataDir || !maps.Equal(c.Labels, f.agent.Labels)
}

// proxyZone returns the content of the host's proxyZoneFile, and whether that changes it.
func proxyZone(h specfile.Host, f facts) (content []byte, differs bool) {
	zone := cmp.Or(h.Zone, f.agent.Zone)
	return []byte(zone + "\n"), h.Has(specfile.RoleProxy) && zone != "" && f.text(proxyZoneFile) != strings.TrimSpace(zone)
}

// proxyGroups returns the groups to which a host's proxy is limited, if any.
func proxyGroups(h specfile.Host, f facts) []string {
	flags := pflag.NewFlagSet("join", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	groups := flags.StringSlice("group", f.proxy.Groups, "")
	_ = flags.Parse(h.JoinFlags) // join reports invalid flags
	return *groups
}

// isLocalProxy reports whether a host's proxy serves only that host.
func isLocalProxy(h specfile.Host, f facts) bool {
	return f.proxy.Local || slices.Contains(h.JoinFlags, "--local")
}

func hasJoinFlag(h specfile.Host, name string) bool {
	return slices.ContainsFunc(h.JoinFlags, func(flag string) bool { return flag == name || strings.HasPrefix(flag, name+"=") })
}

// virtualAddress returns the address that hosts.toml makes a host's proxy share, or "".
func (d *directory) virtualAddress(h specfile.Host, f facts) string {
	if !appliesTo(virtualAddressKey, h, f) {
		return ""
	}
	return d.hosts.Proxy.VirtualAddress
}

// checkVirtualAddress refuses an address that cannot move to the host.
func (d *directory) checkVirtualAddress(h specfile.Host, f facts) error {
	address, _ := netip.ParseAddr(d.virtualAddress(h, f)) // invalid if there is none
	contains := func(network netip.Prefix) bool { return network.Contains(address) }
	if !address.IsValid() || len(f.networks) == 0 || slices.ContainsFunc(f.networks, contains) {
		return nil
	}
	return fmt.Errorf("the virtual address %s is in none of the host's networks %v, and can only move within one; "+
		"choose an unused address there, or set a shared hostname under [proxy] instead", address, f.networks)
}

func repeatFlag(flag string, values []string) (args []string) {
	for _, value := range values {
		args = append(args, flag, value)
	}
	return args
}

// consulVariables returns join's TLS settings for Consul, and adds the files of an existing Consul to fs.
func (d *directory) consulVariables(fs files) (variables []string, _ error) {
	if d.managesConsul() {
		return []string{"CONSUL_CACERT=" + consulCAFile, "CONSUL_CLIENT_CERT=" + consulDir + "/redfleet.pem", "CONSUL_CLIENT_KEY=" + consulDir + "/redfleet.key"}, nil
	}
	c := d.hosts.Consul
	for _, v := range [][2]string{{"CONSUL_CACERT", c.CAFile}, {"CONSUL_CLIENT_CERT", c.CertFile}, {"CONSUL_CLIENT_KEY", c.KeyFile}} {
		if v[1] == "" {
			continue
		}
		content, err := textfile.Read(v[1])
		if err != nil {
			return nil, fmt.Errorf("reading the certificates for Consul: %w", err)
		}
		if v[0] == "CONSUL_CLIENT_CERT" && c.CertFile == c.KeyFile { // join makes the certificate's file public
			content = certificateOf(content)
		}
		fs[v[0]], variables = file{content: content}, append(variables, v[0]+"="+v[0])
	}
	return append(variables, "CONSUL_TLS_SERVER_NAME="+c.ServerName), nil
}

// inheritedFiles returns the settings that a new coordinator or proxy takes from a running one. Without them, a new
// leader could not reach the backup store, and a new proxy would listen on other ports.
func inheritedFiles(h *host, peers []*host) files {
	inherited := files{}
	for _, peer := range slices.Backward(peers) { // the first one wins
		if c := peer.facts.coordinator; h.Has(specfile.RoleCoordinator) && !h.facts.hasRole(specfile.RoleCoordinator) && peer.facts.runs(join.CoordinatorUnit) {
			c.Name, c.HTTP, c.Metrics = h.Name, moveAddress(c.HTTP, peer, h), moveAddress(c.Metrics, peer, h)
			if h.facts.coordinator.Fleet == "" {
				inherited[join.Etc+"/coordinator.toml"] = file{[]byte(specfile.CommentedCoordinator(c)), true}
			}
			for name, content := range peer.facts.files {
				base, public := path.Base(name), name == c.Backup.KnownHostsFile
				if h.facts.files[name] == nil && (strings.HasPrefix(base, "notify.") || strings.HasPrefix(base, "backup.") || public) {
					inherited[name] = file{content, public}
				}
			}
		}
		if p := peer.facts.proxy; h.Has(specfile.RoleProxy) && h.facts.proxy.Fleet == "" && peer.facts.runs(join.ProxyUnit) && !p.Local && len(p.Groups) == 0 {
			p.Name, p.Address, p.HTTP = h.Name, h.Address, moveAddress(p.HTTP, peer, h)
			p.Hostname, p.Zone = "", ""
			p.OutsideAddress = ""
			p.OutsideHostname = ""
			p.VirtualAddress = ""
			p.Bind = nil
			if slices.Contains(h.JoinFlags, "--local") {
				p.Address, p.HTTP = "", ""
			}
			inherited[proxyFile] = file{[]byte(specfile.CommentedProxy(p)), true}
			for key, path := range fileSettings(specfile.SettingsOf(specfile.CoordinatorConfig{}, p)) {
				if content := peer.facts.files[path]; content != nil {
					inherited[path] = file{content, isPublic(key)}
				}
			}
			if exempt := peer.facts.files[exemptFile]; exempt != nil {
				inherited[exemptFile] = file{exempt, true}
			}
		}
	}
	return inherited
}

// moveAddress replaces the address of one host in host:port with that of another.
func moveAddress(listen string, from, to *host) string {
	if address, port, err := net.SplitHostPort(listen); err == nil && address == cmp.Or(from.facts.agent.Address, from.Address) {
		return net.JoinHostPort(to.Address, port)
	}
	return listen
}

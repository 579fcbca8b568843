package specfile

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// whyNotShared returns why hosts.toml cannot have a key of proxy.toml, or "".
func whyNotShared(key string) string {
	name, isProxy := strings.CutPrefix(key, ProxyTable+".")
	if !isProxy {
		return ""
	}
	switch TableOf(name) {
	case "fleet", "name", "address", "bind", "http", "key_file", "state_dir", "zone_file", "consul", "outside_hostname":
		return "this differs between hosts or is set by deploy; remove this line"
	case "local", "groups", "outside_address":
		return "this differs between hosts; put the flag of redfleet join into join_flags of a [[host]]"
	case "zone":
		return "this differs between hosts; put it into a [[host]]"
	case "optional_client_certs":
		return "put this at the top of the file, before the first [table]"
	}
	if strings.HasSuffix(key, ".tls") {
		return "use secure and plaintext_groups at the top of the file instead"
	}
	return ""
}

// resolvePath returns a path in hosts.toml as an absolute one. dir is the directory of that file.
func resolvePath(dir, path string) string {
	if path = textfile.Path(path); path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// readSettings resolves the paths in the daemons' settings of hosts.toml, and validates those settings. The files need not
// exist, because pull fetches them.
func (ch *checks) readSettings(h *Hosts, f *file, dir string) {
	files := []*string{&h.Backup.S3CredentialsFile, &h.Backup.SSHKeyFile, &h.Backup.KnownHostsFile,
		&h.Proxy.TLSCertFile, &h.Proxy.TLSKeyFile}
	for i := range h.Notify {
		files = append(files, &h.Notify[i].URLFile, &h.Notify[i].AuthorizationFile, &h.Notify[i].SecretFile)
	}
	for _, file := range files {
		*file = resolvePath(dir, *file)
	}
	for name, g := range h.Proxy.Group {
		g.PasswordFile = resolvePath(dir, g.PasswordFile)
		h.Proxy.Group[name] = g
	}
	all := flatten(*h)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		switch why := whyNotShared(key); {
		case !f.has(key):
		case why != "":
			ch.addf(key, "%s", why)
		case all[key] == "":
			h.cleared = append(h.cleared, key)
		}
	}
	ch.daemonSettings(*h, false)
	if address := h.Proxy.VirtualAddress; address != "" {
		h.Proxy.VirtualAddress = fleet.Host(address)
		if i := slices.IndexFunc(h.Hosts, func(host Host) bool { return host.Address == h.Proxy.VirtualAddress }); i >= 0 {
			ch.addf("proxy.virtual_address", "%s is the address of host %s, but a virtual address moves between hosts; "+
				"choose an unused address in their network", address, h.Hosts[i].Name)
		}
	}
}

// daemonSettings validates the settings of h as the daemons do, but not the files that they name. complete is set if
// h.Proxy also has a host's own settings.
func (ch *checks) daemonSettings(h Hosts, complete bool) {
	ch.receivers(NotifyTable, h.Notify)
	ch.backup(h.Backup)
	p := h.Proxy
	p.Consul = ConsulConfig{}
	if !complete {
		p.Fleet, p.Name, p.Address = "fleet", "proxy", "240.0.0.1" // an address that no network has
	}
	for _, problem := range p.WithDefaults().problems() {
		isSecret := problem.Path == "tls_key_file" || strings.HasSuffix(problem.Path, ".password_file")
		needsGroups := !complete && problem.Path == "balancer_host"
		if !isSecret && !needsGroups {
			ch.addf(child(ProxyTable, problem.Path), "%s", problem.Message)
		}
	}
}

// CheckSettings validates the daemons' settings of a hosts.toml that has not been written yet.
func (h Hosts) CheckSettings() error {
	var ch checks
	f := &file{name: "hosts.toml"}
	ch.readSettings(&h, f, "/")
	return f.result(ch)
}

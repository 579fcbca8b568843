package deploy

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/internal/config/specfile"
)

// Paths on a host that host.sh also uses.
const (
	consulDir      = "/etc/consul.d/redfleet"
	consulCAFile   = consulDir + "/ca.pem"
	consulSumFile  = consulDir + "/deploy.sum"
	consulUnitFile = "/etc/systemd/system/consul.service"
	consulDataFile = "/var/lib/consul/node-id"
	consulKeyring  = "/var/lib/consul/serf/local.keyring"
	consulGossip   = consulDir + "/gossip.json"
	joinSumFile    = join.Etc + "/deploy.sum"
	fleetKeyFile   = join.Etc + "/fleet.key"
	enabledUnits   = "/etc/systemd/system/multi-user.target.wants/"
	consulUnit     = "consul.service"
)

// facts is the state of a host before any change.
type facts struct {
	// arch is a GOARCH value if redfleet supports it. format is "deb", "rpm" or empty.
	arch, format string
	systemd      int
	// installed maps packages to their versions.
	installed map[string]string
	// rejoinLimit is set if a Consul that deploy set up still has the default server_rejoin_age_max.
	rejoinLimit bool
	// cacheFree is the free space for staged files, in bytes. noexec and selinux are set if they restrict the host.
	cacheFree       int64
	noexec, selinux bool
	// active lists running units, and exists a few paths of interest.
	active, exists []string
	// networks lists the networks in which the host has an address, if it can tell.
	networks []netip.Prefix
	// writable is the ReadWritePaths of the coordinator's unit.
	writable string
	// files holds the contents of /etc/redfleet, and some of Consul's settings.
	files map[string][]byte

	agent       specfile.AgentConfig
	coordinator specfile.CoordinatorConfig
	proxy       specfile.ProxyConfig
}

// parseFacts parses the output of the facts step.
func parseFacts(text string) (facts, error) {
	f := facts{installed: map[string]string{}, files: map[string][]byte{}}
	for line := range strings.Lines(text) {
		kind, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		first, rest, _ := strings.Cut(value, " ")
		switch kind {
		case "arch":
			f.arch = goArch(value)
		case "format":
			f.format = value
		case "systemd":
			f.systemd, _ = strconv.Atoi(value) // 0 if it is not running
		case "installed":
			f.installed[first] = rest
		case "rejoin-limit":
			f.rejoinLimit = true
		case "cache":
			kilobytes, _ := strconv.ParseInt(first, 10, 64)
			f.cacheFree, f.noexec = kilobytes<<10, slices.Contains(strings.Split(rest, ","), "noexec")
		case "selinux":
			f.selinux = value == "1"
		case "active":
			f.active = append(f.active, value)
		case "exists":
			f.exists = append(f.exists, value)
		case "network":
			if network, err := netip.ParsePrefix(value); err == nil && !network.IsSingleIP() {
				f.networks = append(f.networks, network.Masked())
			}
		case "writable":
			f.writable = value
		case "file":
			content, err := base64.StdEncoding.DecodeString(first)
			if err != nil {
				return f, fmt.Errorf("reading %s: %w", rest, err)
			}
			f.files[rest] = content
		}
	}
	settings := func(name string, into any) error {
		return specfile.ParseSettings(join.Etc+"/"+name, f.files[join.Etc+"/"+name], into)
	}
	err := errors.Join(settings("agent.toml", &f.agent), settings("coordinator.toml", &f.coordinator), settings("proxy.toml", &f.proxy))
	return f, err
}

// goArch converts the architecture names of uname and rpm to those of Go and Debian.
func goArch(name string) string {
	return cmp.Or(map[string]string{"x86_64": "amd64", "aarch64": "arm64", "noarch": "all"}[name], name)
}

// unitOf returns the unit of a role's daemon, or "" for a Consul server.
func unitOf(role string) string {
	return map[string]string{specfile.RoleNode: join.AgentUnit, specfile.RoleCoordinator: join.CoordinatorUnit, specfile.RoleProxy: join.ProxyUnit}[role]
}

func daemonRoles() []string {
	return []string{specfile.RoleNode, specfile.RoleCoordinator, specfile.RoleProxy}
}

func (f facts) runs(unit string) bool { return slices.Contains(f.active, unit) }

func (f facts) has(path string) bool { return slices.Contains(f.exists, path) }

// hasRole reports whether the role's daemon is running or starts at boot.
func (f facts) hasRole(role string) bool {
	return f.runs(unitOf(role)) || f.has(enabledUnits+unitOf(role))
}

// serving reports whether restarting redfleet on the host could affect the fleet.
func (f facts) serving() bool {
	return slices.ContainsFunc(daemonRoles(), func(role string) bool { return f.runs(unitOf(role)) })
}

// runsAll reports whether the daemons of the roles are running.
func (f facts) runsAll(roles []string) bool {
	return !slices.ContainsFunc(roles, func(role string) bool { return unitOf(role) != "" && !f.runs(unitOf(role)) })
}

func (f facts) text(path string) string { return strings.TrimSpace(string(f.files[path])) }

// isConsulServer reports whether deploy has configured the host as a Consul server.
func (f facts) isConsulServer() bool {
	var config struct{ Server bool }
	return json.Unmarshal(f.files[consulDir+".json"], &config) == nil && config.Server
}

// gossipKey returns the key with which the host's Consul agent encrypts, or "".
func (f facts) gossipKey() string {
	var keys []string
	if json.Unmarshal(f.files[consulKeyring], &keys) != nil || len(keys) == 0 {
		return ""
	}
	return keys[0]
}

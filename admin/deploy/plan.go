package deploy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/text"
)

// minSystemd is the first version with LoadCredential.
const minSystemd = 247

// hostPlan lists the changes to one host. They follow from its facts alone, so an interrupted run needs no journal.
type hostPlan struct {
	// packages are installed. upgrade is set if they replace the redfleet of running daemons.
	packages []packageFile
	upgrade  bool
	// consul configures and restarts Consul. consulServers only prepares its next start. sameConsul is set if it
	// already has the right binary and settings.
	consul, consulServers, sameConsul bool
	// oldAddresses lists the addresses that the host is moving from.
	oldAddresses []string
	// logStore converts the log store of a Consul server.
	logStore bool
	// disable lists the roles that the host gives up.
	disable []string
	// join runs redfleet join. nodeKey first replaces the fleet key with a node key, and dataDir creates the data directory.
	join, nodeKey, dataDir bool
	// exemptions makes the proxy follow plaintext_groups and optional_client_certs.
	exemptions bool
	// settings is what hosts.toml changes in the settings of the coordinator and the proxy.
	settings settingsChange
	// manual is set if the operator manages the host's key, and so must run join.
	manual bool
	// hasRedis is set if preflight found a Redis that redfleet does not manage, and redisInTheWay if that blocks the spec.
	hasRedis, redisInTheWay bool
	notes                   []string
}

// own returns the redfleet package that the plan installs, or the zero value.
func (p hostPlan) own() packageFile {
	if i := slices.IndexFunc(p.packages, func(f packageFile) bool { return f.name == ownPackage }); i >= 0 {
		return p.packages[i]
	}
	return packageFile{}
}

// planHost decides what to change on a host, or returns why nothing may be changed.
func (d *directory) planHost(h specfile.Host, f facts) (p hostPlan, err error) {
	switch {
	case f.systemd == 0:
		return p, errors.New("systemd is not running; redfleet needs it")
	case f.systemd < minSystemd:
		return p, fmt.Errorf("systemd has version %d, and redfleet needs %d or later", f.systemd, minSystemd)
	case f.format == "":
		return p, errors.New("the host has neither apt nor dnf; install redfleet manually")
	}
	if err := cmp.Or(d.checkIdentity(h, f), d.planPackages(&p, h, f), d.planConsul(&p, h, f)); err != nil {
		return p, err
	}
	if now := f.agent.WithDefaults().DataDir; h.DataDir != "" && h.DataDir != filepath.Clean(now) {
		p.dataDir = true
		if f.agent.Node != "" {
			return p, fmt.Errorf("the node has its data in %s, and data_dir cannot move it; replace the host instead", now)
		}
	}
	if f.selinux && h.Has(specfile.RoleNode) {
		p.notes = append(p.notes, "SELinux is enforcing, which is likely to stop Redis; if it does, see ausearch -m avc, or make SELinux permissive")
	}
	for _, role := range daemonRoles() {
		if !h.Has(role) && f.hasRole(role) {
			p.disable = append(p.disable, role)
		}
	}
	if slices.Contains(p.disable, specfile.RoleNode) {
		return p, fmt.Errorf("the host runs an agent, but lacks the role %q; add the role, or first run: redfleet uninstall %s %s",
			specfile.RoleNode, escape.Shell(d.Dir), h.Name)
	}
	for _, path := range f.exists {
		if strings.HasSuffix(path, "/fleet.key") {
			p.notes = append(p.notes, path+" looks like a copy of the fleet key; delete it if you no longer need it")
		}
	}
	return p, d.planJoin(&p, h, f)
}

// checkIdentity rejects a host that has joined under another name, another fleet or other credentials.
func (d *directory) checkIdentity(h specfile.Host, f facts) error {
	if name := cmp.Or(f.agent.Fleet, f.proxy.Fleet); name != "" && name != d.Fleet {
		return fmt.Errorf("the host belongs to fleet %q; check its address, or uninstall that fleet", name)
	}
	if name := cmp.Or(f.agent.Node, f.proxy.Name); name != "" && name != h.Name {
		return fmt.Errorf("the host has joined as %q; check its address, or use that name", name)
	}
	key, err := secret.ParseKey(fleetKeyFile, f.files[fleetKeyFile])
	if origins := key.Origins(); err == nil && len(origins) > 0 && !d.key.Holds(origins[len(origins)-1]) {
		return fmt.Errorf("%s does not match %s; %s", fleetKeyFile, d.KeyFile(), d.pullAdvice())
	}
	ca := f.files[consulCAFile]
	if ca != nil && d.managesConsul() && (!trustsNewest(d.secrets[caCertificate], ca) || slices.Contains(d.unsaved, managementSecret)) {
		return fmt.Errorf("its Consul was set up with credentials that %s does not have; %s", d.Dir, d.pullAdvice())
	}
	return nil
}

func (d *directory) planPackages(p *hostPlan, h specfile.Host, f facts) error {
	var offered []string
	fits := false
	for _, file := range d.packages {
		own := file.name == ownPackage
		if own {
			offered = append(offered, file.arch+" ."+file.format)
		}
		installable := file.format == f.format && (file.arch == f.arch || file.arch == "all")
		needed := file.engine() == "" || h.Has(specfile.RoleNode)
		if !installable || !needed {
			continue
		}
		fits = fits || own
		if version := f.installed[file.name]; version == "" || own && version != file.version {
			p.packages = append(p.packages, file)
		}
	}
	p.upgrade = p.own().name != "" && f.serving()
	switch {
	case !fits && len(offered) > 0:
		return fmt.Errorf("the host needs an %s .%s package, but %s has redfleet only as %s", f.arch, f.format, setup.HostsFile, text.List(offered))
	case !fits && f.installed[ownPackage] == "" && (h.Has(specfile.RoleNode) || h.Has(specfile.RoleProxy)):
		return fmt.Errorf("redfleet is not installed; name its %s .%s file under packages in %s", f.arch, f.format, d.path(setup.HostsFile))
	}
	return nil
}

func (d *directory) planConsul(p *hostPlan, h specfile.Host, f facts) error {
	if !d.managesConsul() {
		return nil
	}
	_, hasBinary := d.binaries[f.arch]
	switch ca := f.files[consulCAFile]; {
	case ca == nil && (f.runs(consulUnit) || f.has(consulUnitFile) || f.has(consulDataFile)):
		return fmt.Errorf("the host has a Consul that deploy did not set up; to use it, set address under [consul] in %s, and remove the role %q",
			d.path(setup.HostsFile), specfile.RoleConsulServer)
	case f.isConsulServer() && !h.Has(specfile.RoleConsulServer):
		return fmt.Errorf("the host is a Consul server, but lacks the role %q; add the role, or first run: redfleet uninstall %s %s",
			specfile.RoleConsulServer, escape.Shell(d.Dir), h.Name)
	case d.hosts.Consul.Binary != "" && !hasBinary:
		return fmt.Errorf("the host needs a Consul binary for %s, and %s is for another architecture", f.arch, d.hosts.Consul.Binary)
	}
	wanted, _ := d.consulFiles(h, f.arch)
	wanted[consulGossip] = file{content: f.files[consulGossip]} // a running agent gets a new key from its peers
	p.sameConsul = f.text(consulSumFile) == wanted.sum(d.binaries[f.arch].sum)
	p.consul = !p.sameConsul || !f.runs(consulUnit)
	p.consulServers = !p.consul && f.rejoinLimit
	for path, list := range d.serverLists(h) {
		p.consulServers = p.consulServers || !p.consul && !bytes.Equal(f.files[path], list.content)
	}
	return nil
}

func (d *directory) planJoin(p *hostPlan, h specfile.Host, f facts) error {
	input, err := d.joinInput(h, f)
	if err != nil {
		return err
	}
	text, hasKey := f.files[fleetKeyFile]
	key, unreadable := secret.ParseKey(fleetKeyFile, text)
	if hasKey && unreadable != nil || cmp.Or(f.agent.KeyFile, fleetKeyFile) != fleetKeyFile {
		p.manual = true
		p.notes = append(p.notes, "its key is not the plain file "+fleetKeyFile+", so deploy does not change its daemons' settings")
		return nil
	}
	p.nodeKey = hasKey && key.Node() == "" && h.Has(specfile.RoleNode) && !h.Has(specfile.RoleCoordinator)
	_, differs := agentSettings(h, f)
	_, newZone := proxyZone(h, f)
	p.exemptions = len(d.exemptionFiles(h, f)) > 0
	p.join = p.consul || p.nodeKey || differs || newZone || f.text(joinSumFile) != input.sum() || !f.runsAll(h.Roles)
	if err := d.checkVirtualAddress(h, f); err != nil {
		return err
	}
	p.settings, err = d.planSettings(h, f)
	return err
}

// The descriptions of the changes, for the plan and for progress messages.
const (
	changeConsulServers = "update the settings for Consul's next start"
	changeExemptions    = "update the proxy's TLS settings"
	changeNodeKey       = "replace the fleet key with a node key"
)

func (h *host) changePackages() string {
	line := "install redfleet " + h.plan.own().version
	switch installed := h.facts.installed[ownPackage]; {
	case h.plan.own().name == "":
		return "install " + text.Count(len(h.plan.packages), "package")
	case installed != "":
		line = "upgrade redfleet from " + installed + " to " + h.plan.own().version
	}
	if others := len(h.plan.packages) - 1; others > 0 {
		line += ", with " + text.Count(others, "other package")
	}
	return line
}

func (h *host) changeConsul() string {
	switch {
	case h.isolated && !h.moves():
		return "restart Consul, which is not connected to a leader"
	case h.facts.runs(consulUnit):
		return "update and restart Consul"
	case h.Has(specfile.RoleConsulServer):
		return "start a Consul server"
	}
	return "start a Consul client"
}

func (h *host) changeJoin() string {
	if h.facts.serving() {
		return "update the settings for " + text.List(h.Roles)
	}
	return "join as " + text.List(h.Roles)
}

func changeDisable(role string) string { return "stop the " + role }

// changes describes the host's plan.
func (h *host) changes() []string {
	all := []string{}
	add := func(planned bool, text string) {
		if planned {
			all = append(all, text)
		}
	}
	add(h.moves(), h.changeAddress())
	add(len(h.plan.packages) > 0, h.changePackages())
	add(h.plan.consul, h.changeConsul())
	add(h.plan.consulServers, changeConsulServers)
	for _, role := range h.plan.disable {
		add(true, changeDisable(role))
	}
	add(h.plan.nodeKey, changeNodeKey)
	add(h.plan.join, h.changeJoin())
	add(h.plan.exemptions && !h.plan.join, changeExemptions)
	add(h.plan.settings.any(), h.plan.settings.String())
	add(h.plan.logStore, changeLogStore)
	return all
}

// Package setup creates the initial files of a fleet on the operator's host: the fleet key, a
// commented spec, the hosts, the daemon settings, and Consul ACL policies and tokens. Existing content is never
// overwritten, so a second run creates only what is missing (promise resumable).
package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// The files of a fleet directory that the operator edits.
const (
	SpecFile  = "fleet.toml"
	HostsFile = "hosts.toml"
)

// Node is a node of the new fleet.
type Node struct {
	Name    string
	Address netip.Addr
}

// Plan describes the fleet to create.
type Plan struct {
	Fleet    string
	Nodes    []Node
	Engine   string
	Topology fleet.Topology
	// Consul configures the daemons' connection. The default is the local Consul agent without TLS.
	Consul specfile.ConsulConfig
	// Environment names the originals of the files that the Consul field refers to.
	Environment consul.Environment
	// Dir is the output directory. It is created if needed.
	Dir string
	// TLS enables TLS in the first group.
	TLS bool
	// Cache makes the first group a fast one that evicts keys.
	Cache bool
	// NoGroup leaves the first group out of the spec.
	NoGroup bool
	// Backup is the backup store of the first group, if any.
	Backup string
	// Deploy holds the settings of hosts.toml, to which Write adds the nodes.
	Deploy specfile.Hosts
}

// Outcome is the result of writing one file.
type Outcome struct {
	Path string
	// New is set if this run created the file.
	New bool
	// Extended is set if this run added lines to the file.
	Extended bool
	// Differs is set if the file exists with other content. It is left unchanged.
	Differs bool
	// Beside is the path that received the new content instead, if any.
	Beside string
}

// TokenFile returns the path of a policy's token.
func (p Plan) TokenFile(title string) string { return filepath.Join(p.Dir, "tokens", title+".token") }

// PolicyFile returns the path of a policy's rules.
func (p Plan) PolicyFile(title string) string { return filepath.Join(p.Dir, "policies", title+".hcl") }

// RulesFile returns the path of a policy's current rules: the ".new" file if it exists, and
// otherwise PolicyFile.
func (p Plan) RulesFile(title string) string {
	if newer := p.PolicyFile(title) + ".new"; exists(newer) {
		return newer
	}
	return p.PolicyFile(title)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// KeyFile returns the path of the fleet key.
func (p Plan) KeyFile() string { return filepath.Join(p.Dir, "fleet.key") }

// Check validates the plan's names and the resulting spec without writing anything.
func (p Plan) Check() error {
	if !fleet.ValidName(p.Fleet) {
		return fmt.Errorf("%q is not a valid fleet name; use lower-case letters, digits and hyphens", p.Fleet)
	}
	if len(p.Nodes) == 0 {
		return errors.New("a fleet needs nodes: --nodes n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13")
	}
	addresses := map[netip.Addr]string{}
	for _, n := range p.Nodes {
		if other, taken := addresses[n.Address]; taken {
			return fmt.Errorf("nodes %s and %s have the same address %s", other, n.Name, n.Address)
		}
		addresses[n.Address] = n.Name
	}
	if _, err := fleet.ParseStore(p.Backup); err != nil && p.Backup != "" {
		return fmt.Errorf("--backup: %w", err)
	}
	if err := p.hosts().CheckSettings(); err != nil {
		return err
	}
	_, errs := p.spec().Validate()
	for _, problem := range errs {
		return fmt.Errorf("cannot generate a valid spec for these nodes: %s: %s", problem.Path, problem.Message)
	}
	return p.checkKey()
}

// checkKey rejects a directory that contains another fleet's key.
func (p Plan) checkKey() error {
	key, err := secret.LoadKey(p.KeyFile())
	if errors.Is(err, secret.ErrNoKey) {
		return nil
	}
	if err != nil {
		return err
	}
	if key.Fleet() != "" && key.Fleet() != p.Fleet {
		return fmt.Errorf("%s contains the key of fleet %q, not of %q; choose another directory with --dir", p.Dir, key.Fleet(), p.Fleet)
	}
	return nil
}

func (p Plan) spec() fleet.Spec {
	g := fleet.GroupSpec{Name: groupName, Topology: p.Topology, Engine: p.Engine}
	for _, n := range p.Nodes {
		g.Nodes = append(g.Nodes, n.Name)
	}
	if p.Backup != "" && !p.NoGroup {
		g.Backup = fleet.BackupSpec{To: p.Backup, Every: fleet.Period(24 * time.Hour)}
	}
	return fleet.Spec{Fleet: fleet.FleetSpec{Name: p.Fleet}, Groups: []fleet.GroupSpec{g}}.WithDefaults()
}

// PolicyNodes pairs each node with its Consul node name, which is looked up by address in known and
// defaults to the node's own name.
func (p Plan) PolicyNodes(known map[netip.Addr]string) []policy.Node {
	var out []policy.Node
	for _, n := range p.Nodes {
		name := known[n.Address]
		name = cmp.Or(name, n.Name)
		out = append(out, policy.Node{Name: n.Name, Consul: name})
	}
	return out
}

// Write creates the missing files, including one per policy in the policies subdirectory.
func (p Plan) Write(policies []policy.Policy) ([]Outcome, error) {
	spec, err := p.specText()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("creating the fleet directory: %w", err)
	}
	ignored, err := IgnoreSecrets(p.Dir)
	if err != nil {
		return nil, err
	}
	if p.ForDeploy() || p.Backup != "" {
		if err := os.MkdirAll(filepath.Join(p.Dir, SecretsDir), 0o700); err != nil {
			return nil, err
		}
	}
	out, err := p.writeKey()
	if err != nil {
		return nil, err
	}
	texts := [][2]string{{SpecFile, spec}, {HostsFile, specfile.CommentedHosts(p.hosts())}}
	if !p.ForDeploy() {
		texts = append(texts, [2]string{"agent.toml", p.agentText()},
			[2]string{"coordinator.toml", specfile.CommentedCoordinator(specfile.CoordinatorConfig{Fleet: p.Fleet, Name: p.Nodes[0].Name, Consul: p.Consul,
				HTTPS: p.Deploy.Secure})})
	}
	for _, t := range texts {
		o, err := writeNew(filepath.Join(p.Dir, t[0]), []byte(t[1]), 0o644)
		if err != nil {
			return out, err
		}
		out = append(out, o)
	}
	out = append(out, ignored)
	for _, pol := range policies {
		o, err := p.writePolicy(pol)
		if err != nil {
			return out, err
		}
		out = append(out, o)
	}
	return out, nil
}

// writePolicy writes a policy's rules. If the existing file differs, as after adding nodes, it
// writes a ".new" file instead.
func (p Plan) writePolicy(pol policy.Policy) (Outcome, error) {
	path := p.PolicyFile(pol.Title())
	o, err := writeNew(path, []byte(pol.HCL()), 0o644)
	switch {
	case err != nil:
		return o, err
	case o.Differs:
		o.Beside = path + ".new"
		return o, renameio.WriteFile(o.Beside, []byte(pol.HCL()), 0o644)
	}
	if err := os.Remove(path + ".new"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return o, err
	}
	return o, nil
}

func (p Plan) writeKey() ([]Outcome, error) {
	if _, err := secret.LoadKey(p.KeyFile()); err == nil {
		return []Outcome{{Path: p.KeyFile()}}, nil
	} else if !errors.Is(err, secret.ErrNoKey) {
		return nil, err
	}
	key, err := secret.GenerateKey()
	if err != nil {
		return nil, err
	}
	if err := key.ForFleet(p.Fleet).WriteKey(p.KeyFile()); err != nil {
		return nil, err
	}
	return []Outcome{{Path: p.KeyFile(), New: true}}, nil
}

// HasPlaintextSpec reports whether the directory already has a spec with a group without TLS. Files that are added to
// such a fleet must not lock out its clients.
func (p Plan) HasPlaintextSpec() bool {
	text, _ := textfile.Read(filepath.Join(p.Dir, SpecFile))
	spec, _, _ := specfile.ParseSpec(SpecFile, text) // empty if it is missing or invalid
	return slices.ContainsFunc(spec.Groups, func(g fleet.GroupSpec) bool { return g.TLS != fleet.TLSOn })
}

// ForDeploy reports whether the fleet is meant for `redfleet deploy`, which needs no files for joining manually.
func (p Plan) ForDeploy() bool { return len(p.Deploy.Packages) > 0 }

// Coordinators is the number of nodes that are suggested as coordinators, proxies and Consul servers.
const Coordinators = 3

// StoreAccess returns the settings with which the coordinators reach the backup store. The paths are relative to Dir.
func (p Plan) StoreAccess() specfile.BackupConfig {
	switch store, _ := fleet.ParseStore(p.Backup); store.Kind { // Check reports the error
	case fleet.StoreS3:
		return specfile.BackupConfig{S3CredentialsFile: SecretsDir + "/backup.s3"}
	case fleet.StoreSSH:
		return specfile.BackupConfig{SSHKeyFile: SecretsDir + "/backup.key", KnownHostsFile: SecretsDir + "/known_hosts"}
	}
	return specfile.BackupConfig{}
}

// hosts returns the content of hosts.toml.
func (p Plan) hosts() specfile.Hosts {
	hosts := p.Deploy
	hosts.Backup = p.StoreAccess()
	for i, n := range p.Nodes {
		h := specfile.Host{Name: n.Name, Address: n.Address.String(), Roles: []string{specfile.RoleNode}}
		if i < Coordinators {
			h.Roles = append(h.Roles, specfile.RoleCoordinator, specfile.RoleProxy)
		}
		// Two Consul servers would survive the loss of neither.
		if hosts.Consul.Address == "" && (i == 0 || i < Coordinators && len(p.Nodes) >= Coordinators) {
			h.Roles = append(h.Roles, specfile.RoleConsulServer)
		}
		hosts.Hosts = append(hosts.Hosts, h)
	}
	return hosts
}

// agentText returns agent.toml for the first node, with a comment listing all nodes.
func (p Plan) agentText() string {
	var others strings.Builder
	for _, n := range p.Nodes {
		fmt.Fprintf(&others, "#   node = %q  address = %q\n", n.Name, n.Address.String())
	}
	first := p.Nodes[0]
	return "# If you do not use redfleet join, copy this file to /etc/redfleet/agent.toml on each\n# node, and set that node's name and address:\n" + others.String() + p.copies() + "\n" +
		specfile.CommentedAgent(specfile.AgentConfig{Fleet: p.Fleet, Node: first.Name, Address: first.Address.String(), Consul: p.Consul})
}

// copies returns a TOML comment listing the Consul credentials to copy to each node, if any.
func (p Plan) copies() string {
	var b strings.Builder
	for _, f := range []struct{ from, to string }{
		{p.Environment.CAFile, p.Consul.CAFile}, {p.Environment.CertFile, p.Consul.CertFile}, {p.Environment.KeyFile, p.Consul.KeyFile},
	} {
		if f.from != "" {
			fmt.Fprintf(&b, "#   %s  as %s\n", f.from, f.to)
		}
	}
	if p.Environment.Auth != "" {
		fmt.Fprintf(&b, "#   user:password, in one line  as %s\n", p.Consul.AuthFile)
	}
	if b.Len() == 0 {
		return ""
	}
	return "# Also copy these Consul credentials. Only root may read keys and passwords (mode 0600):\n" + b.String()
}

var commentLine = regexp.MustCompile(`(?m)^\s*#.*$`)

// differs compares TOML or HCL text without its comment lines and spacing, which change between versions.
func differs(a, b string) bool {
	words := func(text string) []string { return strings.Fields(commentLine.ReplaceAllString(text, "")) }
	return !slices.Equal(words(a), words(b))
}

// writeNew creates a file atomically. It never modifies an existing file.
func writeNew(path string, content []byte, mode fs.FileMode) (Outcome, error) {
	old, err := os.ReadFile(path) //nolint:gosec // below the operator's directory
	if err == nil {
		return Outcome{Path: path, Differs: differs(string(old), string(content))}, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return Outcome{}, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return Outcome{}, err
	}
	temp, err := os.CreateTemp(filepath.Dir(path), ".new-*") // mode 0600
	if err != nil {
		return Outcome{}, err
	}
	defer func() { _ = os.Remove(temp.Name()) }()
	_, err = temp.Write(content)
	if err = errors.Join(err, temp.Chmod(mode), temp.Sync(), temp.Close()); err != nil {
		return Outcome{}, fmt.Errorf("writing %s: %w", path, err)
	}
	// Unlike rename, link fails if the file was created in the meantime.
	if err := os.Link(temp.Name(), path); err != nil {
		return Outcome{}, fmt.Errorf("writing %s: %w", path, err)
	}
	return Outcome{Path: path, New: true}, nil
}

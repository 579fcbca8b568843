package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// directory is the operator's fleet directory, which `redfleet init` creates.
type directory struct {
	setup.Plan
	hosts specfile.Hosts
	key   secret.Key

	// The remaining fields are needed only to deploy.
	// givenSpec is the spec as it was parsed. spec also has what the file leaves to the fleet, once that is known.
	givenSpec, spec fleet.Spec
	specText        []byte
	// settings holds the daemons' settings of hosts.toml, with the content of each file in place of its path.
	settings specfile.Settings
	packages []packageFile
	binaries map[string]consulBinary
	// secrets holds the credentials of a Consul that deploy manages, by path below the directory. unsaved lists the
	// new ones.
	secrets map[string][]byte
	unsaved []string
}

// newDirectory reads nothing yet. path is the directory, or its hosts.toml.
func newDirectory(path string) *directory {
	path = textfile.Path(path)
	if filepath.Base(path) == setup.HostsFile {
		path = filepath.Dir(path)
	}
	return &directory{Plan: setup.Plan{Dir: filepath.Clean(path)}, secrets: map[string][]byte{}}
}

func (d *directory) readHosts() (err error) {
	d.hosts, err = specfile.ReadHosts(d.path(setup.HostsFile))
	return err
}

// openDirectory reads the hosts and the key.
func openDirectory(path string) (*directory, error) {
	d := newDirectory(path)
	err := d.readHosts()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s does not exist; pass the directory that redfleet init created, or rebuild a lost one with: redfleet pull %s HOST",
			d.path(setup.HostsFile), escape.Shell(d.Dir))
	} else if err != nil {
		return nil, err
	}
	d.key, err = secret.LoadKey(d.KeyFile())
	if errors.Is(err, secret.ErrNoKey) {
		return nil, fmt.Errorf("%s does not exist; %s", d.KeyFile(), d.pullAdvice())
	} else if err != nil {
		return nil, err
	}
	d.Fleet = d.key.Fleet()
	if d.key.Node() != "" || d.Fleet == "" {
		return nil, fmt.Errorf("%s is not a fleet key from redfleet init; copy /etc/redfleet/fleet.key from a coordinator", d.KeyFile())
	}
	return d, nil
}

func (d *directory) path(name string) string { return filepath.Join(d.Dir, name) }

// secretPath returns the path of a key, token or certificate.
func (d *directory) secretPath(name string) string {
	return filepath.Join(cmp.Or(d.hosts.SecretsDir, d.Dir), name)
}

// KeyFile and TokenFile follow secrets_dir.
func (d *directory) KeyFile() string { return setup.Plan{Dir: d.secretPath("")}.KeyFile() }

func (d *directory) TokenFile(title string) string {
	return setup.Plan{Dir: d.secretPath("")}.TokenFile(title)
}

func (d *directory) pullAdvice() string {
	return "fetch the fleet's secrets from its hosts with: redfleet pull " + escape.Shell(d.Dir)
}

// managesConsul reports whether deploy sets up Consul. Otherwise it never changes Consul's configuration.
func (d *directory) managesConsul() bool { return d.hosts.Consul.Address == "" }

func (d *directory) usesTokens() bool { return d.managesConsul() || d.hosts.Consul.TokenFile != "" }

// readInputs reads the spec and finds the packages.
func (d *directory) readInputs(ctx context.Context) (err error) {
	name := d.path(setup.SpecFile)
	if d.specText, err = textfile.Read(name); err != nil {
		return err
	}
	checked, err := speccheck.Text(ctx, name, d.specText, speccheck.Options{})
	if err != nil {
		return err
	}
	if !checked.OK() {
		return errors.New(strings.Join(specfile.FormatAll(name, checked.Errors), "\n"))
	}
	d.givenSpec, d.spec = checked.Spec, checked.Spec.WithDefaults()
	if err := d.checkSpec(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := d.readSettings(); err != nil {
		return err
	}
	if d.packages, err = findPackages(d.hosts.Packages); err != nil {
		return fmt.Errorf("%s: packages: %w", d.path(setup.HostsFile), err)
	}
	if binary := d.hosts.Consul.Binary; binary != "" {
		if d.binaries, err = findConsul(binary); err != nil {
			return fmt.Errorf("%s: consul.binary: %w", d.path(setup.HostsFile), err)
		}
	}
	return nil
}

// checkSpec checks that the spec belongs to the fleet, and names only hosts that are nodes.
func (d *directory) checkSpec() error {
	if d.spec.Fleet.Name != d.Fleet {
		return fmt.Errorf("this is the spec of fleet %q, but %s is the key of fleet %q", d.spec.Fleet.Name, d.KeyFile(), d.Fleet)
	}
	nodes, omitsTLS := d.hosts.With(specfile.RoleNode), specfile.OmittingTLS(d.specText)
	for _, g := range d.spec.Groups {
		if d.lacksTLS(g) && !slices.Contains(omitsTLS, g.Name) {
			return fmt.Errorf("group %s needs tls = \"on\", because %s has secure = true; %s",
				g.Name, setup.HostsFile, d.exemptAdvice(g.Name))
		}
		for _, name := range membersOf(g) {
			if i := slices.IndexFunc(nodes, func(h specfile.Host) bool { return h.Replaces == name }); i >= 0 {
				return fmt.Errorf("group %s still lists %s; write %s in its place, or the spare if one has "+
					"replaced it (see redfleet spec show)", g.Name, name, nodes[i].Name)
			}
			if !slices.ContainsFunc(nodes, func(h specfile.Host) bool { return h.Name == name }) {
				return fmt.Errorf("group %s lists %s, but %s has no such host with the role %q", g.Name, name, setup.HostsFile, specfile.RoleNode)
			}
		}
	}
	return nil
}

func membersOf(g fleet.GroupSpec) []string { return slices.Concat(g.Nodes, g.Sentinel.Nodes) }

// groupsOf returns the groups that have an instance on the node.
func groupsOf(spec fleet.Spec, node string) (names []string) {
	for _, g := range spec.WithDefaults().Groups {
		if slices.Contains(membersOf(g), node) {
			names = append(names, g.Name)
		}
	}
	return names
}

// engines returns the engines that a host needs. A node without a group gets that of the first group, if there is one.
func (d *directory) engines(h specfile.Host) []string {
	if !h.Has(specfile.RoleNode) {
		return nil
	}
	needed := map[string]bool{}
	for _, g := range d.spec.Groups {
		if g.Place != nil || slices.Contains(membersOf(g), h.Name) {
			needed[g.Engine] = true
		}
	}
	if len(needed) == 0 && len(d.spec.Groups) > 0 {
		return []string{d.spec.Groups[0].Engine}
	}
	return slices.Sorted(maps.Keys(needed))
}

// loadSecret reads a file into d.secrets. A missing one is generated, but not saved yet.
func (d *directory) loadSecret(name string, generate func() ([]byte, error)) (err error) {
	if d.secrets[name], err = secret.ReadPrivate(d.secretPath(name)); errors.Is(err, fs.ErrNotExist) {
		d.secrets[name], err = generate()
		d.unsaved = append(d.unsaved, name)
	}
	return err
}

// ignoreSecrets keeps the secrets out of Git, also in secrets_dir, unless that is read-only.
func (d *directory) ignoreSecrets() error {
	for _, dir := range []string{d.Dir, d.secretPath("")} {
		_, err := setup.IgnoreSecrets(dir, d.secretFilesIn(dir)...)
		if readOnly := errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS); err != nil && !readOnly {
			return err
		}
	}
	return nil
}

// saveSecrets must succeed before any host receives a generated secret.
func (d *directory) saveSecrets() error {
	if err := d.ignoreSecrets(); err != nil {
		return err
	}
	for _, name := range d.unsaved {
		if err := writePrivate(d.secretPath(name), d.secrets[name]); err != nil {
			return err
		}
	}
	return nil
}

func writePrivate(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return renameio.WriteFile(path, content, 0o600, renameio.WithStaticPermissions(0o600))
}

// tokenRoles returns the policy roles of the tokens on a host.
func (d *directory) tokenRoles(h specfile.Host) (roles []string) {
	for role, wanted := range map[string]bool{policy.RoleAgent: h.Has(specfile.RoleNode), policy.RoleCoordinator: h.Has(specfile.RoleCoordinator),
		policy.RoleProxy: h.Has(specfile.RoleProxy), policy.RoleConsul: d.managesConsul(),
		policy.RoleViewer: h.Has(specfile.RoleNode) && !h.Has(specfile.RoleCoordinator)} {
		if wanted && d.usesTokens() {
			roles = append(roles, role)
		}
	}
	slices.Sort(roles)
	return roles
}

func (d *directory) tokenFile(role, host string) string { return d.TokenFile(role + "-" + host) }

// issuedRoles returns the policy roles for which a host has a token file.
func (d *directory) issuedRoles(host string) []string {
	return slices.DeleteFunc(d.allTokenRoles(), func(role string) bool { return !exists(d.tokenFile(role, host)) })
}

// allTokenRoles returns the policy roles for which a host can have a token.
func (d *directory) allTokenRoles() []string {
	if !d.usesTokens() {
		return nil
	}
	return []string{policy.RoleAgent, policy.RoleCoordinator, policy.RoleProxy, policy.RoleConsul, policy.RoleViewer}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

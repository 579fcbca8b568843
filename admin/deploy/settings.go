package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

const (
	coordinatorFile   = join.Etc + "/coordinator.toml"
	keepalivedFile    = join.Etc + "/keepalived.conf"
	virtualAddressKey = "proxy.virtual_address"
	// missingFile and foreignFile stand for the content of a file that a host's settings name, if it does not exist or
	// is not in /etc/redfleet.
	missingFile, foreignFile = "\x00missing", "\x00foreign"
)

// roleOf returns the role whose daemon has a key of specfile.Settings, or "" for other keys.
func roleOf(key string) string {
	return map[string]string{specfile.BackupTable: specfile.RoleCoordinator, specfile.NotifyTable: specfile.RoleCoordinator,
		specfile.ProxyTable: specfile.RoleProxy}[specfile.TableOf(key)]
}

// appliesTo reports whether a host follows a key of hosts.toml. Its join_flags take precedence.
func appliesTo(key string, h specfile.Host, f facts) bool {
	group, isOfGroup := strings.CutPrefix(key, "proxy.group.")
	switch {
	case !h.Has(roleOf(key)):
		return false
	case key == virtualAddressKey:
		return !isLocalProxy(h, f) && !hasJoinFlag(h, "--virtual-address")
	case key == "proxy.hostname":
		return !isLocalProxy(h, f)
	case isOfGroup:
		served := proxyGroups(h, f)
		return len(served) == 0 || slices.Contains(served, specfile.TableOf(group))
	}
	return true
}

// isPublic reports whether the file that a key names holds no secret.
func isPublic(key string) bool {
	return key == "backup.known_hosts_file" || key == "proxy.tls_cert_file"
}

// isHidden reports whether the value of a key must not be shown. A receiver's URL or command can contain a secret.
func isHidden(key string) bool {
	return roleOf(key) != "" && specfile.NamesFile(key) || specfile.TableOf(key) == specfile.NotifyTable
}

// fileName returns the name of the file for a key, in /etc/redfleet and by default in the directory's secrets. The units
// and host.sh know these names.
func fileName(key string) string {
	fixed := map[string]string{
		"backup.s3_credentials_file": "backup.s3", "backup.ssh_key_file": "backup.key", "backup.known_hosts_file": "known_hosts",
		"proxy.tls_cert_file": "proxy.tls.crt", "proxy.tls_key_file": "proxy.tls.key",
	}
	if name := fixed[key]; name != "" {
		return name
	}
	return strings.TrimSuffix(strings.Replace(key, "proxy.group.", "proxy.", 1), "_file")
}

// fileSettings returns the paths of the files that s names, by key.
func fileSettings(s specfile.Settings) map[string]string {
	paths := map[string]string{}
	for key, value := range s {
		if specfile.NamesFile(key) && value != "" {
			paths[key] = s.Path(key)
		}
	}
	return paths
}

// normalized returns a file's content as the daemons get it, however an editor has saved it.
func normalized(content []byte) string {
	text, _ := textfile.Text(content) // what is not text counts as empty
	return strings.TrimSpace(strings.ReplaceAll(string(text), "\r\n", "\n")) + "\n"
}

// readSettings reads the files that the daemons' settings in hosts.toml name.
func (d *directory) readSettings() (errs error) {
	d.settings = d.hosts.Settings()
	paths := fileSettings(d.settings)
	for _, key := range slices.Sorted(maps.Keys(paths)) {
		content, err := d.readSettingFile(key, paths[key])
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s: %s: %w", d.path(setup.HostsFile), key, err))
		}
		d.settings[key] = content
	}
	return errs
}

func (d *directory) readSettingFile(key, path string) (string, error) {
	read := secret.ReadPrivate
	if isPublic(key) {
		read = textfile.Read
	}
	name, inside := relativeTo(d.Dir, path)
	if !exists(path) && (!inside || filepath.Dir(name) != setup.SecretsDir) { // the secret itself may be in its place
		return "", fmt.Errorf("no file has this path; put the secret into a file such as %q, or fetch a deployed one "+
			"with: redfleet pull %s", setup.SecretsDir+"/"+fileName(key), escape.Shell(d.Dir))
	}
	raw, err := read(path)
	content := normalized(raw)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("%s does not exist; create it with mode 0600 or, if it has been deployed, fetch it "+
			"with: redfleet pull %s", d.path(name), escape.Shell(d.Dir))
	case err != nil:
		return "", err
	case content == "\n":
		return "", fmt.Errorf("%s is empty", path)
	case strings.HasSuffix(key, ".url_file"):
		_, err = specfile.WebhookURL(content)
	case specfile.TableOf(key) == specfile.NotifyTable && strings.Count(content, "\n") > 1:
		err = fmt.Errorf("%s has several lines; it must contain only the secret", path)
	}
	return content, err
}

// relativeTo returns an absolute path relative to dir, and whether it is inside.
func relativeTo(dir, path string) (name string, inside bool) {
	dir, _ = filepath.Abs(dir) // hosts.toml was read from there
	name, err := filepath.Rel(dir, path)
	return name, err == nil && filepath.IsLocal(name)
}

// secretFilesIn returns the secret files that hosts.toml names in dir, relative to it.
func (d *directory) secretFilesIn(dir string) (names []string) {
	for key, path := range fileSettings(d.hosts.Settings()) {
		if name, inside := relativeTo(dir, path); inside && !isPublic(key) {
			names = append(names, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// settings returns the settings of the host's daemons, with the content of each file in place of its path.
func (f facts) settings() specfile.Settings {
	s := specfile.SettingsOf(f.coordinator, f.proxy)
	for key, path := range fileSettings(s) {
		switch content := f.files[path]; {
		case content != nil:
			s[key] = normalized(content)
		case filepath.Dir(path) == join.Etc:
			s[key] = missingFile
		default:
			s[key] = foreignFile
		}
	}
	return s
}

// wantedSettings returns the settings that hosts.toml gives a host. If it lists receivers, that includes the removal of
// the others that deploy has added.
func (d *directory) wantedSettings(h specfile.Host, f facts) specfile.Settings {
	wanted := specfile.Settings{}
	for key := range f.deployedDigests() {
		if specfile.TableOf(key) == specfile.NotifyTable && d.hosts.Notify != nil {
			wanted[key] = ""
		}
	}
	maps.Copy(wanted, d.settings)
	maps.DeleteFunc(wanted, func(key, _ string) bool { return !appliesTo(key, h, f) })
	return wanted
}

// receiverNotes explains that receivers stay if hosts.toml no longer has any.
func (r *run) receiverNotes() []string {
	hasDeployed := func(h *host) bool {
		return h.Has(specfile.RoleCoordinator) && len(h.facts.deployedDigests().Table(specfile.NotifyTable)) > 0
	}
	if r.hosts.Notify != nil || !slices.ContainsFunc(r.all, hasDeployed) {
		return nil
	}
	return []string{"the coordinators keep their receivers, because " + r.path(setup.HostsFile) +
		" has no [[notify]]; to remove them, put notify = [] at its top"}
}

package deploy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/textfile"
	"github.com/redfleet/redfleet/internal/text"
)

// pullSettings makes hosts.toml and its secret files say what the daemons on the hosts have, including manual edits.
func (p *puller) pullSettings() error {
	content, err := textfile.Read(p.path(setup.HostsFile))
	if err != nil {
		return err
	}
	own, edited := p.hosts.Settings(), p.withEditedValues(string(content))
	var next specfile.Settings
	p.settings, next = p.settingsOnHosts(own)
	for key, value := range p.settings {
		if strings.HasSuffix(key, ".url") && own[key] == "" { // it may be a secret, and hosts.toml may be in Git
			key, value = key+"_file", p.settings.Path(key)+"\n"
		}
		next[key] = value
		if specfile.NamesFile(key) {
			path, err := p.saveSettingFile(key, value, own.Path(key))
			if err != nil {
				return err
			}
			next.SetPath(key, path)
		}
	}
	for _, table := range []string{specfile.ProxyTable, specfile.BackupTable, specfile.NotifyTable} {
		if !maps.Equal(next.Table(table), own.Table(table)) {
			edited = specfile.WithTable(edited, table, p.withRelativePaths(next))
		}
	}
	if edited != string(content) {
		if err := cmp.Or(p.replace(p.path(setup.HostsFile), []byte(edited)), p.readHosts()); err != nil {
			return err
		}
	}
	return p.notePulled()
}

// settingsOnHosts returns the settings that the hosts share, with the content of each file in place of its path. unknown
// has the settings of own about which the hosts tell nothing usable.
func (p *puller) settingsOnHosts(own specfile.Settings) (found, unknown specfile.Settings) {
	units := map[string]bool{}
	for _, h := range p.all {
		for _, key := range keysOf(own, h.facts.settings()) {
			units[specfile.UnitOf(key)] = true
		}
	}
	found, unknown = specfile.Settings{}, specfile.Settings{}
	for _, unit := range slices.Sorted(maps.Keys(units)) {
		hosts := p.where(func(h *host) bool { return appliesTo(unit, h.Host, h.facts) && h.facts.hasRole(roleOf(unit)) })
		values, whyNot := sharedValues(unit, hosts, len(partOf(own, unit)) > 0)
		maps.Copy(found, values)
		if whyNot != "" {
			p.notes = append(p.notes, fmt.Sprintf("%s was not pulled, because %s", unit, whyNot))
		}
		if whyNot != "" || len(hosts) == 0 {
			maps.Copy(unknown, partOf(own, unit))
		}
	}
	return found, unknown
}

// partOf returns the keys of s that belong to one setting.
func partOf(s specfile.Settings, unit string) specfile.Settings {
	part := maps.Clone(s)
	maps.DeleteFunc(part, func(key, _ string) bool { return specfile.UnitOf(key) != unit })
	return part
}

// sharedValues returns the values of one setting for the directory, or why it has none. A manual edit takes precedence
// over what deploy has set. listed is set if hosts.toml has the setting.
func sharedValues(unit string, hosts []*host, listed bool) (values specfile.Settings, whyNot string) {
	valuesOn := func(h *host) specfile.Settings { return partOf(h.facts.settings(), unit) }
	isDeployed := func(h *host) bool { return len(partOf(h.facts.deployedDigests(), unit)) > 0 }
	hasEdit := func(h *host) bool {
		actual, deployed := valuesOn(h), partOf(h.facts.deployedDigests(), unit)
		return slices.ContainsFunc(keysOf(actual, deployed), func(key string) bool { return isEdited(key, actual[key], deployed) })
	}
	i := slices.IndexFunc(hosts, hasEdit)
	if i < 0 {
		i = slices.IndexFunc(hosts, func(h *host) bool { return isDeployed(h) || listed && len(valuesOn(h)) > 0 })
	}
	if i < 0 {
		return nil, ""
	}
	values = valuesOn(hosts[i])
	managed := listed || slices.ContainsFunc(hosts, isDeployed)
	differing := slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return maps.Equal(valuesOn(h), values) })
	switch contents := slices.Collect(maps.Values(values)); {
	case slices.Contains(contents, missingFile), slices.Contains(contents, foreignFile):
		return nil, fmt.Sprintf("its file is not in %s on %s", join.Etc, hosts[i].Name)
	case managed:
	case roleOf(unit) == specfile.RoleProxy && len(differing) > 0:
		return nil, fmt.Sprintf("the proxy on %s has another value than %s", hosts[i].Name, text.List(namesOf(differing)))
	case unit == virtualAddressKey && hosts[i].facts.files[keepalivedFile] == nil:
		return nil, "redfleet's keepalived does not manage that address"
	}
	return values, ""
}

// saveSettingFile saves the content of a file that a setting names, and returns its path. It keeps the path own, unless
// that would overwrite a file outside the directory, which may have other uses.
func (p *puller) saveSettingFile(key, content, own string) (path string, err error) {
	if old, err := textfile.Read(own); own != "" && err == nil && normalized(old) == content {
		return own, nil
	}
	_, inDirectory := relativeTo(p.Dir, own)
	_, inSecrets := relativeTo(p.secretPath(""), own)
	if inDirectory || inSecrets {
		return own, p.replace(own, []byte(content))
	}
	if path, err = filepath.Abs(p.secretPath(filepath.Join(setup.SecretsDir, fileName(key)))); err != nil {
		return "", err
	}
	return path, p.replace(path, []byte(content))
}

// withRelativePaths returns s as hosts.toml should have it.
func (p *puller) withRelativePaths(s specfile.Settings) specfile.Settings {
	s = maps.Clone(s)
	for key, path := range fileSettings(s) {
		if name, inside := relativeTo(p.Dir, path); inside {
			s.SetPath(key, name)
		}
	}
	return s
}

// withEditedValues returns the text of hosts.toml with the manual edits of the settings outside the daemons' tables.
func (p *puller) withEditedValues(content string) string {
	for _, h := range p.all {
		_, actual := p.trackedSettings(h.Host, h.facts)
		table := fmt.Sprintf("host[%d].", p.indexOf(h))
		paths := map[string]string{clientCertsKey: clientCertsKey, zoneKey: table + zoneKey, labelsKey: table + labelsKey}
		for key, path := range paths {
			if value, tracked := actual[key]; tracked && isEdited(key, value, h.facts.deployedDigests()) {
				content = specfile.WithValue(content, path, value)
			}
		}
	}
	return content
}

// notePulled writes pulledFile, so that the operator can change a pulled value before the next deployment.
func (p *puller) notePulled() error {
	pulled := map[string]specfile.Settings{}
	for _, h := range p.all {
		wanted, actual := p.trackedSettings(p.hosts.Hosts[p.indexOf(h)], h.facts)
		deployed, edits := h.facts.deployedDigests(), specfile.Settings{}
		for _, key := range keysOf(actual, deployed) {
			if wanted[key] == actual[key] && isEdited(key, actual[key], deployed) {
				edits[key], pulled[h.Name] = digest(actual[key]), edits
			}
		}
	}
	if len(pulled) == 0 {
		return nil
	}
	content, _ := json.Marshal(pulled) // cannot fail
	return writePrivate(p.secretPath(pulledFile), content)
}

// indexOf returns the position of a host in hosts.toml.
func (p *puller) indexOf(h *host) int {
	return slices.IndexFunc(p.hosts.Hosts, func(listed specfile.Host) bool { return listed.Name == h.Name })
}

func keysOf(a, b specfile.Settings) []string {
	return slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
}

package deploy

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	// digestFile holds the digest of each setting that deploy has given a host. A setting with another digest was edited.
	digestFile = join.Etc + "/deploy.settings"
	// pulledFile holds the digests of the edits that this copy of the directory has pulled and not deployed yet, by host.
	pulledFile = setup.SecretsDir + "/.pulled"
	// The keys of hosts.toml that other steps apply, and whose manual edits are found in the same way.
	clientCertsKey, zoneKey, labelsKey = "optional_client_certs", "zone", "labels"
)

// digest returns "" for a value that is not set.
func digest(value string) string {
	if value == "" {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(value)))
}

func (f facts) deployedDigests() specfile.Settings {
	digests := specfile.Settings{}
	_ = json.Unmarshal(f.files[digestFile], &digests) // deploy may not have set anything yet
	return digests
}

// trackedSettings returns the settings that are checked for manual edits, as hosts.toml and as the host has them.
func (d *directory) trackedSettings(h specfile.Host, f facts) (wanted, actual specfile.Settings) {
	wanted, actual = d.wantedSettings(h, f), f.settings()
	if optional := d.hosts.OptionalClientCerts; optional != nil && h.Has(specfile.RoleProxy) {
		wanted[clientCertsKey], actual[clientCertsKey] = specfile.Literal(*optional), specfile.Literal(f.proxy.OptionalClientCerts)
	}
	if h.Zone != "" && h.Has(specfile.RoleNode) {
		wanted[zoneKey], actual[zoneKey] = specfile.Literal(h.Zone), specfile.Literal(f.agent.Zone)
	}
	if h.Labels != nil {
		wanted[labelsKey], actual[labelsKey] = specfile.Literal(h.Labels), specfile.Literal(f.agent.Labels)
	}
	return wanted, actual
}

// isEdited reports whether somebody other than deploy and join has given a key its actual value.
func isEdited(key, actual string, deployed specfile.Settings) bool {
	last, known := deployed[key]
	switch {
	case actual == missingFile: // uninstall deletes the secrets
		return false
	case known:
		return digest(actual) != last
	}
	return roleOf(key) != "" && actual != "" && !isFromJoin(key, actual)
}

// isFromJoin reports whether join writes this value for a new proxy.
func isFromJoin(key, value string) bool {
	return specfile.SettingsOf(specfile.CoordinatorConfig{}, join.ProxyBase(specfile.ProxyConfig{}, false))[key] == value
}

// overwrittenEdits describes the manual edits on a host that hosts.toml contradicts, except those that were pulled.
func (d *directory) overwrittenEdits(h *host, pulled specfile.Settings) (lines []string) {
	wanted, actual := d.trackedSettings(h.Host, h.facts)
	deployed := h.facts.deployedDigests()
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		seen, wasPulled := pulled[key]
		if wanted[key] == actual[key] || !isEdited(key, actual[key], deployed) || wasPulled && seen == digest(actual[key]) {
			continue
		}
		if isHidden(key) {
			lines = append(lines, fmt.Sprintf("%s: %s differs from what %s has", h.Name, key, setup.HostsFile))
		} else {
			lines = append(lines, fmt.Sprintf("%s: %s is %s, and would be %s", h.Name, key,
				cmp.Or(actual[key], "not set"), cmp.Or(wanted[key], "not set")))
		}
	}
	return lines
}

// checkManualEdits refuses to overwrite what an operator has edited on a host.
func (r *run) checkManualEdits() error {
	var pulled map[string]specfile.Settings
	content, _ := secret.ReadPrivate(r.secretPath(pulledFile)) // it exists only after a pull
	_ = json.Unmarshal(content, &pulled)
	var lines []string
	for _, h := range r.where(func(h *host) bool { return !h.plan.manual }) {
		lines = append(lines, r.overwrittenEdits(h, pulled[h.Name])...)
	}
	if len(lines) == 0 || r.request.Revert {
		return nil
	}
	return &admin.Error{Code: admin.ExitFailed,
		Err:  fmt.Errorf("deploy would overwrite settings that were edited on the hosts:\n  %s", strings.Join(lines, "\n  ")),
		Next: "copy them into the directory with redfleet pull " + escape.Shell(r.Dir) + ", or overwrite them with --revert-changes"}
}

// digestsAfter returns the host's digestFile once it follows hosts.toml, or nil if that is unchanged. It forgets the
// settings that neither hosts.toml nor the host has any longer.
func (d *directory) digestsAfter(h *host) files {
	digests := h.facts.deployedDigests()
	wanted, actual := d.trackedSettings(h.Host, h.facts)
	maps.Copy(actual, wanted)
	for key, value := range wanted {
		digests[key] = digest(value)
	}
	maps.DeleteFunc(digests, func(key, _ string) bool {
		_, listed := d.settings[key]
		return !listed && actual[key] == ""
	})
	if maps.Equal(digests, h.facts.deployedDigests()) {
		return nil
	}
	content, _ := json.Marshal(digests) // cannot fail
	return files{digestFile: {content: content}}
}

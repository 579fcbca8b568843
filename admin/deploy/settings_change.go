package deploy

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// reportTimeout is how long a daemon may take to report its version after an upgrade.
const reportTimeout = 15 * time.Second

// settingsChange makes the coordinator and the proxy of a host follow hosts.toml.
type settingsChange struct {
	// values holds the settings that change.
	values specfile.Settings
	files  files
	// obsolete lists the files to delete, and directories those that the coordinator must be allowed to write to.
	obsolete, directories []string
	// actions lists commands of systemctl, as COMMAND:UNIT.
	actions []string
	// losses describes what the change takes out of service.
	losses []string
}

func (c settingsChange) any() bool { return len(c.actions) > 0 }

// String names the settings, and not their values.
func (c settingsChange) String() string {
	var names []string
	for key := range c.values {
		names = append(names, specfile.UnitOf(key))
	}
	var steps []string
	if len(names) > 0 {
		steps = append(steps, "set "+text.List(slices.Compact(slices.Sorted(slices.Values(names)))))
	}
	if len(c.directories) > 0 {
		steps = append(steps, "let the coordinator write to "+text.List(c.directories))
	}
	for _, action := range c.actions {
		steps = append(steps, strings.TrimSuffix(strings.Replace(action, ":redfleet-", " the ", 1), ".service"))
	}
	return strings.Join(steps, ", ")
}

// planSettings returns the change that a host needs, or why its daemons would reject the result.
func (d *directory) planSettings(h specfile.Host, f facts) (c settingsChange, _ error) {
	c = settingsChange{values: d.wantedSettings(h, f), files: files{}, directories: d.closedDirectories(h, f)}
	actual := f.settings()
	maps.DeleteFunc(c.values, func(key, value string) bool { return value == actual[key] })
	edits, changes := maps.Clone(c.values), map[string]bool{}
	proxyAction := "reload:"
	for key, value := range c.values {
		changes[roleOf(key)] = true
		if specfile.NamesFile(key) && value != "" {
			edits.SetPath(key, join.Etc+"/"+fileName(key))
			c.files[edits.Path(key)] = file{[]byte(value), isPublic(key)}
			if roleOf(key) == specfile.RoleProxy && !isPublic(key) { // systemd passes secrets only at a start
				proxyAction = "restart:"
			}
		}
	}
	coordinator, proxy := f.coordinator, f.proxy
	if err := edits.Apply(&coordinator, &proxy); err != nil && len(edits) > 0 {
		return c, fmt.Errorf("%s does not fit %w", setup.HostsFile, err)
	}
	c.noteRemovals(f, coordinator, proxy)
	if changes[specfile.RoleCoordinator] {
		c.files[coordinatorFile] = file{[]byte(specfile.CommentedCoordinator(coordinator)), true}
	}
	if changes[specfile.RoleCoordinator] || len(c.directories) > 0 {
		c.actions = append(c.actions, "restart:"+join.CoordinatorUnit)
	}
	if changes[specfile.RoleProxy] {
		c.files[proxyFile] = file{[]byte(specfile.CommentedProxy(proxy)), true}
		c.actions = append(c.actions, proxyAction+join.ProxyUnit)
	}
	return c, nil
}

// noteRemovals adds the files, receivers and virtual address that a host has, and that its new settings lack.
func (c *settingsChange) noteRemovals(f facts, coordinator specfile.CoordinatorConfig, proxy specfile.ProxyConfig) {
	needed := slices.Collect(maps.Values(fileSettings(specfile.SettingsOf(coordinator, proxy))))
	for key, old := range fileSettings(specfile.SettingsOf(f.coordinator, f.proxy)) {
		if old == join.Etc+"/"+fileName(key) && !slices.Contains(needed, old) {
			c.obsolete = append(c.obsolete, old)
		}
	}
	for _, old := range f.coordinator.Notify {
		if !slices.ContainsFunc(coordinator.Notify, func(r specfile.Receiver) bool { return r.Name == old.Name }) {
			c.losses = append(c.losses, "no longer notify the receiver "+old.Name)
		}
	}
	if old := f.proxy.VirtualAddress; old != "" && old != proxy.VirtualAddress {
		c.losses = append(c.losses, "no longer serve clients at "+old)
		if proxy.VirtualAddress == "" && f.files[keepalivedFile] != nil {
			c.actions, c.obsolete = append(c.actions, "disable:"+join.AddressUnit), append(c.obsolete, keepalivedFile)
		}
	}
}

// closedDirectories returns the backup stores and the spool that the sandbox of a host's coordinator does not admit yet.
func (d *directory) closedDirectories(h specfile.Host, f facts) (closed []string) {
	if !h.Has(specfile.RoleCoordinator) {
		return nil
	}
	places := []string{d.hosts.Backup.SpoolDir}
	for _, g := range d.spec.Groups {
		places = append(places, g.Backup.To)
	}
	writable := " /var/cache/redfleet-coordinator " + strings.ReplaceAll(f.writable, `"`, "") + " "
	writable = strings.ReplaceAll(writable, " -/", " /")
	for _, place := range places {
		store, _ := fleet.ParseStore(place) // both files have been validated
		if store.Kind != fleet.StoreDirectory || slices.Contains(closed, store.Path) {
			continue
		}
		dir := store.Path
		for dir != "/" && !strings.Contains(writable, " "+dir+" ") && !strings.Contains(writable, " "+dir+"/ ") {
			dir = path.Dir(dir)
		}
		if dir == "/" {
			closed = append(closed, store.Path)
		}
	}
	return closed
}

// checkVersion refuses the settings that would keep a daemon of 0.6.0 from starting.
func checkVersion(h *host, c settingsChange, state fleet.State) error {
	agent, hasAgent := state.Reports[h.Name]
	proxy, hasProxy := state.Proxies[h.Name]
	if !hasAgent && !hasProxy || max(agent.Report.Protocol, proxy.Report.Protocol) > 0 {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(c.values)) {
		if isNewerThan060(key, c.values[key]) {
			return fmt.Errorf("redfleet 0.6.0 does not know %s = %s; name a newer package in %s, or remove that line",
				key, c.values[key], setup.HostsFile)
		}
	}
	return nil
}

func isNewerThan060(key, value string) bool {
	switch path.Ext(key) {
	case ".min_severity", ".serve_stale_reads":
		return value != ""
	case ".kinds", ".except_kinds":
		return strings.Contains(value, string(fleet.EventAlert)) || strings.Contains(value, string(fleet.EventSummary))
	}
	return false
}

// applySettings changes the daemons' settings, one host at a time, and then records them on the hosts.
func (r *run) applySettings(ctx context.Context) error {
	managed := r.where(func(h *host) bool { return !h.plan.manual })
	if err := inTurn(managed, func(h *host) error { return r.changeSettings(ctx, h) }); err != nil {
		return err
	}
	err := each(managed, func(h *host) error {
		record := r.digestsAfter(h)
		if record == nil {
			return nil
		}
		_, err := h.run(ctx, record.archive(), "refresh")
		return err
	})
	if err != nil || !exists(r.secretPath(pulledFile)) {
		return err
	}
	return os.Remove(r.secretPath(pulledFile))
}

// changeSettings plans again, because the earlier steps may have written the daemons' files.
func (r *run) changeSettings(ctx context.Context, h *host) error {
	if !h.plan.settings.any() {
		return nil
	}
	now := host{ssh: h.ssh, sudo: h.sudo, sudoInput: h.sudoInput}
	if err := r.readFacts(ctx, &now); err != nil {
		return err
	}
	c, err := r.planSettings(h.Host, now.facts)
	if err != nil || !c.any() {
		return err
	}
	err = poll(ctx, reportTimeout, func() error {
		state, err := r.load(ctx)
		if err != nil {
			return err
		}
		return checkVersion(h, c, state)
	})
	if err != nil {
		return err
	}
	maps.Copy(c.files, r.digestsAfter(h))
	args := append([]string{strings.Join(c.actions, " "), strings.Join(c.obsolete, " ")}, c.directories...)
	return r.runStep(ctx, h, c.String(), c.files, "settings", args...)
}

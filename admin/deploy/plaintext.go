package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	proxyFile = join.Etc + "/proxy.toml"
	// exemptFile lists the groups whose tls in proxyFile was set by deploy, and not by the operator. It is written
	// after proxyFile, so that the next run repeats an interrupted change.
	exemptFile = proxyFile + ".plaintext"
)

// lacksTLS reports whether secure = true would lock out a group's proxy clients.
func (d *directory) lacksTLS(g fleet.GroupSpec) bool {
	return d.hosts.Secure && g.TLS != fleet.TLSOn && !slices.Contains(d.hosts.PlaintextGroups, g.Name)
}

func (d *directory) exemptAdvice(groups ...string) string {
	return fmt.Sprintf(`to allow plaintext, put plaintext_groups = ["%s"] at the top of %s`,
		strings.Join(slices.Concat(d.hosts.PlaintextGroups, groups), `", "`), d.path(setup.HostsFile))
}

// checkSecure keeps the proxies from requiring TLS for a group that cannot offer it yet.
func (r *run) checkSecure() error {
	var names []string
	for _, g := range specOf(r.state).Groups {
		if r.lacksTLS(g) {
			names = append(names, g.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("secure = true needs TLS, which these groups do not use yet: %s; %s, "+
		`and keep it until they have tls = "on"`, strings.Join(names, ", "), r.exemptAdvice(names...))
}

// plaintextNotes names the groups whose clients need no TLS.
func (r *run) plaintextNotes() (notes []string) {
	for _, g := range slices.Concat(r.spec.Groups, r.unlistedGroups()) {
		if g.TLS != fleet.TLSOn {
			notes = append(notes, fmt.Sprintf(`group %s sends its password and data in plaintext; set tls = "on" in the `+
				"spec to prevent that", g.Name))
		} else if slices.Contains(r.hosts.PlaintextGroups, g.Name) {
			notes = append(notes, fmt.Sprintf("the proxies accept plaintext for group %s; once its clients use TLS, remove "+
				"it from plaintext_groups", g.Name))
		}
	}
	return notes
}

// endedExemptions returns the groups that deploy has exempted on a host's proxy, and that hosts.toml no longer lists.
func (d *directory) endedExemptions(h specfile.Host, f facts) []string {
	return slices.DeleteFunc(strings.Fields(f.text(exemptFile)), func(group string) bool {
		return !h.Has(specfile.RoleProxy) || slices.Contains(d.hosts.PlaintextGroups, group)
	})
}

// exemptionFiles returns the files that must change for a host's proxy to follow plaintext_groups and
// optional_client_certs.
func (d *directory) exemptionFiles(h specfile.Host, f facts) files {
	if !h.Has(specfile.RoleProxy) {
		return nil
	}
	c := join.ProxyBase(f.proxy, !reflect.ValueOf(f.proxy).IsZero())
	c.Group = map[string]specfile.ProxyGroupConfig{}
	maps.Copy(c.Group, f.proxy.Group)
	c.OptionalClientCerts = *cmp.Or(d.hosts.OptionalClientCerts, &c.OptionalClientCerts)
	changed, differs := files{}, c.OptionalClientCerts != f.proxy.OptionalClientCerts
	set := func(groups []string, to fleet.TLSStage) {
		for _, name := range groups {
			g := c.Group[name]
			differs, g.TLS = differs || g.TLS != to, to
			if c.Group[name] = g; reflect.ValueOf(g).IsZero() {
				delete(c.Group, name)
			}
		}
	}
	set(d.endedExemptions(h, f), "")
	set(d.hosts.PlaintextGroups, fleet.TLSBoth)
	if differs {
		changed[proxyFile] = file{[]byte(specfile.CommentedProxy(c)), true}
	}
	if list := strings.Join(slices.Sorted(slices.Values(d.hosts.PlaintextGroups)), "\n"); list != f.text(exemptFile) {
		changed[exemptFile] = file{[]byte(list + "\n"), true}
	}
	return changed
}

// reloadExemptions updates the proxy of a host that needs no join. A reload keeps plaintext connections.
func (r *run) reloadExemptions(ctx context.Context, h *host) error {
	if !h.plan.exemptions {
		return nil
	}
	settings, list := r.exemptionFiles(h.Host, h.facts), files{}
	if content, changes := settings[exemptFile]; changes {
		list[exemptFile] = content
		delete(settings, exemptFile)
	}
	if err := r.runStep(ctx, h, changeExemptions, settings, "reload_proxy"); err != nil {
		return err
	}
	_, err := h.run(ctx, list.archive(), "refresh")
	return err
}

// exemptionsAfter returns exemptionFiles for a host that also gets the inherited files.
func (d *directory) exemptionsAfter(h *host, inherited files) (files, error) {
	f := h.facts
	if settings, inherits := inherited[proxyFile]; inherits {
		f = facts{files: map[string][]byte{exemptFile: inherited[exemptFile].content}}
		if err := specfile.ParseSettings(proxyFile, settings.content, &f.proxy); err != nil {
			return nil, err
		}
	}
	return d.exemptionFiles(h.Host, f), nil
}

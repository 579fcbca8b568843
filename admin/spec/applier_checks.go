package spec

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/config/ports"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// lacksProxy returns why a synchronous group would have no proxy, or "". A group admin cannot see the proxies, so the
// coordinator checks them.
func (a *applier) lacksProxy(now fleet.State, g fleet.GroupSpec) string {
	if a.s.StartsProxies || a.s.IsGroupScoped() {
		return ""
	}
	return specdiff.LacksProxy(now, g)
}

// checkAgentVersions refuses to create or reshape a group with a setting that one of its agents is too old for.
func checkAgentVersions(p specdiff.Plan, now fleet.State) error {
	groups := slices.Concat(p.Make, p.Remake)
	for _, r := range p.Reshape {
		groups = append(groups, r.Group)
	}
	for _, g := range groups {
		for _, node := range g.Nodes {
			if r, reports := now.Reports[node]; reports && r.Problem == "" {
				if why := g.WhyTooOld(r.Report); why != "" {
					return fmt.Errorf("group %q: %s", g.Name, why)
				}
			}
		}
	}
	return nil
}

// passwordsInUse adds generated or rotated passwords, encrypted, to now.Spec for the groups that
// name a password file in next. The file must hold the same password.
func (a *applier) passwordsInUse(ctx context.Context, next fleet.Spec, now fleet.State) error {
	for _, g := range next.Groups {
		if g.Password.File == "" || now.Spec == nil || now.Groups[g.Name].Phase != fleet.PhaseServing {
			continue
		}
		if neverRotated := now.Groups[g.Name].CredentialsVersion < 2; neverRotated && now.Spec.Passwords[g.Name] != "" {
			continue
		}
		at := fleet.KeysOf(next.Fleet.Name).Secret(g.Name)
		entry, found, err := a.s.Consul.Get(ctx, at)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		rec, err := records.Decode[fleet.Secret](at, entry.Value)
		if err != nil {
			return err
		}
		if now.Spec.Passwords == nil {
			now.Spec.Passwords = map[string]string{}
		}
		now.Spec.Passwords[g.Name] = rec.Sealed
	}
	return nil
}

// checkNames rejects flags that name an unknown group or node, which would otherwise be ignored
// silently.
func (a *applier) checkNames(next fleet.Spec, now fleet.State) error {
	var names []string
	for _, g := range next.Groups {
		names = append(names, g.Name)
	}
	for _, name := range a.asked.Settings {
		if !slices.Contains(names, name) {
			return admin.Usagef("--settings %s: the spec has no group %q%s", name, name, admin.DidYouMean(name, names))
		}
		if rec, recorded := now.Groups[name]; recorded && rec.Phase != fleet.PhaseServing {
			return fmt.Errorf("--settings %s: the group is not serving yet, and its servers will get their settings from the spec; nothing was changed", name)
		}
	}
	for _, node := range a.asked.Without {
		if !slices.Contains(now.KnownNodes(), node) {
			return admin.Usagef("--without: the fleet has no node %q%s", node, admin.DidYouMean(node, now.KnownNodes()))
		}
	}
	if now.Spec != nil {
		for _, g := range now.Spec.Spec.Groups {
			names = append(names, g.Name)
		}
	}
	for _, name := range a.options.Remake {
		if !slices.Contains(names, name) {
			return admin.Usagef("--remake %s: there is no group %q%s", name, name, admin.DidYouMean(name, names))
		}
	}
	return nil
}

// checkGroupAdminChange rejects changes that the coordinator would deny a group admin.
func checkGroupAdminChange(next fleet.GroupSpec, now fleet.State) error {
	if now.Spec == nil || len(now.Spec.Spec.Groups) == 0 || now.Groups[next.Name].Phase != fleet.PhaseServing {
		return fmt.Errorf("nothing was changed: group %s is not serving yet, so changing its spec needs the role admin in the whole fleet", next.Name)
	}
	if why := specdiff.BeyondGroup(now.Spec.Spec.Groups[0], next); len(why) > 0 {
		return fmt.Errorf("nothing was changed: %s; create such a token with: %s", strings.Join(why, "; "),
			admin.TokenCommand(rbac.Admin, ""))
	}
	return nil
}

// checkGroupAdminFirst checks a group admin's API call first, so that directives outside that role never
// reach the coordinator's engine for validation.
func (a *applier) checkGroupAdminFirst(ctx context.Context, source string, text []byte) error {
	remote := a.s.Caller.Remote
	if remote == nil || remote.Holder.Fleet == rbac.Admin {
		return nil
	}
	spec, _, err := specfile.ParseSpec(source, text)
	if err != nil {
		return nil //nolint:nilerr // the spec check reports it without running an engine
	}
	if len(spec.Groups) != 1 || remote.Holder.In(spec.Groups[0].Name) != rbac.Admin {
		return cmp.Or(a.s.Connect(), a.s.NeedsFleetRole(remote.Holder))
	}
	a.s.Group = spec.Groups[0].Name
	if err := a.open(ctx, spec.Fleet.Name); err != nil {
		return err
	}
	if a.Records.Spec != nil {
		spec = spec.WithKeptLevels(a.Records.Spec.Spec, specfile.OmittingDurability(text))
	}
	spec, _ = ports.Fill(spec, specfile.OmittedPorts(text), PortsOf(a.Records, nil, false))
	return checkGroupAdminChange(specdiff.InUse(spec, a.Records, specfile.NamingSentinels(text)).Groups[0], a.Records)
}

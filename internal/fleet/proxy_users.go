package fleet

import (
	"fmt"
	"maps"
	"slices"
)

// A proxy has to log in to find the master, and a named user's login may not have the permissions for that.
// These are the two reasons why it may have no other login.
const (
	ProxyNeedsKey = "the proxy has no valid key for this group. Create one with `redfleet key proxy FILE`, " +
		"install it as /etc/redfleet/proxy.key and restart the proxy"
	ProxyNeedsPassword = "the group has no user redfleet-proxy, so the proxy needs the current group password. " +
		"Set password_file in proxy.toml, or set own_users = true and install a key from `redfleet key proxy`"
)

// hasPasswordUsers reports whether any of the users can log in through a proxy, which a certificate cannot.
func hasPasswordUsers(users []UserSpec) bool {
	return slices.ContainsFunc(users, func(u UserSpec) bool { return !u.Certificate })
}

// missingLogin returns why a proxy depends on a client for the group password, or "" if it has a login of its own.
func (st State) missingLogin(p ProxyGroup, own OwnUsers) string {
	switch {
	case p.PasswordFile:
		return ""
	case own == NoOwnUsers:
		return ProxyNeedsPassword
	case len(p.Keys) == 0 || st.Control != nil && !slices.Contains(p.Keys, st.Control.Recipient):
		return ProxyNeedsKey
	}
	return ""
}

// ProxyLockout returns why a proxy cannot serve the named users of a group now, or "" if it can or there are none.
func (st State) ProxyLockout(p ProxyGroup) string {
	switch users := st.Groups[p.Group].UserList; {
	case !hasPasswordUsers(users.Users):
		return ""
	case p.LockedOut:
		return p.Why
	case p.State == RouteIdle: // it has not tried to log in yet
		return st.missingLogin(p, users.Own)
	}
	return ""
}

// ProxyWarnings names each running proxy that would have no login of its own for a group with named users.
func (st State) ProxyWarnings(spec Spec) (warnings []string) {
	for _, g := range spec.Groups {
		for _, name := range slices.Sorted(maps.Keys(st.Proxies)) {
			rec, p := st.Proxies[name], ProxyGroup{}
			at := slices.IndexFunc(rec.Report.Groups, func(p ProxyGroup) bool { return p.Group == g.Name })
			if at >= 0 {
				p = rec.Report.Groups[at]
			}
			why := st.missingLogin(p, g.WantsOwnUsers())
			serves := at >= 0 || rec.Report.Keyless
			if why != "" && rec.Alive && serves && hasPasswordUsers(g.Users) {
				warnings = append(warnings, fmt.Sprintf("proxy %s cannot serve the named users of group %s "+
					"unless another client has logged in with the group password: %s", name, g.Name, why))
			}
		}
	}
	return warnings
}

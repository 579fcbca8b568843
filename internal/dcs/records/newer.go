package records

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// neededFormat names a setting in rec that older versions would drop, and the format that they reject. setting is "" if
// there is none.
func neededFormat(rec fleet.SpecRecord) (format int, setting string) {
	for _, g := range rec.Spec.Groups {
		if key := g.NewerKey(fleet.OldestProtocol); key != "" {
			return safeguardFormat, "group " + g.Name + " has " + key
		}
	}
	for _, g := range rec.Spec.Groups {
		if key := responseSetting(g); key != "" {
			return responseFormat, "group " + g.Name + " has " + key
		}
		if rec.Adopt[g.Name].KeepsAddresses() {
			return responseFormat, "group " + g.Name + " keeps the addresses that it was adopted with"
		}
	}
	if setting := accessSetting(rec); setting != "" {
		return accessFormat, setting
	}
	for _, g := range rec.Spec.Groups {
		if g.IsSynchronous() {
			return synchronousFormat, "group " + g.Name + " has synchronous durability"
		}
	}
	return extendedFormat, newerSetting(rec)
}

// responseSetting returns the first key of g that version 0.5.0 does not support, or "".
func responseSetting(g fleet.GroupSpec) string {
	switch {
	case g.ReplaceOntoSurvivors:
		return "replace_onto_survivors"
	case g.PromoteAfter != 0:
		return "promote_after"
	case g.PreferredMaster.IsSet():
		return "preferred_master"
	case g.AnnounceZone:
		return "announce_zone"
	}
	return g.FaultResponse()
}

// accessSetting names the first setting in rec that version 0.4.0 does not support, or returns "".
func accessSetting(rec fleet.SpecRecord) string {
	for _, g := range rec.Spec.Groups {
		if g.DefaultUser != nil {
			return "group " + g.Name + " has default_user"
		}
		if rec.Adopt[g.Name].SentinelPassword {
			return "group " + g.Name + " has a separate sentinel password"
		}
	}
	return ""
}

// closedGroup returns a group whose sentinels or servers are open in old but not in next, or "". Version 0.4.0 would leave them
// open and report success.
func closedGroup(old, next fleet.Spec) string {
	for _, was := range old.Groups {
		if !was.Sentinel.Open && !was.OpensDefault() {
			continue
		}
		if g, kept := next.Group(was.Name); kept && (was.Sentinel.Open && !g.Sentinel.Open || was.OpensDefault() && !g.OpensDefault()) {
			return g.Name
		}
	}
	return ""
}

// newerSetting names the first setting in rec that version 0.2.0 does not support, or returns "".
func newerSetting(rec fleet.SpecRecord) string {
	for _, g := range rec.Spec.Groups {
		var setting string
		switch {
		case len(g.Modules) > 0:
			setting = "modules"
		case g.Config.Value(fleet.SocketDirective) != "":
			setting = fleet.SocketDirective
		case g.ReplaceAfter != 0:
			setting = "replace_after"
		case g.Sentinel.LostAfter != 0:
			setting = "lost_after"
		case g.SecuresSite():
			setting = "a second site together with TLS, own_users or a cluster"
		case rec.Adopt[g.Name].Secured:
			setting = "adopted ACL users or TLS settings"
		default:
			continue
		}
		return "group " + g.Name + " has " + setting
	}
	return ""
}

// isOlderLeader reports whether the lease is held by a coordinator that cannot read a format.
func isOlderLeader(lease consul.Entry, format int) bool {
	return lease.Session != "" && lease.Flags < uint64(format)
}

// noteOlderLeader reports a leader that has halted because it cannot read the spec. This happens when a coordinator
// that was not upgraded takes over.
func noteOlderLeader(state *fleet.State, keys fleet.Keys, entries []consul.Entry, format int) {
	for _, e := range entries {
		if e.Key == keys.Lease() && isOlderLeader(e, format) {
			state.Problems[e.Key] = fmt.Sprintf("the leader, coordinator %s, is too old to read the spec and makes no changes; "+
				"upgrade or stop it", e.Value)
		}
	}
}

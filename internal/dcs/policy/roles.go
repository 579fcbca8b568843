package policy

import (
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
)

// OfFleet returns the policy for a fleet-wide role. An admin can run drills from nodes.
func OfFleet(name string, r rbac.Role, nodes ...Node) Policy {
	k, p := fleet.KeysOf(name), Viewer(name)
	switch r {
	case rbac.Admin:
		p = Operator(name, nodes...)
	case rbac.Operator:
		for i, rule := range p.Rules {
			if rule.Name == k.Events() {
				p.Rules[i] = keys(k.Events(), write, "events")
			}
		}
		p.Rules = append(p.Rules, keys(k.Inbox(fleet.Inbox{}), write, "submitting a failover, restart, drain or pause"))
	}
	p.Role, p.Person = string(r), true
	return p
}

// OfGroup returns the policy for a role in one group.
func OfGroup(name, group, service string, r rbac.Role) Policy {
	k, p := fleet.KeysOf(name), GroupViewer(name, group, service)
	if r.Covers(rbac.Operator) {
		p.Rules[0] = keys(k.GroupPrefix(group), write, "reading the group's records, and submitting a failover, restart or pause")
	}
	if r == rbac.Admin {
		p.Rules = append(p.Rules,
			keys(k.Inbox(fleet.Inbox{Group: group, Admin: true}), write, "submitting a settings change or password rotation"),
			key(k.Secret(group), read, "redfleet credentials: the group's encrypted password"))
	}
	p.Role, p.Person = string(r), true
	return p
}

package policy

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/role"
)

// OfFleet returns the policy for a fleet-wide role. An admin can run drills from nodes.
func OfFleet(name string, r role.Role, nodes ...Node) Policy {
	k, p := fleet.KeysOf(name), Viewer(name)
	switch r {
	case role.Admin:
		p = Operator(name, nodes...)
	case role.Operator:
		for i, rule := range p.Rules {
			if rule.Name == k.Events() {
				p.Rules[i] = keys(k.Events(), write, "events")
			}
		}
		p.Rules = append(p.Rules, keys(k.Desk(fleet.Desk{}), write, "submitting a failover, restart, drain or pause"))
	}
	p.Role, p.Person = string(r), true
	return p
}

// OfGroup returns the policy for a role in one group.
func OfGroup(name, group, service string, r role.Role) Policy {
	k, p := fleet.KeysOf(name), GroupViewer(name, group, service)
	if r.Covers(role.Operator) {
		p.Rules[0] = keys(k.Folder(group), write, "reading the group's records, and submitting a failover, restart or pause")
	}
	if r == role.Admin {
		p.Rules = append(p.Rules,
			keys(k.Desk(fleet.Desk{Group: group, Admin: true}), write, "submitting a settings change or password rotation"),
			key(k.Secret(group), read, "redfleet credentials: the group's encrypted password"))
	}
	p.Role, p.Person = string(r), true
	return p
}

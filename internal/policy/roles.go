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
				p.Rules[i] = keys(k.Events(), write, "the fleet's history")
			}
		}
		p.Rules = append(p.Rules, keys(k.Desk(fleet.Desk{}), write, "to ask the coordinator for a failover, a restart, a drain or a pause"))
	}
	p.Role, p.Person = string(r), true
	return p
}

// OfGroup returns the policy for a role in one group.
func OfGroup(name, group, service string, r role.Role) Policy {
	k, p := fleet.KeysOf(name), GroupViewer(name, group, service)
	if r.Covers(role.Operator) {
		p.Rules[0] = keys(k.Folder(group), write, "the group's folder: to look, and to ask for a failover, a restart or a pause")
	}
	if r == role.Admin {
		p.Rules = append(p.Rules,
			keys(k.Desk(fleet.Desk{Group: group, Admin: true}), write, "to ask the coordinator for other settings, or another password"),
			key(k.Secret(group), read, "redfleet credentials: its password, sealed with the fleet's key"))
	}
	p.Role, p.Person = string(r), true
	return p
}

package rbac

import "github.com/redfleet/redfleet/internal/fleet"

// Command is a fleet command in the CLI and API.
type Command struct {
	// Name is as it is typed after `redfleet`.
	Name string
	// Needs is the minimum role. If OfGroup is set, having it in the named group is enough.
	Needs   Role
	OfGroup bool
	// Reads marks a read-only command.
	Reads bool
}

// Commands returns the commands that a coordinator offers. The others need the local host or the fleet
// key.
func Commands() []Command {
	return []Command{
		{Name: "status", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "verify", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "alerts", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "events", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "replay", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "top", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "nodes", Needs: Viewer, Reads: true},
		{Name: "operations", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "audit", Needs: Viewer, Reads: true},
		{Name: "spec show", Needs: Viewer, OfGroup: true, Reads: true},
		{Name: "spec history", Needs: Viewer, Reads: true},
		{Name: "spec diff", Needs: Viewer, Reads: true},
		{Name: "url", Needs: Viewer, OfGroup: true, Reads: true},

		{Name: "failover", Needs: Operator, OfGroup: true},
		{Name: "restart", Needs: Operator, OfGroup: true},
		{Name: "drain", Needs: Operator},
		{Name: "undrain", Needs: Operator},
		{Name: "operations pause", Needs: Operator, OfGroup: true},
		{Name: "operations resume", Needs: Operator, OfGroup: true},
		{Name: "operations abort", Needs: Operator, OfGroup: true}, // anything but a restart needs a fleet admin

		{Name: "slowlog", Needs: Admin, OfGroup: true, Reads: true},
		{Name: "clients", Needs: Admin, OfGroup: true, Reads: true},
		{Name: "compare", Needs: Admin, OfGroup: true},
		{Name: "plan", Needs: Admin, OfGroup: true, Reads: true},
		{Name: "apply", Needs: Admin, OfGroup: true},
		{Name: "spec revert", Needs: Admin},
		{Name: "node remove", Needs: Admin},
		{Name: "group reopen", Needs: Admin},
		{Name: "group remove", Needs: Admin},
		{Name: "group purge", Needs: Admin},
		{Name: "cluster scale", Needs: Admin},
		{Name: "cluster rebalance", Needs: Admin},
		{Name: "cluster move", Needs: Admin},
		{Name: "cluster remove", Needs: Admin},
		{Name: "cluster repair", Needs: Admin},
		{Name: "credentials rotate", Needs: Admin, OfGroup: true},
		{Name: "credentials finish", Needs: Admin, OfGroup: true},
		{Name: "credentials revert", Needs: Admin, OfGroup: true},
		{Name: "key rotate", Needs: Admin},
		{Name: "adopt", Needs: Admin},
		{Name: "fleet migrate", Needs: Admin},
		{Name: "proxy forget", Needs: Admin},
	}
}

// May reports whether h may run v on groups, or on the whole fleet if none are given.
func (h Holder) May(v Command, groups ...string) bool {
	if h.Fleet.Covers(v.Needs) {
		return true
	}
	for _, group := range groups {
		if !v.OfGroup || !h.In(group).Covers(v.Needs) {
			return false
		}
	}
	return len(groups) > 0
}

// Named looks up a command.
func Named(name string) (Command, bool) {
	for _, v := range Commands() {
		if v.Name == name {
			return v, true
		}
	}
	return Command{}, false
}

// Desk returns where a holder other than a fleet admin submits a permitted command for group.
func (h Holder) Desk(v Command, group string) fleet.Inbox {
	if h.Fleet.Covers(v.Needs) {
		return fleet.Inbox{}
	}
	return fleet.Inbox{Group: group, Admin: v.Needs == Admin}
}

// Commands returns the commands that h may run on groups, or on the whole fleet if none are given.
func (h Holder) Commands(groups ...string) []string {
	names := []string{}
	for _, v := range Commands() {
		if h.May(v, groups...) {
			names = append(names, v.Name)
		}
	}
	return names
}

package fleet

import "strings"

// Keys names the records of one fleet in Consul. Each has one writer; the table
// is in docs/internals/architecture.md.
type Keys struct{ prefix string }

// KeysOf returns the keys of a fleet, under redfleet/<fleet>/.
func KeysOf(fleet string) Keys { return Keys{prefix: "redfleet/" + fleet + "/"} }

// Prefix returns the prefix of all records, with a trailing slash.
func (k Keys) Prefix() string { return k.prefix }

// Spec returns the key of the operator's spec, or of its index if it is stored per group. It is
// also a prefix of the parts' keys.
func (k Keys) Spec() string { return k.prefix + "spec" }

// SpecPart returns the key of one group's part of the spec; name is "<group>/<revision>".
func (k Keys) SpecPart(name string) string { return k.prefix + "spec/" + name }

// Locations returns the key of the Locations, written by the Kubernetes operator. It begins with Spec, so whatever
// reads or watches the spec covers it.
func (k Keys) Locations() string { return k.Spec() + ".locations" }

// Alerts returns the key of the AlertRecord, written by the leader. It begins with Spec, because the tokens of every
// release let coordinators write that prefix and viewers read it.
func (k Keys) Alerts() string { return k.Spec() + ".alerts" }

// Control returns the control record's key, written by the leader and watched by all agents.
func (k Keys) Control() string { return k.prefix + "control" }

// Lease returns the key of the leadership lock.
func (k Keys) Lease() string { return k.prefix + "lease" }

// Group returns a group record's key, written by the leader.
func (k Keys) Group(name string) string { return k.prefix + "group/" + name }

// Groups returns the prefix of the group records.
func (k Keys) Groups() string { return k.prefix + "group/" }

// Goal returns a node's goal key, written by the leader.
func (k Keys) Goal(node string) string { return k.prefix + "goal/" + node }

// Goals returns the prefix of the goals.
func (k Keys) Goals() string { return k.prefix + "goal/" }

// Report returns a node's report key, written by its agent.
func (k Keys) Report(node string) string { return k.prefix + "report/" + node }

// Reports returns the prefix of the reports; only coordinators watch it.
func (k Keys) Reports() string { return k.prefix + "report/" }

// News returns the marker key that an agent writes when its report's content changes.
func (k Keys) News(node string) string { return k.prefix + "news/" + node }

// NewsPrefix returns the prefix of the News keys. It is cheap to watch, so a coordinator can fetch
// only changed reports.
func (k Keys) NewsPrefix() string { return k.prefix + "news/" }

// Secret returns a group's secret key, written by the leader.
func (k Keys) Secret(group string) string { return k.prefix + "secret/" + group }

// Claim returns the key that an agent locks before requesting a failover of the group.
func (k Keys) Claim(group string) string { return k.prefix + "claim/" + group }

// InSync returns the key of a synchronous group's in-sync record. It is under Claims, which agents' tokens may write.
func (k Keys) InSync(group string) string { return k.Claim(group) + ".in-sync" }

// Claims returns the prefix of the claims.
func (k Keys) Claims() string { return k.prefix + "claim/" }

// Event returns an event's key; id is a ULID, so keys sort by time.
func (k Keys) Event(id string) string { return k.prefix + "event/" + id }

// Events returns the prefix of the events.
func (k Keys) Events() string { return k.prefix + "event/" }

// Operation returns an operation's key, written by the CLI and then by the leader; id is a ULID, so
// keys sort by creation time.
func (k Keys) Operation(id string) string { return k.prefix + "request/" + id }

// Operations returns the prefix of the operations.
func (k Keys) Operations() string { return k.prefix + "request/" }

// Recovery returns the key of an agent's recovery offer. The leader deletes it once the records are
// restored.
func (k Keys) Recovery(node string) string { return k.prefix + "recovery/" + node }

// Recoveries returns the prefix of the recovery offers.
func (k Keys) Recoveries() string { return k.prefix + "recovery/" }

// Rebuild returns the key of the lock that serializes `redfleet recover`.
func (k Keys) Rebuild() string { return k.prefix + "rebuild" }

// Drill returns the key of the lock that allows one drill per fleet at a time.
func (k Keys) Drill() string { return k.prefix + "drill" }

// GroupPrefixes returns the parent of the per-group prefixes, each of which one ACL rule can grant. It is
// outside Prefix so that readers of all records do not get duplicates. The coordinator that
// maintains the copies locks the key of this name.
func (k Keys) GroupPrefixes() string { return strings.TrimSuffix(k.prefix, "/") + ".groups/" }

// GroupPrefix returns a group's prefix.
func (k Keys) GroupPrefix(group string) string { return k.GroupPrefixes() + group + "/" }

// GroupView returns the key of a group's GroupView, written and locked by the leader.
func (k Keys) GroupView(group string) string { return k.GroupPrefix(group) + "records" }

// History returns the key of a group's events, written by the leader.
func (k Keys) History(group string) string { return k.GroupPrefix(group) + "events" }

// Submission returns the key of a group operator's submission, which the leader turns into an operation.
// Despite its name, the path is not limited to failovers.
func (k Keys) Submission(group, id string) string { return k.GroupPrefix(group) + "failover/" + id }

// AuditInbox returns the prefix for the audit entries of a group's tokens, which cannot write events. The leader turns
// them into events.
func (k Keys) AuditInbox(group string) string { return k.GroupPrefix(group) + "audit/" }

// Inbox returns the prefix of an inbox. The admins' inbox is outside the group's prefix, all of
// which its operators may write.
func (k Keys) Inbox(i Inbox) string {
	switch {
	case i.Group == "":
		return k.GroupPrefixes() + ".operator/"
	case i.Admin:
		return k.GroupPrefixes() + ".admin/" + i.Group + "/"
	}
	return k.Submission(i.Group, "")
}

// InboxOf returns the inbox that contains key.
func (k Keys) InboxOf(key string) (Inbox, bool) {
	first, rest, _ := strings.Cut(strings.TrimPrefix(key, k.GroupPrefixes()), "/")
	second, _, _ := strings.Cut(rest, "/")
	for _, i := range []Inbox{{}, {Group: first}, {Group: second, Admin: true}} {
		if key == k.Inbox(i)+Base(key) {
			return i, true
		}
	}
	return Inbox{}, false
}

// Route returns the key of a group's proxy route, written by the leader. It is outside the group's
// prefix so that group operators cannot misdirect a proxy.
func (k Keys) Route(group string) string { return k.Routes() + group }

// Routes returns the prefix of the routes. No group name begins with a dot.
func (k Keys) Routes() string { return k.GroupPrefixes() + ".routes/" }

// Receivers returns the prefix of the notification receivers' state. Coordinators write it, and the
// leader ignores it.
func (k Keys) Receivers() string { return k.GroupPrefixes() + ".notify/" }

// Proxy returns the report key that the named proxy writes and locks.
func (k Keys) Proxy(name string) string { return k.Proxies() + name }

// Proxies returns the prefix of the proxy reports.
func (k Keys) Proxies() string { return k.prefix + "proxy/" }

// Revisions returns the prefix of recent specs, written by the operator. It is outside Prefix.
func (k Keys) Revisions() string { return strings.TrimSuffix(k.prefix, "/") + ".revisions/" }

// Audit returns the prefix of the audit log, written only by coordinators. It is outside Prefix.
func (k Keys) Audit() string { return strings.TrimSuffix(k.prefix, "/") + ".audit/" }

// All returns every prefix that the fleet uses.
func (k Keys) All() []string {
	return []string{k.Prefix(), k.GroupPrefixes(), k.Revisions(), k.Audit()}
}

// Open returns the keys and prefixes that an assessment needs, which exclude the secrets.
func (k Keys) Open() []string {
	return []string{k.Spec(), k.Control(), k.Groups(), k.Goals(), k.Reports(), k.Operations(), k.Events()}
}

// NameIn returns the fleet that key belongs to.
func NameIn(key string) string {
	name := strings.TrimPrefix(key, "redfleet/")
	return name[:strings.IndexAny(name+"/", "./")]
}

// Base returns the last element of key, such as a node or group name.
func Base(key string) string { return key[strings.LastIndexByte(key, '/')+1:] }

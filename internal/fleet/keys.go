package fleet

import "strings"

// Keys names the records of one fleet in Consul. Each has one writer; the table
// is in docs/internals/architecture.md.
type Keys struct{ prefix string }

// KeysOf gives the keys of a fleet: all under redfleet/<fleet>/.
func KeysOf(fleet string) Keys { return Keys{prefix: "redfleet/" + fleet + "/"} }

// Prefix is the folder of all records, with a slash at its end.
func (k Keys) Prefix() string { return k.prefix }

// Spec is written by the operator alone. It is the whole spec, or the list of its parts, whose
// keys begin with this one.
func (k Keys) Spec() string { return k.prefix + "spec" }

// SpecPart is one group's part of a spec that is kept by group; name is "<group>/<revision>".
func (k Keys) SpecPart(name string) string { return k.prefix + "spec/" + name }

// Control is written by the lease holder; every agent watches it.
func (k Keys) Control() string { return k.prefix + "control" }

// Lease is held by a coordinator's session.
func (k Keys) Lease() string { return k.prefix + "lease" }

// Group is written by the lease holder.
func (k Keys) Group(name string) string { return k.prefix + "group/" + name }

// Groups is the folder of the group records.
func (k Keys) Groups() string { return k.prefix + "group/" }

// Goal is written by the lease holder.
func (k Keys) Goal(node string) string { return k.prefix + "goal/" + node }

// Goals is the folder of the goals.
func (k Keys) Goals() string { return k.prefix + "goal/" }

// Report is written by that node's agent.
func (k Keys) Report(node string) string { return k.prefix + "report/" + node }

// Reports is the folder of the reports; only a coordinator watches it.
func (k Keys) Reports() string { return k.prefix + "report/" }

// News is written by that node's agent, along with each report that says something new.
func (k Keys) News(node string) string { return k.prefix + "news/" + node }

// Newsroom is the folder of the news. It is small, so that a coordinator can watch it and
// reads only the reports that changed.
func (k Keys) Newsroom() string { return k.prefix + "news/" }

// Secret is written by the lease holder.
func (k Keys) Secret(group string) string { return k.prefix + "secret/" + group }

// Claim is held by the session of the agent that may ask for a failover of the group.
func (k Keys) Claim(group string) string { return k.prefix + "claim/" + group }

// Claims is the folder of the claims.
func (k Keys) Claims() string { return k.prefix + "claim/" }

// Event is written by who acted; id is a ULID, so keys sort by time.
func (k Keys) Event(id string) string { return k.prefix + "event/" + id }

// Events is the folder of the events.
func (k Keys) Events() string { return k.prefix + "event/" }

// Request is written by an operator's verb and then by the lease holder, which
// carries it out; id is a ULID, so requests sort by when they were made.
func (k Keys) Request(id string) string { return k.prefix + "request/" + id }

// Requests is the folder of the requests.
func (k Keys) Requests() string { return k.prefix + "request/" }

// Recovery is written by that node's agent while Consul holds no control record,
// and removed by the lease holder once there is one.
func (k Keys) Recovery(node string) string { return k.prefix + "recovery/" + node }

// Recoveries is the folder of what the agents offer to an emptied Consul.
func (k Keys) Recoveries() string { return k.prefix + "recovery/" }

// Rebuild is held by the session of `redfleet recover`, so that two runs of it
// never cross.
func (k Keys) Rebuild() string { return k.prefix + "rebuild" }

// Drill is held by the session of `redfleet drill`: one drill of a fleet at a time.
func (k Keys) Drill() string { return k.prefix + "drill" }

// Folders has a folder for each group, which one rule of Consul's ACL opens. It lies beside the
// fleet's records, so that who reads all of those does not read them twice. The key of this name
// is held by the session of the coordinator that keeps the folders.
func (k Keys) Folders() string { return strings.TrimSuffix(k.prefix, "/") + ".groups/" }

// Folder is that of one group.
func (k Keys) Folder(group string) string { return k.Folders() + group + "/" }

// Excerpt is written by the lease holder, and held by its session.
func (k Keys) Excerpt(group string) string { return k.Folder(group) + "records" }

// History is written by the lease holder: the group's events.
func (k Keys) History(group string) string { return k.Folder(group) + "events" }

// Ask is written by who may operate the group; the lease holder makes a request of it. The name is from
// the release in which nothing else could be asked for.
func (k Keys) Ask(group, id string) string { return k.Folder(group) + "failover/" + id }

// Desk is the folder of a desk's asks. That of a group's admins lies outside of the group's folder, all of which its operators may write.
func (k Keys) Desk(d Desk) string {
	switch {
	case d.Group == "":
		return k.Folders() + ".operator/"
	case d.Admin:
		return k.Folders() + ".admin/" + d.Group + "/"
	}
	return k.Ask(d.Group, "")
}

// DeskOf is the desk on which a key lies.
func (k Keys) DeskOf(key string) (Desk, bool) {
	first, rest, _ := strings.Cut(strings.TrimPrefix(key, k.Folders()), "/")
	second, _, _ := strings.Cut(rest, "/")
	for _, d := range []Desk{{}, {Group: first}, {Group: second, Admin: true}} {
		if key == k.Desk(d)+Base(key) {
			return d, true
		}
	}
	return Desk{}, false
}

// Route is written by the lease holder, for the proxies. It lies among the folders and in none of a group,
// so that a group's own operators cannot lead a proxy astray.
func (k Keys) Route(group string) string { return k.Routes() + group }

// Routes is the folder of the routes. No group's name begins with a dot.
func (k Keys) Routes() string { return k.Folders() + ".routes/" }

// Receivers has a folder for each receiver of notifications, which the coordinators write. The clerk leaves it alone.
func (k Keys) Receivers() string { return k.Folders() + ".notify/" }

// Proxy is written by that proxy, and held by its session.
func (k Keys) Proxy(name string) string { return k.Proxies() + name }

// Proxies is the folder of the proxies' reports.
func (k Keys) Proxies() string { return k.prefix + "proxy/" }

// Revisions is the folder of the last specs, written by the operator. It lies beside the fleet's records too.
func (k Keys) Revisions() string { return strings.TrimSuffix(k.prefix, "/") + ".revisions/" }

// Audit is the folder of the audit log, written by the coordinators alone. It lies beside the fleet's records too.
func (k Keys) Audit() string { return strings.TrimSuffix(k.prefix, "/") + ".audit/" }

// All are the folders that have anything of the fleet.
func (k Keys) All() []string { return []string{k.Prefix(), k.Folders(), k.Revisions(), k.Audit()} }

// Open are the keys and folders that a verdict needs: all but the sealed secrets.
func (k Keys) Open() []string {
	return []string{k.Spec(), k.Control(), k.Groups(), k.Goals(), k.Reports(), k.Requests(), k.Events()}
}

// NameIn is the fleet that a key belongs to.
func NameIn(key string) string {
	name := strings.TrimPrefix(key, "redfleet/")
	return name[:strings.IndexAny(name+"/", "./")]
}

// Base is the last element of a key: the node's or the group's name.
func Base(key string) string { return key[strings.LastIndexByte(key, '/')+1:] }

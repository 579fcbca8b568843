package fleet

import (
	"strings"
	"time"
)

// Audit is an entry of the audit log.
type Audit struct {
	// ID is also the event's ID. At is the time of the command's first write, or of its read.
	ID string    `json:"id" view:"always"`
	At time.Time `json:"at" view:"always"`
	// Who is the token's description, with the user name for command-line use. Accessor is the token's accessor ID, or
	// empty without ACLs.
	Who      string `json:"who" view:"always"`
	Accessor string `json:"accessor" view:"never"`
	// From is the caller's IP address or host name. Via is `page` (the web UI), `api`, `command line` or
	// `coordinator`, as reported by the caller.
	From string `json:"from" view:"always"`
	Via  string `json:"via" view:"always"`
	// Witness is the coordinator that served the call. If it is empty, the entry is self-reported.
	Witness string `json:"witness" view:"always"`
	// Name is the command. Args omits flags for local files, Consul and the output format. Groups lists up to 40
	// affected groups.
	Name   string   `json:"verb" view:"always"`
	Args   []string `json:"args" view:"never"`
	Groups []string `json:"groups" view:"filtered"`
	// Operations lists the IDs of the operations created or changed.
	Operations []string `json:"operations" view:"never"`
	// Plan is the plan ID, for `apply` and `spec revert`. Changes lists the first 20 lines of the plan.
	Plan    string   `json:"plan,omitempty" view:"never"`
	Changes []string `json:"changes,omitempty" view:"filtered"`
	// Read is true if the command gave access to a secret or to data, and false if it changed the fleet.
	Read bool `json:"read,omitempty" view:"never"`
}

// IsAuditedRead reports whether e carries the audit entry of a read. Such events have a separate retention limit.
func (e Event) IsAuditedRead() bool { return e.Audit != nil && e.Audit.Read }

// Command returns the command with its arguments.
func (a Audit) Command() string { return strings.Join(append([]string{a.Name}, a.Args...), " ") }

// Event returns the event that delivers a to coordinators and notification receivers.
func (a Audit) Event() Event {
	return Event{At: a.At, Who: a.Who, Group: strings.Join(a.Groups, ","), What: "redfleet " + a.Command(),
		Why: "via " + a.Via + ", from " + a.From, Kind: EventAudit, Audit: &a}
}

package fleet

import (
	"strings"
	"time"
)

// Audit is an entry of the audit log.
type Audit struct {
	// ID sorts by time and is also the event's ID.
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// Who is the user, if known, and Accessor the Consul token's accessor ID.
	Who      string `json:"who"`
	Accessor string `json:"accessor"`
	// From is an address or host name. Via is "page", "api" or "command line".
	From string `json:"from"`
	Via  string `json:"via"`
	// Witness is the coordinator that served the call. If it is empty, the entry is self-reported.
	Witness string   `json:"witness"`
	Verb    string   `json:"verb"`
	Args    []string `json:"args"`
	Groups  []string `json:"groups"`
	// Operations lists the operations created or changed.
	Operations []string `json:"operations"`
	// Plan is the id of the plan that was applied, and Changes are its first lines.
	Plan    string   `json:"plan,omitempty"`
	Changes []string `json:"changes,omitempty"`
}

// Command returns the command with its arguments.
func (a Audit) Command() string { return strings.Join(append([]string{a.Verb}, a.Args...), " ") }

// Event returns the event that delivers a to coordinators and notification receivers.
func (a Audit) Event() Event {
	return Event{At: a.At, Who: a.Who, Group: strings.Join(a.Groups, ","), What: "redfleet " + a.Command(),
		Why: "via " + a.Via + ", from " + a.From, Kind: EventAudit, Audit: &a}
}

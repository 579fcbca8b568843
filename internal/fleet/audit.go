package fleet

import (
	"strings"
	"time"
)

// Audit says who changed something: it is an entry of the audit log.
type Audit struct {
	// ID sorts by time. It is that of its event too.
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// Who is a person, as far as it is known, and Accessor the public name of the Consul token.
	Who      string `json:"who"`
	Accessor string `json:"accessor"`
	// From is an address or a machine's name, and Via one of "page", "api" and "command line".
	From string `json:"from"`
	Via  string `json:"via"`
	// Witness is the coordinator that has served the call. Without one the entry is what the command says of itself.
	Witness string   `json:"witness"`
	Verb    string   `json:"verb"`
	Args    []string `json:"args"`
	Groups  []string `json:"groups"`
	// Operations are those that it made or changed.
	Operations []string `json:"operations"`
	// Plan is the id of the plan that was applied, and Changes are its first lines.
	Plan    string   `json:"plan,omitempty"`
	Changes []string `json:"changes,omitempty"`
}

// Command is the verb as it was given.
func (a Audit) Command() string { return strings.Join(append([]string{a.Verb}, a.Args...), " ") }

// Event carries it to the coordinators, and to those whom they notify.
func (a Audit) Event() Event {
	return Event{At: a.At, Who: a.Who, Group: strings.Join(a.Groups, ","), What: "redfleet " + a.Command(),
		Why: "by " + a.Via + ", from " + a.From, Kind: EventAudit, Audit: &a}
}

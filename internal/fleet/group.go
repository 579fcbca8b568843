package fleet

import (
	"strings"
	"time"
)

// Phase is how far the bring-up of a group has come.
type Phase string

// The phases that a group record can be in. Forming and electing come before
// the record exists; degraded and down are verdicts, never phases.
const (
	PhaseStarting  Phase = "starting"
	PhaseVerifying Phase = "verifying"
	PhaseServing   Phase = "serving"
)

// Group is the record of one group. Its creation, by one create-only CAS under
// the lease, is the election (promise one-election).
type Group struct {
	Format   int      `json:"format"`
	ID       string   `json:"id"`
	Name     string   `json:"name"`
	Topology Topology `json:"topology"`
	Decision Decision `json:"decision"`
	Phase    Phase    `json:"phase"`
	// Since is when the phase began, by the coordinator's clock.
	Since time.Time `json:"since"`
	// CredentialsVersion is the version of the secret that goals name.
	CredentialsVersion int `json:"credentials_version"`
	// TwoPasswords: that secret has a second one, which a rotation is to take away.
	TwoPasswords bool `json:"two_passwords,omitempty"`
	// Machines are those of that secret.
	Machines []string `json:"machines,omitempty"`
	// Certified is there once that secret has an issuer.
	Certified *Certified `json:"certified,omitempty"`
	// Roster are the users in that secret.
	Roster Roster `json:"roster,omitzero"`
	// Fresh: no node held data at the election.
	Fresh bool `json:"fresh,omitempty"`
	// Looking says why nobody starts yet: the nodes look at their disks once more, and the
	// decision may still be corrected. Empty once they may start.
	Looking string `json:"looking,omitempty"`
	// Written: a server has shown data since, while the fresh group still formed.
	Written bool `json:"written,omitempty"`
	// Probe is the value that proves replication while forming.
	Probe string `json:"probe,omitempty"`
	// WriteProved: a write on the master was seen on each replica and a write
	// on each replica was refused, before the group served.
	WriteProved bool `json:"write_proved,omitempty"`
	// Members is who makes up the group since that was changed.
	Members *Membership `json:"members,omitempty"`
	// Cluster is there for a cluster.
	Cluster *Layout `json:"cluster,omitempty"`
	// Adopted: the group was built by hand and taken over as it ran.
	Adopted *Adoption `json:"adopted,omitempty"`
	// Settings are its directives since `redfleet apply` changed some.
	Settings *Settings `json:"settings,omitempty"`
	// TLS is where it stands between clear and TLS.
	TLS Way `json:"tls,omitzero"`
	// Backups is what the lease holder last found in the store that the spec names.
	Backups *Backups `json:"backups,omitempty"`
	// Site is where a promotion or a demotion has brought it; World.Site says where it stands.
	Site Site `json:"site,omitzero"`
}

// Settings are the directives of a group that serves, as they were last changed.
type Settings struct {
	// Change counts the changes, from 1; goals and reports name it.
	Change int `json:"change"`
	// Request is the request that made the change.
	Request string `json:"request"`
	// Config are all directives, those of the durability among them.
	Config Directives `json:"config,omitempty"`
	// Upgrade is there where the engine changes with them.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
	// MasterFirst: the master gets them before its replicas, as a smaller maxmemory;
	// else it gets them last.
	MasterFirst bool `json:"master_first,omitempty"`
	// Rolling is there while a rollout brings them to one server after the other.
	Rolling *Rolling `json:"rolling,omitempty"`
}

// Decision is the choice of the initial master.
type Decision struct {
	Master Addr   `json:"master"`
	Node   string `json:"node"`
	// Rule is the name of the rule that decided; Reason a sentence for people.
	Rule   string `json:"rule"`
	Reason string `json:"reason"`
}

// Secret is a group's password, sealed with the fleet's key.
type Secret struct {
	Format  int    `json:"format"`
	Group   string `json:"group"`
	GroupID string `json:"group_id"`
	Version int    `json:"version"`
	// Recipient is the public half of the fleet's key that sealed it.
	Recipient string `json:"recipient"`
	// Machines are the nodes whose own keys open it too, sorted.
	Machines []string `json:"machines,omitempty"`
	// Sealed is an age file in base64.
	Sealed string `json:"sealed"`
	// During a rotation one more password is valid, sealed likewise: Next before it is the group's,
	// Former until it is taken away. Back: Former is the new one, since the old one was brought back.
	Next   string `json:"next,omitempty"`
	Former string `json:"former,omitempty"`
	Back   bool   `json:"back,omitempty"`
	// Users are there for a group that has, or had, any beside default.
	Users *Users `json:"users,omitempty"`
	// Grace is the rotation's, for the case that its operation is lost.
	Grace Duration `json:"grace,omitempty"`
	// Changed is the last version with other passwords or users than the one before; 0 for none.
	Changed int `json:"changed,omitempty"`
	// TLS is there once the group's spec has asked for it.
	TLS *Certificates `json:"tls,omitempty"`
	// Signature is by the fleet's key, in a fleet where machines have their own. Without it such a machine could hand in
	// what was sealed for another group as its own group's.
	Signature string `json:"signature,omitempty"`
}

// Event is one entry of the fleet's bounded history.
type Event struct {
	At    time.Time `json:"at"`
	Who   string    `json:"who"`
	Node  string    `json:"node,omitempty"`
	Group string    `json:"group,omitempty"`
	What  string    `json:"what"`
	Why   string    `json:"why,omitempty"`
	// SharedWhy is set if Why can mention other groups, as in an operation on several. Tokens for one group do not get it.
	SharedWhy bool `json:"shared_why,omitempty"`
	// Kind is for programs that choose among events; most have none.
	Kind EventKind `json:"kind,omitempty"`
	// Move is there in an EventFailover. Marks are what `redfleet replay` goes by.
	Move  *Move  `json:"move,omitempty"`
	Marks []Mark `json:"marks,omitempty"`
	// Audit is there for one of kind audit.
	Audit *Audit `json:"audit,omitempty"`
}

// EventKind says what an event is about.
type EventKind string

// The kinds of events.
const (
	// EventFailover: a group's or a shard's master has moved. `redfleet replay` shows how.
	EventFailover EventKind = "failover"
	// EventSentinel: a sentinel's own word, such as +sdown.
	EventSentinel EventKind = "sentinel"
	// EventTrace: what an agent, a proxy or a planned failover measured, where no sentinel had a word in it.
	EventTrace EventKind = "trace"
	// EventAudit carries an entry of the audit log. It is no part of the history that `redfleet events` shows.
	EventAudit EventKind = "audit"
)

// Groups are those that it names: an operation can be about several.
func (e Event) Groups() []string {
	return strings.FieldsFunc(e.Group, isListSeparator)
}

func isListSeparator(r rune) bool { return r == ',' || r == ' ' }

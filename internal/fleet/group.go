package fleet

import (
	"strings"
	"time"
)

// Phase is a group's bootstrap phase.
type Phase string

// The phases of a group record. Forming and electing precede the record; degraded and down are
// assessed states, not phases.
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
	// TwoPasswords is set while the secret has a second password for a rotation to remove.
	TwoPasswords bool `json:"two_passwords,omitempty"`
	// KeyNodes is a copy of Secret.KeyNodes.
	KeyNodes []string `json:"machines,omitempty"`
	// Certified is set once the secret has an issuer.
	Certified *Certified `json:"certified,omitempty"`
	// UserList lists the users in the secret.
	UserList UserList `json:"roster,omitzero"`
	// Fresh is set if no node had data at the election.
	Fresh bool `json:"fresh,omitempty"`
	// WhyWaiting is the reason why no instance may start yet. While it is set, the nodes recheck their
	// disks and the election can be corrected.
	WhyWaiting string `json:"looking,omitempty"`
	// Written is set once a server of a fresh group has reported data.
	Written bool `json:"written,omitempty"`
	// EngineBugs names the known engine bugs whose commands a server has ever run, sorted.
	EngineBugs []string `json:"engine_bugs,omitempty"`
	// Probe is the value that verifies replication during bootstrap.
	Probe string `json:"probe,omitempty"`
	// WriteProved is set if, during bootstrap, each replica received a write from the master and
	// rejected a direct write.
	WriteProved bool `json:"write_proved,omitempty"`
	// Members is set once the membership has been changed.
	Members *Membership `json:"members,omitempty"`
	// Cluster is set for a cluster.
	Cluster *Layout `json:"cluster,omitempty"`
	// Adopted is set if the group was adopted.
	Adopted *Adoption `json:"adopted,omitempty"`
	// Settings is set once `redfleet apply` has changed the directives.
	Settings *Settings `json:"settings,omitempty"`
	// MemoryLimit is the maxmemory that applies if the spec has none. Read it with State.ChosenMemory.
	MemoryLimit int64 `json:"memory_limit,omitempty"`
	// TLS is the group's stage between plaintext and TLS.
	TLS TLSMode `json:"tls,omitzero"`
	// Backups is the leader's last view of the backup store.
	Backups *Backups `json:"backups,omitempty"`
	// Countdown is set while a node of the group awaits automatic replacement.
	Countdown Countdown `json:"countdown,omitzero"`
	// Return is set if the spec has preferred_master.
	Return MasterReturn `json:"return,omitzero"`
	// Takeovers lists the automatic replacements, which an outdated spec file must not undo.
	Takeovers []Takeover `json:"takeovers,omitempty"`
	// Site is the result of the last promotion or demotion. State.Site returns the effective state.
	Site Site `json:"site,omitzero"`
	// Cutover is set once an import has begun to close the group.
	Cutover Cutover `json:"cutover,omitzero"`
	// Inherited lists the proxy addresses that the group has taken over in cutovers.
	Inherited []InheritedAddress `json:"inherited,omitempty"`
}

// Settings is the latest change to the directives of a serving group.
type Settings struct {
	// Change counts the changes, from 1; goals and reports name it.
	Change int `json:"change"`
	// Request is the request that made the change.
	Request string `json:"request"`
	// Config holds all directives, including those of the durability level.
	Config Directives `json:"config,omitempty"`
	// Upgrade is set if the engine changes too.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
	// MasterFirst applies the change to the master first instead of last, as for a smaller
	// maxmemory.
	MasterFirst bool `json:"master_first,omitempty"`
	// Rolling is set during a rollout.
	Rolling *Rolling `json:"rolling,omitempty"`
}

// Decision is the choice of the initial master.
type Decision struct {
	Master Addr   `json:"master"`
	Node   string `json:"node"`
	// Rule names the deciding rule, and Reason explains it for display.
	Rule   string `json:"rule"`
	Reason string `json:"reason"`
}

// Secret holds a group's credentials, encrypted with the fleet key.
type Secret struct {
	Format  int    `json:"format"`
	Group   string `json:"group"`
	GroupID string `json:"group_id"`
	Version int    `json:"version"`
	// Recipient is the public fleet key used for encryption.
	Recipient string `json:"recipient"`
	// KeyNodes lists the nodes whose own keys can also decrypt it, sorted.
	KeyNodes []string `json:"machines,omitempty"`
	// Sealed is an age file in base64.
	Sealed string `json:"sealed"`
	// During a rotation a second encrypted password is valid: Next before the switch, Former after
	// it. Back is set after a rollback, when Former is the new password.
	Next   string `json:"next,omitempty"`
	Former string `json:"former,omitempty"`
	Back   bool   `json:"back,omitempty"`
	// Sentinel is the encrypted password that the sentinels had at adoption, if it differed from the servers'. They
	// accept it as well as the group's, and rotations keep it.
	Sentinel string `json:"sentinel,omitempty"`
	// Users is set if the group has or had users other than default.
	Users *Users `json:"users,omitempty"`
	// Grace is the rotation's grace period, kept in case the operation is lost.
	Grace Duration `json:"grace,omitempty"`
	// Changed is the last version that changed passwords or users, or 0.
	Changed int `json:"changed,omitempty"`
	// TLS is set once the spec has enabled TLS.
	TLS *Certificates `json:"tls,omitempty"`
	// Signature is made with the fleet key if nodes have their own keys. It stops a node from
	// offering another group's ciphertext as its own group's.
	Signature string `json:"signature,omitempty"`
}

// Event is one entry of the fleet's bounded history.
type Event struct {
	At time.Time `json:"at" view:"always"`
	// Who is the source. Node and Group are the subject. What is the message. Why is the cause.
	Who   string `json:"who" view:"always"`
	Node  string `json:"node,omitempty" view:"always"`
	Group string `json:"group,omitempty" view:"filtered"`
	What  string `json:"what" view:"own"`
	Why   string `json:"why,omitempty" view:"own"`
	// Code identifies the message independently of its wording. Most events have none.
	Code Code `json:"code,omitempty" view:"own"`
	// Outage is `degraded`, `refusing` or `down` if an unplanned outage of the group begins or changes with this event, and
	// `over` if it ends. A node's event does not change an outage that has already begun.
	Outage OutageStage `json:"outage,omitempty" view:"always"`
	// SharedWhy is set if Why can mention other groups, as in an operation on several. Tokens for one group do not get it.
	SharedWhy bool `json:"shared_why,omitempty" view:"never"`
	// Kind is `failover`, `alert`, `summary`, `sentinel` or `trace`. Most events have none.
	Kind EventKind `json:"kind,omitempty" view:"always"`
	// Severity is `info`, `notice`, `warning` or `critical`.
	Severity Severity `json:"severity,omitempty" view:"always"`
	// Alert is set for `alert` events, whose code is `alert-started` or `alert-ended`.
	Alert *Alert `json:"alert,omitempty" view:"own"`
	// Move is set for `failover` events. Marks is set for `sentinel` and `trace` events, as input for `replay`.
	Move  *Move        `json:"move,omitempty" view:"own"`
	Marks []TraceEvent `json:"marks,omitempty" view:"own"`
	// Audit is set for the additional kind EventAudit.
	Audit *Audit `json:"audit,omitempty" view:"filtered"`
}

// OutageStage is the state of a group during or after an outage.
type OutageStage string

// The stages of an outage. OutageRefusing means that a master is running, but does not accept writes.
const (
	OutageDegraded OutageStage = "degraded"
	OutageRefusing OutageStage = "refusing"
	OutageDown     OutageStage = "down"
	OutageOver     OutageStage = "over"
)

// EventKind classifies an event.
type EventKind string

// The kinds of events.
const (
	// EventFailover records a new master of a group or shard. `redfleet replay` shows the details.
	EventFailover EventKind = "failover"
	// EventAlert records the start or the end of an alert. Both have the alert's severity.
	EventAlert EventKind = "alert"
	// EventSummary records the result of an operation that an operator requested.
	EventSummary EventKind = "summary"
	// EventSentinel carries Sentinel events, such as +sdown.
	EventSentinel EventKind = "sentinel"
	// EventTrace carries measurements from an agent, proxy or switchover, without Sentinel events.
	EventTrace EventKind = "trace"
	// EventAudit carries an audit log entry. `redfleet events` does not show it.
	EventAudit EventKind = "audit"
)

// Groups returns the event's groups. An operation can affect several.
func (e Event) Groups() []string {
	return strings.FieldsFunc(e.Group, isListSeparator)
}

func isListSeparator(r rune) bool { return r == ',' || r == ' ' }

// Placement selects a group's nodes by label and count. It occurs only in spec files; `plan` and
// `apply` resolve it to node names before the spec reaches Consul.
type Placement struct {
	// Count is the number of nodes, from 1 to 100. Required.
	Count int `toml:"count,omitzero"`
	// Labels are the labels that a node must have in its agent.toml, such as `{ tier = "cache" }`.
	// Default: any node.
	Labels map[string]string `toml:"labels,omitempty"`
}

// Choice explains why placement keeps, adds or removes a node.
type Choice struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	Zone  string `json:"zone,omitempty"`
	// Does is `stays`, `comes` or `goes`.
	Does   string `json:"does"`
	Reason string `json:"reason"`
}

// Values of Choice.Does.
const (
	PlacementKeep   = "stays"
	PlacementAdd    = "comes"
	PlacementRemove = "goes"
)

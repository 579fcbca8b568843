// Package history analyzes what a group's clients observed during fault injection. It detects lost
// writes, dual masters, time without a master, stale reads, authentication failures and unexpected
// restarts.
//
// Package history/record and the fault injector fill in a History, which is stored as JSON,
// evaluated by Check and drawn by SVG. This package has no side effects. All times are monotonic
// offsets from the start of the recording.
package history

import "time"

// History is one recording.
type History struct {
	// Title identifies the run, for example by its seed.
	Title string `json:"title"`
	// Length is the duration of the run.
	Length time.Duration `json:"length_ns"`
	Nodes  []string      `json:"nodes"`
	Groups []Group       `json:"groups"`
	// Faults are ordered by start time and do not overlap.
	Faults []Fault `json:"faults"`
	// Units holds process samples, in chronological order per unit.
	Units []Unit `json:"units"`
}

// Group holds the observations of one group.
type Group struct {
	Name string `json:"name"`
	// Durability is the spec's durability level, for display.
	Durability string   `json:"durability,omitempty"`
	Writers    []Writer `json:"writers"`
	// Writes and Reads are ordered by end time per client.
	Writes []Write `json:"writes"`
	Reads  []Read  `json:"reads"`
	// Probes and Roles are in chronological order per node.
	Probes []Probe `json:"probes"`
	Roles  []Role  `json:"roles"`
	Kept   []Kept  `json:"kept"`
	// Proxied holds Writers, Writes and Kept for proxy clients, or is nil. Write.Node is then the
	// proxy's node.
	Proxied *Group `json:"proxied,omitempty"`
}

// Writer is a Sentinel client that appends 0, 1, 2, ... to a list, without retries.
type Writer struct {
	Name string `json:"name"`
	// Wait is the replica count passed to WAIT after each write, or 0 to skip WAIT.
	Wait int `json:"wait,omitempty"`
}

// Class is the outcome of a call. It is empty on success.
type Class string

// Outcomes, distinguished by how a client could react.
const (
	OK          Class = ""
	Refused     Class = "refused"     // connection refused
	Timeout     Class = "timeout"     // no reply in time; may have executed
	Broken      Class = "broken"      // connection lost; may have executed
	ReadOnly    Class = "readonly"    // the server is a replica
	NoReplicas  Class = "noreplicas"  // min-replicas-to-write is not met
	Loading     Class = "loading"     // the server is loading its data
	MasterDown  Class = "masterdown"  // a replica that does not serve stale data
	NotWritable Class = "notwritable" // the server cannot write to disk (MISCONF)
	NoMaster    Class = "nomaster"    // no sentinel named a master
	Moved       Class = "moved"       // another cluster node owns the slot
	ClusterDown Class = "clusterdown" // most masters are unreachable, or a slot is unserved
	Credentials Class = "credentials" // the password was refused
	Unsent      Class = "unsent"      // the proxy found no server; not executed
	InDoubt     Class = "indoubt"     // the proxy got no reply; may have executed
	Other       Class = "other"
)

// Write is one attempt to append a sequence number.
type Write struct {
	Writer string        `json:"w"`
	Seq    int           `json:"n"`
	Start  time.Duration `json:"s"`
	End    time.Duration `json:"e"`
	// Node is the target server's node, or empty if no server was reached.
	Node  string `json:"at,omitempty"`
	Class Class  `json:"err,omitempty"`
	// Waited is the reply to WAIT, or 0 if WAIT was skipped or failed. It does not affect
	// Acknowledged.
	Waited int `json:"waited,omitempty"`
}

// Acknowledged reports whether the server confirmed the write.
func (w Write) Acknowledged() bool { return w.Class == OK }

// Read is one read of the end of a writer's list.
type Read struct {
	// Node is the node that was read. Master is true if the client discovered it through Sentinel,
	// so the read should not be stale.
	Node   string        `json:"at,omitempty"`
	Master bool          `json:"master,omitempty"`
	Writer string        `json:"w"`
	Start  time.Duration `json:"s"`
	End    time.Duration `json:"e"`
	Class  Class         `json:"err,omitempty"`
	// Seq is the last number in the list, or -1 if it is empty.
	Seq int `json:"n"`
}

// Probe is a run of consecutive direct writes to one server, master or not, that had the same
// outcome.
type Probe struct {
	Node  string `json:"at"`
	Class Class  `json:"err,omitempty"`
	// From is the start of the first attempt, and To the end of the last.
	From  time.Duration `json:"s"`
	To    time.Duration `json:"e"`
	Tries int           `json:"tries"`
	// FirstEnd is the end of the first attempt, and LastStart the start of the last. Both are 0 if
	// unknown.
	FirstEnd  time.Duration `json:"first_end,omitempty"`
	LastStart time.Duration `json:"last_start,omitempty"`
}

// Accepted reports whether the server accepted the writes.
func (p Probe) Accepted() bool { return p.Class == OK }

// Role is a period in which one server kept reporting the same role.
type Role struct {
	Node string `json:"at"`
	// Role is "master", "replica", "unlinked" (a replica without a link to its
	// master), "loading", or "silent".
	Role string        `json:"role"`
	From time.Duration `json:"s"`
	To   time.Duration `json:"e"`
}

// Values of Role.Role.
const (
	RoleMaster   = "master"
	RoleReplica  = "replica"
	RoleUnlinked = "unlinked"
	RoleLoading  = "loading"
	RoleSilent   = "silent"
)

// Kept records which of a writer's sequence numbers a server had while the group was healthy.
type Kept struct {
	Node   string        `json:"at"`
	Writer string        `json:"w"`
	Time   time.Duration `json:"t"`
	// Spans are the numbers, in order.
	Spans []Span `json:"spans"`
	// Twice lists duplicated numbers.
	Twice []int `json:"twice,omitempty"`
}

// Span is an inclusive range of numbers.
type Span [2]int

// Unit is one sample of a systemd unit's state.
type Unit struct {
	Node string        `json:"at"`
	Unit string        `json:"unit"`
	Time time.Duration `json:"t"`
	// Run is the systemd invocation ID, or empty if the unit is not running.
	Run string `json:"run,omitempty"`
}

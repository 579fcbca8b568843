package fleet

import "time"

// GroupState is the overall status of a group.
type GroupState string

// The group states, in bootstrap order. Degraded and down occur only after bootstrap.
const (
	GroupForming   GroupState = "forming"
	GroupElecting  GroupState = "electing"
	GroupStarting  GroupState = "starting"
	GroupVerifying GroupState = "verifying"
	GroupServing   GroupState = "serving"
	GroupDegraded  GroupState = "degraded"
	GroupDown      GroupState = "down"
	// GroupStandby replaces serving for a group that replicates from another site.
	GroupStandby GroupState = "standby"
)

// Assessment is the health of one group. It is computed from the records and never stored; status,
// verify, the web UI and the coordinator all use it.
//
// Its JSON form, which omits Checks, is the documented output of `status -o json`.
type Assessment struct {
	Name     string     `json:"name"`
	Topology Topology   `json:"topology"`
	State    GroupState `json:"state"`
	Reason   string     `json:"reason"`
	// Master is nil if there is no master, servers and sentinels disagree, no current report identifies it, or the
	// group is a cluster. Replicas is empty for a cluster. Quorum is nil without sentinels.
	Master    *MasterStatus    `json:"master"`
	Replicas  []ReplicaStatus  `json:"replicas"`
	Sentinels []SentinelStatus `json:"sentinels"`
	Quorum    *QuorumStatus    `json:"quorum"`
	// CredentialsVersion is 0 until the group has a password. Each step of a rotation adds 1.
	CredentialsVersion int `json:"credentials_version"`
	// MaxMemory is the memory limit of each server. It is omitted if there is none.
	MaxMemory *MemoryLimit `json:"maxmemory,omitempty"`
	// Evicting is true if a server has evicted keys within the last minute, to stay within that limit.
	Evicting bool `json:"evicting,omitempty"`
	// Users lists the names of the application users.
	Users []string `json:"users,omitempty"`
	// Shards replaces Master and Replicas for a cluster. Indispensable lists the nodes and zones (as `zone a`) whose
	// loss would leave cluster slots unserved, or a Sentinel group without failover or writes.
	Shards        []ShardStatus `json:"shards,omitempty"`
	Indispensable []string      `json:"would_not_survive,omitempty"`
	// Zones maps each of the group's nodes to its zone, if it has one.
	Zones map[string]string `json:"zones,omitempty"`
	// Unheard lists the nodes whose instances neither an agent nor a peer reports on.
	Unheard []string `json:"unheard,omitempty"`
	// Drained lists the group's drained nodes.
	Drained []string `json:"drained,omitempty"`
	// Warnings describes risks that do not affect State, such as an untested engine version.
	Warnings []string `json:"warnings,omitempty"`
	// Adopted is set for an adopted group.
	Adopted *AdoptedStatus `json:"adopted,omitempty"`
	// Backup is set if the spec has a backup store. It does not affect State.
	Backup *BackupStatus `json:"backup,omitempty"`
	// Certificates lists the group's TLS certificates, earliest expiry first.
	Certificates []CertificateStatus `json:"certificates,omitempty"`
	// TLS is set if the group uses TLS.
	TLS *TLSStatus `json:"tls,omitempty"`
	// Site is set if the group is shared with another fleet.
	Site *SiteStatus `json:"site,omitempty"`
	// InSync is the in-sync set of a synchronous group.
	InSync *InSyncReport `json:"in_sync,omitempty"`
	// Preference is set if the spec has `preferred_master`. It does not affect State.
	Preference *Preference `json:"preferred_master,omitempty"`
	// Progress lists the servers that are loading, syncing or saving.
	Progress []ServerProgress `json:"progress,omitempty"`
	// Proxies lists the group's proxies, if the token can read their reports.
	//
	// The coordinator's own assessment omits it.
	Proxies []ProxyStatus `json:"proxies,omitempty"`
	Checks  []Check       `json:"-"`
}

// AdoptedStatus is an adopted group's progress in migrating to redfleet's units.
type AdoptedStatus struct {
	// Moved counts the instances that run under redfleet units. Of counts all instances.
	Moved int `json:"moved"`
	Of    int `json:"of"`
	// Waiting lists the instances that migrate at their next restart, with their current units.
	Waiting []AdoptedWaiting `json:"waiting"`
	// Shared lists the shared sentinels that still monitor the group.
	Shared []Addr `json:"shared,omitempty"`
}

// AdoptedWaiting is an instance that runs under the unit that it was adopted from.
type AdoptedWaiting struct {
	Node string     `json:"node"`
	ID   InstanceID `json:"id"`
	Unit string     `json:"unit"`
}

// MasterStatus is the master that ROLE and the sentinels agree on.
type MasterStatus struct {
	Node string `json:"node"`
	Addr Addr   `json:"addr"`
}

// ReplicaStatus is one replica; Link is "up" or "down".
type ReplicaStatus struct {
	Node string `json:"node"`
	Addr Addr   `json:"addr"`
	// Link is `up` if the replica is connected and in sync, otherwise `down`. LagBytes is the bytes that the master had
	// 1.5 seconds ago and the replica has not acknowledged. Rounded to a power of two, and 0 below 64 KiB.
	Link     string `json:"link"`
	LagBytes int64  `json:"lag_bytes"`
	// Error is set if the server is running but answers with an error, such as `MISCONF`, `LOADING` or `BUSY`.
	Error string `json:"error,omitempty"`
	// LastMaster is true if the group or shard has no master, and this server, which is down, was the last one.
	LastMaster bool `json:"last_master,omitempty"`
}

// SentinelStatus is one sentinel; OK when it runs and its peers reach it.
type SentinelStatus struct {
	Node string `json:"node"`
	Addr Addr   `json:"addr"`
	// OK is true if the sentinel is running and reachable by its peers.
	OK bool `json:"ok"`
}

// QuorumStatus compares the number of running sentinels that reach each other (Reachable) with the
// spec's quorum (Required) and the majority that must authorize a failover.
type QuorumStatus struct {
	// Required counts the sentinels needed to declare the master down. Reachable counts the reachable sentinels.
	// Majority counts the sentinels needed to authorise a failover.
	Required  int  `json:"required"`
	Reachable int  `json:"reachable"`
	Majority  int  `json:"majority"`
	OK        bool `json:"ok"`
}

// Check is one named test of `redfleet verify`.
type Check struct {
	Name string `json:"name"`
	// Group is empty for fleet-wide checks. Seen and Want describe the observed and the expected state.
	Group string `json:"group"`
	OK    bool   `json:"ok"`
	Seen  string `json:"seen"`
	Want  string `json:"want"`
	// AgeS is the age in seconds of the oldest report that the check uses.
	AgeS float64 `json:"age_s"`
}

// State is a fleet's records as read at Now. It is the only input of an assessment.
type State struct {
	Now     time.Time
	Spec    *SpecRecord
	Control *Control
	// Leader is the coordinator that holds the lease: empty if none, nil if unknown.
	Leader *string
	// OldLeader is set if the leader is known to have a lower Protocol, and UnsupportedLeader if that is below
	// OldestProtocol.
	OldLeader, UnsupportedLeader bool
	// Highest is the highest committed epoch that the reader has seen, or 0 if unknown. It exceeds
	// Control's epoch after Consul is restored from an older snapshot.
	Highest uint64
	Groups  map[string]Group
	Goals   map[string]Goal
	Reports map[string]ReportRecord
	// Proxies holds the proxy reports by name; nil if there are none or access is denied. The
	// coordinator neither keeps them current nor uses them for decisions.
	Proxies map[string]ProxyRecord
	// Operations holds the operations by ID.
	Operations map[string]Operation
	// Services are the fleet's entries in Consul's catalog; nil when not read.
	Services []ServiceEntry
	// Silent holds the instances whose Consul checks get no response, keyed by Placed; nil when not
	// read.
	Silent map[string]MissedCheck
	// Problems maps the keys of unreadable records, except reports, to their errors. Those records
	// are missing from the fields above.
	Problems map[string]string
	// Locations is nil except on Kubernetes.
	Locations *Locations
	// Alerts are those that a leader last recorded as firing.
	Alerts []Alert
}

// WhyUnresponsive returns why a node's agent is considered offline before its session expires, which takes
// minutes: Consul's checks get no response and it has not reported since. It returns "" otherwise,
// or if the checks were not read.
func (st State) WhyUnresponsive(node string) string {
	rec, why, newest := st.Reports[node], "", uint64(0)
	for _, i := range rec.Report.Instances {
		s, silent := st.Silent[QualifiedID(node, i.ID)]
		if silent && s.Index >= max(rec.Index, newest) {
			why, newest = s.Why, s.Index
		}
	}
	return why
}

// HeartbeatInterval is how often an agent rewrites an unchanged report.
const HeartbeatInterval = 90 * time.Second

const (
	// OldestReport is the maximum age of a live agent's report: HeartbeatInterval plus time for retries
	// while Consul is unavailable.
	OldestReport = 4 * time.Minute
	// ClockAhead is how far a node's clock may run ahead of the reader's.
	ClockAhead = 30 * time.Second
)

// ReportRecord is a report with its Consul metadata.
type ReportRecord struct {
	Report Report
	// Alive is set while the agent's session holds the record.
	Alive bool
	// Index is the record's Consul index, which orders reports independently of clocks; 0 if not
	// read from Consul.
	Index uint64
	// ChangeIndex is the index of the last content change; 0 means Index. It orders the report against
	// peers' observations of the node.
	ChangeIndex uint64
	// Problem is set when the record could not be read; Report is then empty.
	Problem string
}

// ServiceEntry is one registered instance of a service.
type ServiceEntry struct {
	Service string
	ID      string
	Addr    Addr
	Tags    []string
	// Passing is set if all of the entry's checks pass.
	Passing bool
	// Silence is set if the checks get no response.
	Silence *MissedCheck
}

package fleet

import "time"

// GroupState is the verdict on a group.
type GroupState string

// The verdicts, in the order of a bring-up; degraded and down come after it.
const (
	GroupForming   GroupState = "forming"
	GroupElecting  GroupState = "electing"
	GroupStarting  GroupState = "starting"
	GroupVerifying GroupState = "verifying"
	GroupServing   GroupState = "serving"
	GroupDegraded  GroupState = "degraded"
	GroupDown      GroupState = "down"
	// GroupStandby is in the place of serving for a group that follows another site.
	GroupStandby GroupState = "standby"
)

// Assessment is the verdict on one group. It is computed from the records and
// never stored; status, verify, page and coordinator read the same one.
//
// The JSON of all but Checks is the documented output of `status -o json`.
type Assessment struct {
	Name               string           `json:"name"`
	Topology           Topology         `json:"topology"`
	State              GroupState       `json:"state"`
	Reason             string           `json:"reason"`
	Master             *MasterStatus    `json:"master"`
	Replicas           []ReplicaStatus  `json:"replicas"`
	Sentinels          []SentinelStatus `json:"sentinels"`
	Quorum             *QuorumStatus    `json:"quorum"`
	CredentialsVersion int              `json:"credentials_version"`
	// Users are the names of those that applications have.
	Users []string `json:"users,omitempty"`
	// Shards are a cluster's, which has no Master and no Replicas of its own. Indispensable are the machines and zones
	// whose loss it would not survive now.
	Shards        []ShardStatus `json:"shards,omitempty"`
	Indispensable []string      `json:"would_not_survive,omitempty"`
	// Unheard are the nodes of the group of whose instances nobody tells now: neither
	// their agents nor a peer.
	Unheard []string `json:"unheard,omitempty"`
	// Drained are the nodes of the group that are.
	Drained []string `json:"drained,omitempty"`
	// Adopted says of a group that was built by hand how far it has moved; nil for
	// any other.
	Adopted *AdoptedStatus `json:"adopted,omitempty"`
	// Backup is there where the spec names a store. It has no part in State.
	Backup *BackupStatus `json:"backup,omitempty"`
	// Certificates are there for a group with TLS, the first to end first.
	Certificates []CertificateStatus `json:"certificates,omitempty"`
	// TLS is there for a group that has some.
	TLS *TLSStatus `json:"tls,omitempty"`
	// Site is there for a group that has a twin in another fleet.
	Site *SiteStatus `json:"site,omitempty"`
	// Proxies are those that serve it, for people: the coordinator's own verdict has none.
	Proxies []ProxyStatus `json:"proxies,omitempty"`
	Checks  []Check       `json:"-"`
}

// AdoptedStatus is how far an adopted group has moved to redfleet's own units.
type AdoptedStatus struct {
	Moved int `json:"moved"`
	Of    int `json:"of"`
	// Waiting are those that move at their next restart.
	Waiting []AdoptedWaiting `json:"waiting"`
	// Shared are the sentinels that watch it beside other masters still.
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
	Node     string `json:"node"`
	Addr     Addr   `json:"addr"`
	Link     string `json:"link"`
	LagBytes int64  `json:"lag_bytes"`
}

// SentinelStatus is one sentinel; OK when it runs and its peers reach it.
type SentinelStatus struct {
	Node string `json:"node"`
	Addr Addr   `json:"addr"`
	OK   bool   `json:"ok"`
}

// QuorumStatus: Required is the spec's quorum, Majority what a failover must
// be authorised by, Reachable how many sentinels run and reach each other.
type QuorumStatus struct {
	Required  int  `json:"required"`
	Reachable int  `json:"reachable"`
	Majority  int  `json:"majority"`
	OK        bool `json:"ok"`
}

// Check is one named test of `redfleet verify`.
type Check struct {
	Name  string `json:"name"`
	Group string `json:"group"`
	OK    bool   `json:"ok"`
	Seen  string `json:"seen"`
	Want  string `json:"want"`
	// AgeS is the age in seconds of the oldest report that the check rests on.
	AgeS float64 `json:"age_s"`
}

// World is all that an assessment may look at: the records of one fleet as
// read at Now.
type World struct {
	Now     time.Time
	Spec    *SpecRecord
	Control *Control
	// Leader is the coordinator that holds the lease, empty where none does; nil where
	// the reader could not see.
	Leader *string
	// Highest is the highest epoch that the reader ever saw committed; 0 where it does not
	// know. It is above Control's after Consul was restored from an older snapshot.
	Highest uint64
	Groups  map[string]Group
	Goals   map[string]Goal
	Reports map[string]ReportRecord
	// Proxies are the proxies' reports, by name; nil where there are none, or the reader may not see them.
	// A coordinator does not keep them up to date, and decides nothing by them.
	Proxies map[string]ProxyRecord
	// Requests are the operators' requests, by id.
	Requests map[string]Request
	// Services are the fleet's entries in Consul's catalog; nil when not read.
	Services []ServiceEntry
	// Silent are, by Placed, the instances behind which nobody answers Consul's checks;
	// nil when not read.
	Silent map[string]Silence
	// Problems says, by key, why a record other than a report could not be
	// read. Such a record is in none of the fields above.
	Problems map[string]string
}

// Silence says why a node's agent counts as gone although its session goes on, which
// it does for minutes: Consul's checks do not find it, and it has not reported since.
// Empty where it is heard, and where the checks were not read.
func (w World) Silence(node string) string {
	rec, why, newest := w.Reports[node], "", uint64(0)
	for _, i := range rec.Report.Instances {
		s, silent := w.Silent[Placed(node, i.ID)]
		if silent && s.Index >= max(rec.Index, newest) {
			why, newest = s.Why, s.Index
		}
	}
	return why
}

// SignEvery is how often an agent writes its report anew where it says nothing new: older
// releases take one that is 4 minutes old for lost.
const SignEvery = 90 * time.Second

const (
	// OldestReport is how old a live agent's report can be: it writes at least
	// every 90 s, and may have to try again while Consul is out.
	OldestReport = 4 * time.Minute
	// ClockAhead is how far a node's clock may run ahead of the reader's.
	ClockAhead = 30 * time.Second
)

// ReportRecord is a report with what Consul knows about it.
type ReportRecord struct {
	Report Report
	// Alive: the agent's session still holds the record.
	Alive bool
	// Index is Consul's index of the record, which orders reports whatever the
	// nodes' clocks say; 0 when it was not read from Consul.
	Index uint64
	// Said is the index at which it last said something new; 0 for Index. By that it is newer
	// or older than what others say of its node.
	Said uint64
	// Problem is set when the record could not be read; Report is then empty.
	Problem string
}

// ServiceEntry is one registered instance of a service.
type ServiceEntry struct {
	Service string
	ID      string
	Addr    Addr
	Tags    []string
	// Passing: every check of the entry passes.
	Passing bool
	// Silence is set where nobody answers the checks.
	Silence *Silence
}

package fleet

import (
	"net"
	"net/netip"
	"time"
)

// Report holds the facts that one agent observed, under 4 KiB with one group. It is written on
// every change, and every 90 s as a heartbeat.
type Report struct {
	Format int    `json:"format" view:"always"`
	Node   string `json:"node" view:"always"`
	// Version is the agent's redfleet version. Agents up to 0.5.0 omit it.
	Version string `json:"version,omitempty" view:"always"`
	// Protocol is the agent's Protocol, or 0 up to version 0.6.0.
	Protocol int `json:"protocol,omitempty" view:"always"`
	// Agent is generated at first start and kept in the state directory. Boot is generated at every
	// start. Together they detect two agents with one name (hazard M4).
	Agent     string `json:"agent" view:"always"`
	Boot      string `json:"boot" view:"always"`
	MachineID string `json:"machine_id,omitempty" view:"always"`
	Address   string `json:"address" view:"always"`
	Hostname  string `json:"hostname,omitempty" view:"always"`
	// HTTP is the host:port on which the agent serves Consul's checks. No instance can use it.
	HTTP string `json:"http,omitempty" view:"always"`
	// At is the node's wall clock when the report was made.
	At time.Time `json:"at" view:"always"`
	// News is the number of the agent's latest change marker (Keys.News), or 0 if it writes none.
	News int64 `json:"news,omitempty" view:"always"`
	// FleetID is the identity on the node's disk; empty before the first goal.
	FleetID string `json:"fleet_id,omitempty" view:"always"`
	// Epoch is the highest goal epoch that the node ever accepted.
	Epoch uint64 `json:"epoch" view:"always"`
	// Problem is the reason why the node does not follow its goal, if any. See ProblemCode for Code.
	Problem string `json:"problem,omitempty" view:"always"`
	Code    Code   `json:"problem_code,omitempty" view:"always"`
	Zone    string `json:"zone,omitempty" view:"always"`
	// Cores and Memory (in bytes) describe the host.
	Cores  int   `json:"cores,omitempty" view:"always"`
	Memory int64 `json:"memory,omitempty" view:"always"`
	// HTTPSIssuer identifies the issuer of the agent's certificate if it uses HTTPS.
	HTTPSIssuer string `json:"https_issuer,omitempty" view:"always"`
	// Modules lists the modules that the node has.
	Modules []string `json:"modules,omitempty" view:"always"`
	// Labels come from the agent's configuration file.
	Labels map[string]string `json:"labels,omitempty" view:"always"`
	// SpareChecks holds the errors of each finished check of Goal.SpareChecks by its node,
	// or an empty text if it passed.
	SpareChecks map[string]string `json:"spare_checks,omitempty" view:"never"`
	// Priority breaks ties in the election: lower first, as in Redis.
	Priority  int              `json:"priority,omitempty" view:"always"`
	Engines   []EngineReport   `json:"engines,omitempty" view:"always"`
	Instances []InstanceReport `json:"instances,omitempty" view:"filtered"`
	// OtherEngines lists the engines in the engines directory, newest first.
	OtherEngines []EngineReport `json:"beside,omitempty" view:"always"`
	// Foreign lists unmanaged servers and sentinels, for `redfleet adopt`. Adopted ones are in
	// Instances.
	Foreign []Unmanaged `json:"foreign,omitempty" view:"filtered"`
	// Keys lists the agent's fleet keys by public key.
	Keys []string `json:"keys,omitempty" view:"always"`
	// OwnKey is set if the agent has only node keys derived from Keys.
	OwnKey bool `json:"own_key,omitempty" view:"always"`
	// Newer is an encrypted secret on disk that is newer than the goal's version.
	Newer *Secret `json:"newer,omitempty" view:"never"`
	// DeletedBinary lists the node's daemons, by unit, whose binary was deleted or replaced after they started.
	DeletedBinary []string `json:"deleted_binary,omitempty" view:"always"`
}

// EngineReport is one engine installed on a node.
type EngineReport struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Problem string `json:"problem,omitempty"`
}

// InstanceReport is what the agent saw of one instance, assigned or found on
// its disk.
type InstanceReport struct {
	ID      InstanceID    `json:"id"`
	Group   string        `json:"group"`
	GroupID string        `json:"group_id,omitempty"`
	Kind    Kind          `json:"kind"`
	Addr    Addr          `json:"addr"`
	State   InstanceState `json:"state"`
	// Reason explains why State differs from the assigned state. See ReasonCode for Code.
	Reason string     `json:"reason,omitempty"`
	Code   Code       `json:"reason_code,omitempty"`
	Unit   UnitStatus `json:"unit"`
	// DeletedBinary is set if the process's binary was deleted or replaced after it started.
	DeletedBinary bool `json:"deleted_binary,omitempty"`
	// ErrorReply is the error with which the running process answers its agent, as returned by redis.ErrorReply.
	ErrorReply string `json:"error_reply,omitempty"`
	// TLS is set once the group has used TLS.
	TLS TLSReport `json:"tls,omitzero"`
	// Renumbers is set while the instance still uses addresses from an earlier goal.
	Renumbers bool `json:"renumbers,omitempty"`
	// Stranger is set if Addr no longer belongs to this node and a server without a password
	// responds there.
	Stranger bool `json:"stranger,omitempty"`
	// ManualChanges lists the first few manually changed settings.
	ManualChanges []Drifted `json:"by_hand,omitempty"`
	// Under is an adopted instance's original unit. Moved is set once it runs under redfleet's.
	Under string `json:"under,omitempty"`
	Moved bool   `json:"moved,omitempty"`
	// Movable is set together with Under for a leader of 0.6.0, which otherwise does not move the instance.
	Movable       bool            `json:"movable,omitempty"`
	SecretVersion int             `json:"secret_version,omitempty"`
	Dataset       *Dataset        `json:"dataset,omitempty"`
	Redis         *RedisReport    `json:"redis,omitempty"`
	Sentinel      *SentinelReport `json:"sentinel,omitempty"`
	// Shared is the view of the shared sentinel on this node, or nil if none responds.
	Shared *SentinelReport `json:"shared,omitempty"`
	// Site is set if the goal has a Site.
	Site *SiteReport `json:"site,omitempty"`
	// Closure is the ID of the cutover whose closure the server has on disk and, unless it is the master, in effect.
	Closure string `json:"closure,omitempty"`
	// Former is set for a directory that an instance of a removed cluster has left.
	Former *FormerInstance `json:"former,omitempty"`
	// Retired is set if the node left the group and the unit is stopped. Only a later goal can
	// start it.
	Retired bool `json:"retired,omitempty"`
	// Certificate is set for a running instance with TLS.
	Certificate *CertificateReport `json:"certificate,omitempty"`
	// Users is set if the group has or is getting users.
	Users *UsersReport `json:"users,omitempty"`
	// FailedLogins are some hosts that failed to log in since a rotation.
	FailedLogins []string `json:"failed_logins,omitempty"`
	// Wait is set on the server with the newest available copy, while its group or shard waits for another.
	Wait *Wait `json:"wait,omitempty"`
	// FellBehind lists the IDs of the cluster's replicas that this instance last saw down or out of sync while their master
	// was running. The agent stores it, so it is also reported while the instance is down and after a reboot.
	FellBehind []string `json:"fell_behind,omitempty"`
	// Failure is set while an action on the instance has failed at every attempt for a minute.
	Failure Failure `json:"failure,omitzero"`
	// Progress is set once a load, sync or save has lasted a few seconds. AdvancedAt is when such work last got further
	// than its earlier attempts, by the node's clock.
	Progress   *Progress `json:"progress,omitempty"`
	AdvancedAt time.Time `json:"advanced_at,omitzero"`
}

// RefusesLogin reports whether the process refuses the credentials of its own agent.
func (r *InstanceReport) RefusesLogin() bool {
	return r.ErrorReply == "WRONGPASS" || r.ErrorReply == "NOAUTH"
}

// Failure is an action of an agent, such as "set-passwords", with its last error.
type Failure struct {
	Action string `json:"action"`
	Error  string `json:"error"`
}

// FormerInstance is what an instance of a removed cluster was, according to its last nodes.conf.
type FormerInstance struct {
	Replica bool `json:"replica,omitempty"`
	// Slots are those of its shard. Moving is set if some were being migrated or imported.
	Slots  Slots `json:"slots,omitempty"`
	Moving bool  `json:"moving,omitempty"`
	// Hosts are the addresses of the cluster's masters that had slots.
	Hosts []string `json:"hosts,omitempty"`
}

// Dataset is the data of a redis instance, running or as files.
type Dataset struct {
	// Present is set if there is a key in memory or a file with data.
	Present bool `json:"present"`
	// ReplID is the replication id, 40 hex digits; empty when it cannot be read.
	ReplID string `json:"replid,omitempty"`
	// Offset is the data's replication offset; 0 if unknown.
	Offset int64 `json:"offset,omitempty"`
	// Newest is the time of the newest data file.
	Newest time.Time `json:"newest,omitzero"`
	// Memory is the memory use of the server that wrote the data files; 0 if unknown.
	Memory int64 `json:"memory,omitempty"`
}

// Role is the first word of a ROLE reply.
type Role string

// The roles that ROLE can answer.
const (
	RoleMaster  Role = "master"
	RoleReplica Role = "replica"
)

// RedisReport is a running redis-server as its agent sees it.
type RedisReport struct {
	Version string `json:"version"`
	Role    Role   `json:"role"`
	ReplID  string `json:"replid"`
	// Master is what a replica follows.
	Master Addr `json:"master,omitzero"`
	// Link is "up" when a replica's link to its master is connected and synced,
	// else "down"; empty on a master.
	Link string `json:"link,omitempty"`
	// LacksKeys is set if a replica is at its master's offset but has fewer than half of its keys.
	LacksKeys bool `json:"lacks_keys,omitempty"`
	// Skipped is set if a replica could not run a write from its master, until it has synced in full.
	Skipped bool `json:"skipped,omitempty"`
	// RejectsWrites is set while clients keep sending writes to this replica, which answers READONLY.
	RejectsWrites bool `json:"rejects_writes,omitempty"`
	// EngineBugs names the known bugs of its engine whose commands the server has run since its agent started.
	EngineBugs []string `json:"engine_bugs,omitempty"`
	// Resync is set once the server has started for its goal's Resync.
	Resync ResyncStart `json:"resync,omitzero"`
	// AwaitsModules is set once the server is ineligible because of the goal's field of that name.
	AwaitsModules bool `json:"awaits_modules,omitempty"`
	// Replicas are the replicas that a master sees online.
	Replicas []Addr `json:"replicas,omitempty"`
	// Behind is, on a master, how many bytes each replica lags: rounded to a
	// power of two and left out below 64 KiB, so that a report does not change
	// with each write.
	Behind map[string]int64 `json:"behind,omitempty"`
	// ReplicaPriority is the live replica-priority.
	ReplicaPriority int `json:"replica_priority"`
	// ReadOnly is replica-read-only.
	ReadOnly bool `json:"read_only"`
	// Loading is set while the dataset is being loaded.
	Loading bool `json:"loading,omitempty"`
	// FirstSync is set during a full sync of a replica that has recently started.
	FirstSync bool `json:"first_sync,omitempty"`
	// AOFIncomplete is set until a replica has written the AOF that follows a full sync or a start from a snapshot.
	AOFIncomplete bool `json:"aof_incomplete,omitempty"`
	// Ending is set during shutdown, while the server blocks writes and waits for its replicas.
	Ending bool `json:"ending,omitempty"`
	// MinReplicas is min-replicas-to-write, and GoodReplicas the number of replicas that qualify.
	// Both are 0 if the setting is off.
	MinReplicas  int `json:"min_replicas,omitempty"`
	GoodReplicas int `json:"good_replicas,omitempty"`
	// AOFError and SaveError are set if the last AOF write or background save failed. A master then
	// rejects writes (MISCONF), and no server exits on SIGTERM (hazard D2).
	AOFError  bool `json:"aof_error,omitempty"`
	SaveError bool `json:"save_error,omitempty"`
	// SaveStops is set if SaveError blocks writes on this server as master.
	SaveStops bool `json:"save_stops,omitempty"`
	// Full is set while a master rejects writes with OOM.
	Full *FullMemory `json:"full,omitempty"`
	// Capacity is what the server is running out of.
	Capacity Capacity `json:"capacity,omitzero"`
	// NoClients is set while the server rejects connections at maxclients.
	NoClients bool `json:"no_clients,omitempty"`
	// Barred are the ACL rules that keep a master's clients from writing (NOPERM).
	Barred string `json:"barred,omitempty"`
	// RewriteError is the reply of the last CONFIG REWRITE when it was not OK (S15).
	RewriteError string `json:"rewrite_error,omitempty"`
	// PasswordOK and MasterAuthOK report whether requirepass and masterauth match the group's
	// secret.
	PasswordOK   bool `json:"password_ok"`
	MasterAuthOK bool `json:"masterauth_ok"`
	// Peers are the authenticated probes with this node's own masterauth.
	Peers []PeerProbe `json:"peers,omitempty"`
	// ProbeSeen is this instance's value of ProbeKey. WriteRefused is set if this replica rejected
	// a write. Both are for bootstrap only.
	ProbeSeen    string `json:"probe_seen,omitempty"`
	WriteRefused bool   `json:"write_refused,omitempty"`
	// InSync is set in a synchronous group.
	InSync *InSyncReport `json:"in_sync,omitempty"`
	// Cluster is set for a cluster instance.
	Cluster *ClusterReport `json:"cluster,omitempty"`
	// Measurements is set while the goal has Measure, starting a few seconds after the server responds.
	Measurements *Measurements `json:"vitals,omitempty"`
	// Drift are owned directives whose live value is not the rendered one.
	Drift []string `json:"drift,omitempty"`
	// Settings is the last settings change that the server applied, or rejected with SettingsError.
	Settings      int    `json:"settings,omitempty"`
	SettingsError string `json:"settings_error,omitempty"`
}

// FullMemory describes a server at maxmemory with nothing to evict.
type FullMemory struct {
	// Limit is maxmemory, Backlog the replication backlog's part of it, in bytes.
	Limit   int64 `json:"limit"`
	Backlog int64 `json:"backlog,omitempty"`
	// Policy is maxmemory-policy.
	Policy string `json:"policy"`
}

// PeerProbe is an AUTH and PING from one node to one peer.
type PeerProbe struct {
	Addr  Addr   `json:"addr"`
	Error string `json:"error,omitempty"`
	Code  Code   `json:"error_code,omitempty"`
}

// SentinelReport is a running sentinel's own view.
type SentinelReport struct {
	Version string `json:"version"`
	MyID    string `json:"myid"`
	// Restarted is the goal's Restart with which it was started.
	Restarted int `json:"restarted,omitempty"`
	// Monitored are the master names that the sentinel watches.
	Monitored []string `json:"monitored,omitempty"`
	// Master is the reply to SENTINEL GET-MASTER-ADDR-BY-NAME.
	Master Addr `json:"master,omitzero"`
	// ConfigEpoch orders the sentinels' views: the higher one is newer.
	ConfigEpoch uint64 `json:"config_epoch"`
	// MasterFlags is the "flags" field of SENTINEL MASTER.
	MasterFlags string `json:"master_flags,omitempty"`
	Quorum      int    `json:"quorum,omitempty"`
	// DownAfter is the live value. Change is the last InstanceGoal.Change whose settings were
	// applied.
	DownAfter Duration `json:"down_after,omitempty"`
	Change    int      `json:"change,omitempty"`
	// Drift are the other settings of the master that differ from the spec's, as "NAME VALUE", with
	// the spec's value.
	Drift []string `json:"drift,omitempty"`
	// Replicas and Peers are the lists that the sentinel keeps.
	Replicas []SeenInstance `json:"replicas,omitempty"`
	Peers    []SeenInstance `json:"peers,omitempty"`
	// CKQuorum is the error of SENTINEL CKQUORUM, if any.
	CKQuorum string `json:"ckquorum,omitempty"`
	// Usable is the number of usable sentinels at the last poll, including this one.
	Usable int `json:"usable"`
	// PasswordOK is set if the sentinel requires the group password.
	PasswordOK bool `json:"password_ok"`
	Tilt       bool `json:"tilt,omitempty"`
	// Passive is set if the sentinel cannot change roles, as in a synchronous group.
	Passive bool `json:"passive,omitempty"`
	// Forgot is the last Forget token that was applied.
	Forgot string `json:"forgot,omitempty"`
}

// SeenInstance is one replica or peer in a sentinel's list.
type SeenInstance struct {
	Addr Addr   `json:"addr"`
	ID   string `json:"id,omitempty"`
	// Flags as the sentinel writes them: "slave,s_down,disconnected" …
	Flags string `json:"flags"`
	// Reached is set if the instance has answered a PING since this sentinel started (S21).
	Reached bool `json:"reached"`
	// Promotable is set for a replica that the sentinel could select (S6).
	Promotable bool `json:"promotable,omitempty"`
	// ReportsMaster is set for a listed replica that reports the master role (S14).
	ReportsMaster bool `json:"says_master,omitempty"`
	// Priority is a replica's slave-priority.
	Priority int `json:"priority,omitempty"`
}

// HTTPAddress returns the host:port at which other nodes reach the agent's HTTP server.
func (r *Report) HTTPAddress() string {
	host, port, _ := net.SplitHostPort(r.HTTP)
	if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() {
		host = r.Address
	}
	return net.JoinHostPort(host, port)
}

// Instance finds the report of one instance.
func (r *Report) Instance(id InstanceID) *InstanceReport {
	for i := range r.Instances {
		if r.Instances[i].ID == id {
			return &r.Instances[i]
		}
	}
	return nil
}

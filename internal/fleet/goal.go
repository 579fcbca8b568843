package fleet

import (
	"maps"
	"slices"
	"time"
)

// InstanceState is the actual or assigned state of an instance. Master and replica are not states; they
// come from ROLE.
type InstanceState string

// The states of an instance. Each reported state is a guarantee.
const (
	// Absent means that nothing of the instance is on the node.
	Absent InstanceState = "absent"
	// Prepared means that the files and unit exist but the process was never started.
	Prepared InstanceState = "prepared"
	// Running means that the process is up and accepts the group password.
	Running InstanceState = "running"
	// Held means deliberately stopped: fenced, drained, or waiting for a failover.
	Held InstanceState = "held"
)

// InstanceStates returns all states in lifecycle order.
func InstanceStates() []InstanceState { return []InstanceState{Absent, Prepared, Running, Held} }

// Goal is the desired state of one node. Only the leader writes it, and it takes effect once
// Control.Committed reaches its Epoch.
type Goal struct {
	Format    int            `json:"format" view:"always"`
	FleetID   string         `json:"fleet_id" view:"always"`
	Node      string         `json:"node" view:"always"`
	Epoch     uint64         `json:"epoch" view:"always"`
	Instances []InstanceGoal `json:"instances,omitempty" view:"filtered"`
	// Purge lists the groups whose data must be deleted.
	Purge []Purge `json:"purge,omitempty" view:"filtered"`
	// Drained is set while the node is drained.
	Drained *Drain `json:"drained,omitempty" view:"always"`
	// SpareChecks is set for an idle spare while dead nodes await their replacement.
	SpareChecks []SpareCheck `json:"spare_checks,omitempty" view:"never"`
	// Ancestors are the node's last goals before this one, oldest first. They reveal a restored Consul: see Omits.
	Ancestors []GoalID `json:"ancestors,omitempty" view:"never"`
	// Signature is made with the fleet key, so that a node cannot forge the goal that it offers back.
	Signature string `json:"signature,omitempty" view:"never"`
}

// InstanceGoal is the desired state of one instance.
type InstanceGoal struct {
	ID       InstanceID    `json:"id"`
	Group    string        `json:"group"`
	GroupID  string        `json:"group_id"`
	Kind     Kind          `json:"kind"`
	Topology Topology      `json:"topology"`
	Engine   string        `json:"engine"`
	Service  string        `json:"service"`
	Assigned InstanceState `json:"assigned"`
	// EngineVersion is the version from the spec, if any. Upgrade is the number of the change that
	// replaced this instance's engine. Fetch is an engine to install if it is missing.
	EngineVersion string     `json:"engine_version,omitempty"`
	Upgrade       int        `json:"upgrade,omitempty"`
	Fetch         EngineSpec `json:"fetch,omitzero"`
	// Addr is what the instance announces.
	Addr Addr `json:"addr"`
	// TLS sets how the instance listens and how peers are reached.
	TLS TLSMode `json:"tls,omitzero"`
	// Arrived is when Addr changed. It is set while the instance must wait for its peers to apply
	// the change.
	Arrived time.Time `json:"arrived,omitzero"`
	// SecretVersion is the version of the group's secret to use.
	SecretVersion int `json:"secret_version"`
	// Servers lists all servers of the group, including this one.
	Servers []Member `json:"servers"`
	// Sentinels lists all sentinels of the group with their assigned IDs.
	Sentinels []Member `json:"sentinels,omitempty"`
	// Monitor is how the sentinels watch the group; nil without sentinels.
	Monitor *Monitor `json:"monitor,omitempty"`
	// Synchronous is set while the group has that durability level, to a higher number each time that it is turned on.
	Synchronous int `json:"synchronous,omitempty"`
	// Cluster is set for a cluster instance. Servers then covers only its shard.
	Cluster *ClusterGoal `json:"cluster,omitempty"`
	// Site is set if the group is or was shared with another fleet.
	Site *SiteGoal `json:"site,omitempty"`
	// Config holds the spec's directives, excluding those that redfleet owns.
	Config Directives `json:"config,omitempty"`
	// OnDrift is copied from the spec.
	OnDrift string `json:"on_drift,omitempty"`
	// Zone is the value for ZoneDirective. It is set for a server whose group has announce_zone.
	Zone string `json:"zone,omitempty"`
	// Seed is set only until the group first serves. After bootstrap, a goal assigns no role
	// (promise sentinel-owns-master).
	Seed *Seed `json:"seed,omitempty"`
	// StartEmpty is set while a group or shard that has lost all of its files starts without them.
	StartEmpty *EmptyStart `json:"start_empty,omitempty"`
	// Drained is set on a drained node. It prevents promotion and first starts.
	Drained bool `json:"drained,omitempty"`
	// Preferred marks the target of a switchover. It expires once PreferredRound has not changed for PreferenceTimeout.
	Preferred      bool   `json:"preferred,omitempty"`
	PreferredRound string `json:"preferred_round,omitempty"`
	// Change is the number of the last membership change, or 0. The quorum is applied to a running
	// sentinel once per change.
	Change int `json:"change,omitempty"`
	// Joining is set while sentinels are being added to a serving group.
	Joining *Joining `json:"joining,omitempty"`
	// Forget makes the sentinel forget its known peers, once per token value (hazard S5).
	Forget string `json:"forget,omitempty"`
	// Adopted is where an adopted instance runs until a restart moves it to redfleet's unit and
	// directory.
	Adopted *Origin `json:"adopted,omitempty"`
	// Shared tracks an adopted group's migration from sentinels shared with other masters.
	Shared *Shared `json:"shared,omitempty"`
	// Removed is set, with state Held, if the group was removed. The instance is stopped and its
	// directory released for another group; the data is kept.
	Removed bool `json:"removed,omitempty"`
	// Settings is the change number of Config, initially 0. Each change is applied to a running
	// server once.
	Settings int `json:"settings,omitempty"`
	// Restart is the number of the last change that requires a restart. A server started before it
	// restarts once it is a replica.
	Restart int `json:"restart,omitempty"`
	// Resync is the ID of an operation that requests a full sync. A replica restarts for it once, without its files.
	Resync string `json:"resync,omitempty"`
	// Recertify allows this sentinel to restart if its certificate is due for renewal.
	Recertify bool `json:"recertify,omitempty"`
	// Measure makes the agent report the server's Measurements for a rollout.
	Measure bool `json:"measure,omitempty"`
	// ModulesChange is set during a rollout in which the servers can have different modules.
	ModulesChange bool `json:"modules_change,omitempty"`
	// AwaitsModules is the number of a change that gives the server a module which a possible master already has. The
	// server is ineligible for promotion until it has restarted for that change.
	AwaitsModules int `json:"awaits_modules,omitempty"`
	// Unset lists the directives that settings changes removed from Config.
	Unset []string `json:"unset,omitempty"`
	// Cutover and Inherited are copied from the group's record. Agents keep Inherited only for a recovery.
	Cutover   Cutover            `json:"cutover,omitzero"`
	Inherited []InheritedAddress `json:"inherited,omitempty"`
}

// Member is one instance as its peers know it.
type Member struct {
	Node string `json:"node"`
	Addr Addr   `json:"addr"`
	// ID is a sentinel's myid, or a server's id in its cluster: 40 hex digits.
	ID string `json:"id,omitempty"`
	// Alias is a host name by which adopted replicas may follow this server.
	Alias string `json:"alias,omitempty"`
}

// Monitor holds a group's resolved Sentinel settings.
type Monitor struct {
	MasterName      string   `json:"master_name"`
	Quorum          int      `json:"quorum"`
	DownAfter       Duration `json:"down_after"`
	FailoverTimeout Duration `json:"failover_timeout"`
	ParallelSyncs   int      `json:"parallel_syncs"`
	Announce        string   `json:"announce"`
	// Change is the InstanceGoal.Change that last modified these settings. Each is applied to a
	// running sentinel once.
	Change int `json:"change,omitempty"`
	// OnCrash is empty for OnCrashFailover.
	OnCrash string `json:"on_crash,omitempty"`
	// OnIsolation is empty for OnIsolationPause.
	OnIsolation string `json:"on_isolation,omitempty"`
	// OnReplicaError and OnSlowDisk are those of the spec, and empty by default.
	OnReplicaError string `json:"on_replica_error,omitempty"`
	OnSlowDisk     string `json:"on_slow_disk,omitempty"`
	// LostAfter is 0 unless the agents detect a lost node; see DetectsLoss.
	LostAfter Duration `json:"lost_after,omitempty"`
	// Open is set if the sentinels require no password; see SentinelSpec.
	Open bool `json:"open,omitempty"`
	// Closing is set while open sentinels are being given a password, which they do not require yet. First, with Open,
	// they get their credentials and internal users. Then, without Open, redfleet logs in to them.
	Closing bool `json:"closing,omitempty"`
}

// AcceptsAnyone reports whether the sentinels accept clients without a password.
func (m Monitor) AcceptsAnyone() bool { return m.Open || m.Closing }

// SentinelPassword returns the given group password, or "" if the sentinels require none.
func (g *InstanceGoal) SentinelPassword(group string) string {
	if g.Monitor != nil && g.Monitor.Open {
		return ""
	}
	return group
}

// Seed holds the data needed only during bootstrap.
type Seed struct {
	// Master is the elected initial master.
	Master Addr `json:"master"`
	// Fresh is set if no node had data at the election, so an empty replica may be promotable
	// immediately (hazard S19).
	Fresh bool `json:"fresh,omitempty"`
	// Written is set once a server of a fresh group has reported a client's key. An empty server
	// may then have lost data (no-empty-master, hazard S19).
	Written bool `json:"written,omitempty"`
	// Await is the reason why first starts on this node must wait.
	Await string `json:"await,omitempty"`
	// Probe is the value that the master writes to ProbeKey and each replica
	// must show before the group serves.
	Probe string `json:"probe"`
}

// ProbeKey returns the only key that redfleet adds to a dataset, which exists only during
// bootstrap. In a cluster, the argument is the hash tag.
func ProbeKey(group string) string { return "redfleet:{" + group + "}:probe" }

func member(list []Member, node string) (Member, bool) {
	for _, m := range list {
		if m.Node == node {
			return m, true
		}
	}
	return Member{}, false
}

// NodesOf returns the members' nodes, in order.
func NodesOf(members []Member) (nodes []string) {
	for _, m := range members {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

// NodeAt returns the node of the member with an address, or "".
func NodeAt(members []Member, addr Addr) string {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.Addr == addr }); i >= 0 {
		return members[i].Node
	}
	return ""
}

// Server finds the group's redis instance on a node.
func (g *InstanceGoal) Server(node string) (Member, bool) { return member(g.Servers, node) }

// SentinelOn finds the group's sentinel on a node.
func (g *InstanceGoal) SentinelOn(node string) (Member, bool) { return member(g.Sentinels, node) }

// Control is the small record that every agent watches. It holds the fleet's identity and the
// committed epoch.
type Control struct {
	Format int `json:"format" view:"always"`
	// FleetID is the fleet's identity (hazard K8), made with the first plan.
	FleetID string `json:"fleet_id" view:"always"`
	// Committed is the epoch of the last complete plan. Goals with a higher epoch are not in effect
	// yet.
	Committed uint64 `json:"committed" view:"filtered"`
	// Recipient is the public fleet key, used to detect a wrong key before a node joins.
	Recipient string `json:"recipient,omitempty" view:"always"`
}

// NodesWithNewAddress returns the group's nodes whose address differs between before and g.
func (g *InstanceGoal) NodesWithNewAddress(before *InstanceGoal) (nodes []string) {
	was := slices.Concat(before.Servers, before.Sentinels)
	for _, m := range slices.Concat(g.Servers, g.Sentinels) {
		if old, known := member(was, m.Node); known && old.Addr.Host != m.Addr.Host && !slices.Contains(nodes, m.Node) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// Drain marks a node that may go down at any time until it is undrained. It is part of the goal, so
// the node also stores it.
type Drain struct {
	By string    `json:"by"`
	At time.Time `json:"at"`
}

// Drained reports whether node is drained.
func (st State) Drained(node string) bool { return st.Goals[node].Drained != nil }

// DrainedIn returns the sorted drained nodes that are assigned to run an instance of the group.
// While there are any, no other instance of the group may be stopped.
func (st State) DrainedIn(group string) (nodes []string) {
	for node, goal := range st.Goals {
		if goal.Drained != nil && slices.ContainsFunc(goal.Instances, func(g InstanceGoal) bool { return g.Group == group && g.Assigned == Running }) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// KnownNodes returns the sorted nodes that have a report or a goal.
func (st State) KnownNodes() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(st.Reports)), maps.Keys(st.Goals))
	slices.Sort(names)
	return slices.Compact(names)
}

package fleet

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// Spec is the desired configuration of a fleet. Only names are required; WithDefaults fills in the
// rest and Validate checks it.
type Spec struct {
	// Fleet identifies the fleet. Required.
	Fleet FleetSpec `toml:"fleet" json:"fleet" view:"nested"`
	// Groups lists the groups. A fleet that is about to adopt its groups has none.
	Groups []GroupSpec `toml:"group,omitempty" json:"groups" view:"filtered"`
}

// FleetSpec names the fleet; its records live under redfleet/<name>/ in Consul.
type FleetSpec struct {
	// Name is the fleet name. The records are stored in Consul under `redfleet/NAME/`. Required.
	Name string `toml:"name" json:"name" view:"always"`
}

// GroupSpec describes a master with its replicas and any sentinels, or a cluster.
//
// See KeyClass for the `class` and `protocol` tags.
type GroupSpec struct {
	// Name is the group name, unique in the fleet. Required.
	Name string `toml:"name" json:"name" class:"fixed"`
	// Topology is one of `"sentinel"`, `"cluster"` or `"replication"`, which has no automatic
	// failover. Default: `"sentinel"`.
	Topology Topology `toml:"topology,omitempty" json:"topology" class:"shape"`
	// Engine is one of `"redis"` or `"valkey"`, or [a table with a
	// version](docs/reference/spec.md#groupengine). Default: `"redis"`.
	Engine string `toml:"engine,omitempty" json:"engine" class:"settings"`
	// Nodes is the list of the nodes that run the servers. Required without `place`.
	Nodes []string `toml:"nodes" json:"nodes" class:"shape,size"`
	// Place selects the nodes [by label](docs/reference/spec.md#groupplace) instead.
	Place *Placement `toml:"place,omitempty" json:"-" class:"fixed"`
	// Port is the server port. In a cluster, the port of the first instance on each node. Default: the port that
	// the group has, or for a new group `6379`, or a free one if that is taken.
	Port int `toml:"port,omitzero" json:"port" class:"fixed"`
	// Password is the [source of the password](docs/reference/spec.md#grouppassword). A new group
	// always has a password. Default: `{ generate = true }`.
	Password PasswordSpec `toml:"password,omitempty" json:"password" class:"initial"`
	// Service is the Consul service name, unique in the fleet. The supplied ACL policies only allow
	// names that start with the fleet name. Default: `"FLEET-GROUP"`.
	Service string `toml:"service,omitempty" json:"service" class:"shape"`
	// Prefer is the node to elect as the first master, unless existing data decides the election.
	// Not allowed with `place` or in a cluster.
	Prefer string `toml:"prefer,omitempty" json:"prefer,omitempty" class:"shape,initial"`
	// TLS is the [TLS mode](docs/security/tls.md), one of `"off"`, `"both"` (plaintext and TLS) or
	// `"on"` (TLS only). Default: the mode that the group has, or `"off"`, or with `deploy` what hosts.toml requires.
	//
	// "off" is stored as "".
	TLS TLSStage `toml:"tls,omitempty" json:"tls,omitempty" class:"tls"`
	// TLSPort is the TLS port in mode `"both"` and during a change of mode. Default: `port` + 500.
	//
	// Read it with SecondPort.
	TLSPort int `toml:"tls_port,omitzero" json:"tls_port,omitempty" class:"tls"`
	// OnCrash is the response to a crash of the master process, one of `"failover"` or `"restart"`.
	// Sentinel groups only. `"failover"` requests a failover immediately if `down_after` is at
	// least 3s and a replica is in sync. `"restart"` tries to restart the master in place, which
	// needs a `down_after` of at least 5s to succeed reliably. Default: `"failover"`.
	OnCrash string `toml:"on_crash,omitempty" json:"on_crash,omitempty" class:"shape"`
	// OnIsolation is what a master does if it is [cut off from its group](docs/operations/guarantees.md#two-masters), one of
	// `"pause"` or `"continue"`. With `"continue"`, it acknowledges writes that are lost when the partition heals.
	// Sentinel groups only. Caches never pause. Default: `"pause"`.
	//
	// "pause" is stored as "".
	OnIsolation string `toml:"on_isolation,omitempty" json:"on_isolation,omitempty" class:"shape" protocol:"7"`
	// OnDrift is the policy for manually changed settings, one of `"leave"` or `"revert"`. Default:
	// `"leave"`.
	OnDrift string `toml:"on_drift,omitempty" json:"on_drift,omitempty" class:"drift"`
	// ReplaceAfter is how long a node must be dead before a [spare replaces
	// it](docs/guides/maintenance.md#replace-dead-nodes-automatically), at least 10s. Default: off.
	ReplaceAfter Duration `toml:"replace_after,omitzero" json:"replace_after,omitempty" class:"policy"`
	// ReplaceOntoSurvivors lets `replace_after` rebuild a dead node's servers on the other nodes if no spare is
	// suitable. Cluster only. Default: `false`.
	ReplaceOntoSurvivors bool `toml:"replace_onto_survivors,omitempty" json:"replace_onto_survivors,omitempty" class:"policy"`
	// PromoteAfter is how long a replica waits for its master's node after a [cold
	// start](docs/operations/disaster-recovery.md#a-masters-node-does-not-return) before it takes over, at least 10s.
	// Cluster only. Default: off.
	PromoteAfter Duration `toml:"promote_after,omitzero" json:"promote_after,omitempty" class:"policy"`
	// PreferredMaster says [where the master belongs](docs/reference/spec.md#grouppreferred_master).
	PreferredMaster PreferredMasterSpec `toml:"preferred_master,omitempty" json:"preferred_master,omitzero" class:"policy"`
	// AnnounceZone sets each server's `availability-zone` to the zone of its node, if the engine has that directive.
	// Default: `false`.
	AnnounceZone bool `toml:"announce_zone,omitempty" json:"announce_zone,omitempty" class:"policy"`
	// Durability is the guarantee for acknowledged writes, one of `"fast"`, `"bounded"`, `"acknowledged"` or
	// `"synchronous"`. All but the first need a replica, and the last needs three servers and a proxy. See
	// [Guarantees](docs/operations/guarantees.md). Without this key, an existing group keeps its level. Default:
	// `"synchronous"` for a [new group that can have it](docs/guides/synchronous.md#the-default-level), otherwise `"fast"`.
	Durability Durability `toml:"durability,omitempty" json:"durability,omitempty" class:"settings,delegated"`
	// MaxLag limits the writes to an isolated master, which stops accepting writes within this time
	// plus one second. Whole seconds from 3s to 1h. Not allowed with `"fast"`. Default: `"10s"`.
	MaxLag Duration `toml:"max_lag,omitzero" json:"max_lag,omitempty" class:"settings,delegated"`
	// OnReplicaError is what a replica of a synchronous group does if a write from its master fails, one of `"exit"`
	// or `"resync"`. `"resync"` is a [weaker promise](docs/guides/modules.md) for modules that replicate their
	// errors. Default: `"exit"`.
	//
	// "exit" is stored as "".
	OnReplicaError string `toml:"on_replica_error,omitempty" json:"on_replica_error,omitempty" class:"shape"`
	// OnSlowDisk is what a synchronous group does if its master's disk is [much slower](docs/guides/synchronous.md)
	// than a replica's, one of `"failover"` or `"stay"`. Default: `"failover"`.
	//
	// "failover" is stored as "".
	OnSlowDisk string `toml:"on_slow_disk,omitempty" json:"on_slow_disk,omitempty" class:"shape"`
	// Sentinel configures the [sentinels](docs/reference/spec.md#groupsentinel).
	Sentinel SentinelSpec `toml:"sentinel,omitempty" json:"sentinel" class:"shape"`
	// Shards is the number of shards, at least 3. Cluster only. See the [cluster
	// limits](docs/reference/limits.md#groups). Default: `3`.
	Shards int `toml:"shards,omitzero" json:"shards,omitempty" class:"size"`
	// Replicas is the number of replicas per shard. With 0, no failover is possible. Cluster only.
	// Default: `1`.
	Replicas *int `toml:"replicas,omitempty" json:"replicas,omitempty" class:"size"`
	// Instances is the maximum number of instances per node, from 1 to 8. Cluster only. Default:
	// depends on cores and memory.
	Instances int `toml:"instances,omitzero" json:"instances,omitempty" class:"size"`
	// Cluster configures [failure detection and redirects](docs/reference/spec.md#groupcluster) in
	// a cluster.
	Cluster ClusterSpec `toml:"cluster,omitempty" json:"cluster,omitzero"`
	// Config sets [redis.conf directives](docs/reference/spec.md#groupconfig).
	Config Directives `toml:"config,omitempty" json:"config,omitempty" class:"settings,delegated"`
	// Modules lists the [modules](docs/guides/modules.md) by name, each optionally followed by its
	// arguments, as in `["rejson", "redisbloom INITIAL_SIZE 400"]`.
	Modules []string `toml:"modules,omitempty" json:"modules,omitempty" class:"settings"`
	// Users lists the [application users](docs/reference/spec.md#groupuser).
	Users []UserSpec `toml:"user,omitempty" json:"users,omitempty" class:"users"`
	// DefaultUser [restricts the `default` user](docs/reference/spec.md#groupdefault_user).
	DefaultUser *DefaultUserSpec `toml:"default_user,omitempty" json:"default_user,omitempty" class:"users"`
	// OwnUsers makes redfleet authenticate with [dedicated ACL users](docs/security/users.md).
	// Default: `true` if the group has users, unless it has a `site` without TLS.
	//
	// Read it with WantsOwnUsers.
	OwnUsers *bool `toml:"own_users,omitempty" json:"own_users,omitempty" class:"users"`
	// Backup sets the [backup store and schedule](docs/reference/spec.md#groupbackup).
	Backup BackupSpec `toml:"backup,omitempty" json:"backup,omitzero" class:"backup"`
	// Certificates configures the [certificates](docs/reference/spec.md#groupcertificates) of a TLS
	// group.
	Certificates CertificatesSpec `toml:"certificates,omitempty" json:"certificates,omitzero" class:"certificates"`
	// Site pairs the group with [one in another fleet](docs/reference/spec.md#groupsite).
	Site *SiteSpec `toml:"site,omitempty" json:"site,omitempty" class:"site"`
	// EngineVersion and EngineInstall are the rest of an EngineSpec, which a file writes as a table.
	EngineVersion string `toml:"-" json:"engine_version,omitempty" class:"settings"`
	EngineInstall string `toml:"-" json:"engine_install,omitempty" class:"settings"`
}

// Part describes a group's instances of one kind: one per node, all on the same port.
type Part struct {
	Kind  Kind
	Nodes []string
	Port  int
}

// PasswordSpec selects the source of a password. The coordinator generates it by default. `redfleet
// apply` reads File and encrypts it with the fleet key before it leaves the operator's host.
type PasswordSpec struct {
	// Generate makes the coordinator generate the password. Default: `true` without `file`.
	Generate bool `toml:"generate,omitempty" json:"generate,omitempty"`
	// File is the file with your own password. `apply` reads it and encrypts the password.
	File string `toml:"file,omitempty" json:"file,omitempty"`
}

// SentinelSpec sets the sentinels of a group. Times are those of sentinel.conf.
type SentinelSpec struct {
	// Nodes are the nodes that run a sentinel. A count other than 3, 5 or 7 causes a warning.
	// Default: the first 7, 5 or 3 nodes of the group, or all if there are fewer.
	Nodes []string `toml:"nodes,omitempty" json:"nodes,omitempty"`
	// Port is the Sentinel port. Default: the port that the group has, or `26379`, or a free one if that is taken.
	Port int `toml:"port,omitzero" json:"port,omitempty"`
	// MasterName is the name that clients look up. May contain letters, digits, `.`, `-` and `_`.
	// Default: the group name.
	MasterName string `toml:"master_name,omitempty" json:"master_name,omitempty"`
	// Quorum is the number of sentinels that must agree that the master is down. Default: a
	// majority.
	Quorum int `toml:"quorum,omitzero" json:"quorum,omitempty"`
	// DownAfter is Sentinel's `down-after-milliseconds`, from 100ms to 1h. Default: `"5s"`.
	DownAfter Duration `toml:"down_after,omitzero" json:"down_after,omitempty"`
	// LostAfter is how long the master's entire node may be silent before an [early
	// failover](docs/internals/failover.md#a-lost-node), from 500ms to a quarter of `down_after`. A synchronous
	// group also applies it to replicas, and accepts any longer time. Default: off. In a synchronous group, `"1s"` for
	// an unreachable server and `"30s"` for a busy master.
	LostAfter Duration `toml:"lost_after,omitzero" json:"lost_after,omitempty"`
	// FailoverTimeout is Sentinel's `failover-timeout`, from 1s to 1h. Default: `"60s"`.
	FailoverTimeout Duration `toml:"failover_timeout,omitzero" json:"failover_timeout,omitempty"`
	// ParallelSyncs is Sentinel's `parallel-syncs`. Default: `1`.
	ParallelSyncs int `toml:"parallel_syncs,omitzero" json:"parallel_syncs,omitempty"`
	// Announce is one of `"address"` or `"hostname"`, which announces each node's
	// `announce_hostname`. Default: `"address"`.
	Announce string `toml:"announce,omitempty" json:"announce,omitempty"`
	// Open disables the sentinels' password, so anyone who can reach them can reconfigure them.
	// Intended for [adopted groups](docs/guides/migration.md). Removing it is permanent. Default: `false`.
	Open bool `toml:"open,omitempty" json:"open,omitempty"`
	// Closing is Monitor.Closing of the running group. It is not a setting.
	Closing bool `toml:"-" json:"-"`
}

// What happens when the process of a group's master dies.
const (
	// OnCrashFailover makes the master's agent request a failover immediately if its preconditions
	// are met. Otherwise Sentinel detects the failure.
	OnCrashFailover = "failover"
	// OnCrashRestart restarts the server as master if it can return before a sentinel marks it
	// down. Otherwise Sentinel fails over.
	OnCrashRestart = "restart"
)

// MinEvidence is the shortest down-after at which an agent requests a failover. A request can be
// 2 s late, the TILT threshold (hazard S16) or the hello interval, and must not collide with the
// sentinels' own failover (hazard S18).
const MinEvidence = Duration(3 * time.Second)

// MinRestart is the shortest down-after with which a crashed master can be back in
// time: systemd waits 1 s, the sentinels connect again within another one, and the
// last answer may be 1 s old.
const MinRestart = Duration(5 * time.Second)

// How instances make themselves known to each other (hazard S11).
const (
	AnnounceAddress  = "address"
	AnnounceHostname = "hostname"
)

// Directives are settings of the engine by name; each value is one line of the
// configuration file after the directive's name ("save" may have several).
type Directives map[string][]string

// UnmarshalTOML takes a table whose values are strings, integers, booleans
// ("yes"/"no" in the file), or lists of these.
func (d *Directives) UnmarshalTOML(v any) error {
	table, ok := v.(map[string]any)
	if !ok {
		return fmt.Errorf("config must be a table of directives, found %T", v)
	}
	out := make(Directives, len(table))
	for name, raw := range table {
		values, err := directiveValues(raw)
		if err != nil {
			return fmt.Errorf("config directive %q: %w", name, err)
		}
		out[name] = values
	}
	*d = out
	return nil
}

func directiveValues(raw any) ([]string, error) {
	switch v := raw.(type) {
	case string:
		return []string{v}, nil
	case int64:
		return []string{strconv.FormatInt(v, 10)}, nil
	case float64:
		return []string{strconv.FormatFloat(v, 'f', -1, 64)}, nil
	case bool:
		if v {
			return []string{"yes"}, nil
		}
		return []string{"no"}, nil
	case []any:
		var out []string
		for _, item := range v {
			one, err := directiveValues(item)
			if err != nil {
				return nil, err
			}
			out = append(out, one...)
		}
		return out, nil
	default:
		return nil, fmt.Errorf("expected a string, a number, true or false, or a list of these, found %T", raw)
	}
}

// Names returns the sorted directive names.
func (d Directives) Names() []string {
	names := slices.AppendSeq(make([]string, 0, len(d)), maps.Keys(d))
	slices.Sort(names)
	return names
}

// Group finds a group by name.
func (s *Spec) Group(name string) (GroupSpec, bool) {
	for _, g := range s.Groups {
		if g.Name == name {
			return g, true
		}
	}
	return GroupSpec{}, false
}

// SpecRecord is the Spec as stored in Consul. The CLI writes it, or the leader on behalf of a group
// admin.
type SpecRecord struct {
	Format int  `json:"format" view:"always"`
	Spec   Spec `json:"spec" view:"nested"`
	// Passwords holds the passwords read from files, encrypted with the fleet key (base64 of an age
	// file). Keys are group names or results of UserPassword.
	Passwords map[string]string `json:"passwords,omitempty" view:"never"`
	// InitialMaster resolves undecided elections, by group.
	InitialMaster map[string]string `json:"initial_master,omitempty" view:"filtered"`
	// Adopt marks, by group, those that `redfleet adopt` takes over as they run.
	Adopt map[string]Adoption `json:"adopt,omitempty" view:"filtered"`
}

// Of returns the record restricted to group g.
func (r SpecRecord) Of(g GroupSpec) SpecRecord {
	return SpecRecord{Format: r.Format, Spec: Spec{Fleet: r.Spec.Fleet, Groups: []GroupSpec{g}},
		Passwords: entryOf(r.Passwords, g.Name), InitialMaster: entryOf(r.InitialMaster, g.Name), Adopt: entryOf(r.Adopt, g.Name)}
}

// entryOf returns a map with only m's entry for key, or nil if there is none.
func entryOf[V any](m map[string]V, key string) map[string]V {
	if v, ok := m[key]; ok {
		return map[string]V{key: v}
	}
	return nil
}

// KeepFilePasswords records the encrypted passwords of s that g reads from files, as apply does.
func (r *SpecRecord) KeepFilePasswords(g GroupSpec, s Secret) {
	if g.Password.File != "" {
		r.Passwords[g.Name] = s.Sealed
	}
	for _, u := range g.Users {
		if own, found := s.OfUser(u.Name); found && u.Password.File != "" {
			r.Passwords[UserPassword(g.Name, u.Name)] = own.Sealed
		}
	}
}

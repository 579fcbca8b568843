package fleet

import (
	"fmt"
	"sort"
	"strconv"
	"strings"
	"time"
)

// Spec is the desired configuration of a fleet. Only names are required; WithDefaults fills in the
// rest and Validate checks it.
type Spec struct {
	Fleet  FleetSpec   `toml:"fleet" json:"fleet"`
	Groups []GroupSpec `toml:"group,omitempty" json:"groups"`
}

// FleetSpec names the fleet; its records live under redfleet/<name>/ in Consul.
type FleetSpec struct {
	Name string `toml:"name" json:"name"`
}

// GroupSpec describes a master with its replicas and any sentinels, or a cluster.
type GroupSpec struct {
	Name     string       `toml:"name" json:"name"`
	Topology Topology     `toml:"topology,omitempty" json:"topology"`
	Engine   string       `toml:"engine,omitempty" json:"engine"`
	Nodes    []string     `toml:"nodes" json:"nodes"`
	Place    *Placement   `toml:"place,omitempty" json:"-"`
	Port     int          `toml:"port,omitzero" json:"port"`
	Password PasswordSpec `toml:"password,omitempty" json:"password"`
	Service  string       `toml:"service,omitempty" json:"service"`
	Prefer   string       `toml:"prefer,omitempty" json:"prefer,omitempty"`
	// TLS is off (stored as ""), both or on. TLSPort is the servers' second port; see SecondPort.
	TLS     Stage `toml:"tls,omitempty" json:"tls,omitempty"`
	TLSPort int   `toml:"tls_port,omitzero" json:"tls_port,omitempty"`
	// OnCrash is what happens when the master's process dies; with sentinels only.
	OnCrash string `toml:"on_crash,omitempty" json:"on_crash,omitempty"`
	// OnDrift is the policy for manually changed settings.
	OnDrift string `toml:"on_drift,omitempty" json:"on_drift,omitempty"`
	// Durability is the guarantee for acknowledged writes. A partitioned master accepts writes for
	// at most MaxLag plus one second; Fast has no limit.
	Durability Durability   `toml:"durability,omitempty" json:"durability,omitempty"`
	MaxLag     Duration     `toml:"max_lag,omitzero" json:"max_lag,omitempty"`
	Sentinel   SentinelSpec `toml:"sentinel,omitempty" json:"sentinel"`
	// Shards and Replicas (per shard) size a cluster. Instances limits the instances per node; 0
	// means as many as cores and memory allow.
	Shards    int         `toml:"shards,omitzero" json:"shards,omitempty"`
	Replicas  *int        `toml:"replicas,omitempty" json:"replicas,omitempty"`
	Instances int         `toml:"instances,omitzero" json:"instances,omitempty"`
	Cluster   ClusterSpec `toml:"cluster,omitempty" json:"cluster,omitzero"`
	Config    Directives  `toml:"config,omitempty" json:"config,omitempty"`
	// Users lists the application users. OwnUsers enables redfleet's internal users; see
	// WantsOwnUsers.
	Users    []UserSpec `toml:"user,omitempty" json:"users,omitempty"`
	OwnUsers *bool      `toml:"own_users,omitempty" json:"own_users,omitempty"`
	// Backup sets the backup store and schedule.
	Backup BackupSpec `toml:"backup,omitempty" json:"backup,omitzero"`
	// Certificates applies if the group uses TLS.
	Certificates CertificatesSpec `toml:"certificates,omitempty" json:"certificates,omitzero"`
	// Site is set if the group is shared with another fleet.
	Site *SiteSpec `toml:"site,omitempty" json:"site,omitempty"`
	// EngineVersion and EngineInstall are the rest of an EngineSpec, which a file writes as a table.
	EngineVersion string `toml:"-" json:"engine_version,omitempty"`
	EngineInstall string `toml:"-" json:"engine_install,omitempty"`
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
	Generate bool   `toml:"generate,omitempty" json:"generate,omitempty"`
	File     string `toml:"file,omitempty" json:"file,omitempty"`
}

// SentinelSpec sets the sentinels of a group. Times are those of sentinel.conf.
type SentinelSpec struct {
	Nodes           []string `toml:"nodes,omitempty" json:"nodes,omitempty"`
	Port            int      `toml:"port,omitzero" json:"port,omitempty"`
	MasterName      string   `toml:"master_name,omitempty" json:"master_name,omitempty"`
	Quorum          int      `toml:"quorum,omitzero" json:"quorum,omitempty"`
	DownAfter       Duration `toml:"down_after,omitzero" json:"down_after,omitempty"`
	FailoverTimeout Duration `toml:"failover_timeout,omitzero" json:"failover_timeout,omitempty"`
	ParallelSyncs   int      `toml:"parallel_syncs,omitzero" json:"parallel_syncs,omitempty"`
	Announce        string   `toml:"announce,omitempty" json:"announce,omitempty"`
	// Open disables the sentinels' password, for adopted groups whose clients send none.
	Open bool `toml:"open,omitempty" json:"open,omitempty"`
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

// LeastEvidence is the shortest down-after at which an agent requests a failover. A request can be
// 2 s late, the TILT threshold (hazard S16) or the hello interval, and must not collide with the
// sentinels' own failover (hazard S18).
const LeastEvidence = Duration(3 * time.Second)

// LeastRestart is the shortest down-after with which a crashed master can be back in
// time: systemd waits 1 s, the sentinels connect again within another one, and the
// last answer may be 1 s old.
const LeastRestart = Duration(5 * time.Second)

// How instances make themselves known to each other (hazard S11).
const (
	AnnounceAddress  = "address"
	AnnounceHostname = "hostname"
)

// Duration is a time.Duration that text files write as "5s".
type Duration time.Duration

// UnmarshalText reads Go's notation, as in "500ms", "5s" or "1m30s".
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil {
		return fmt.Errorf("%q is not a valid duration; use a value such as 500ms, 5s or 1m30s", b)
	}
	*d = Duration(v)
	return nil
}

// MarshalText writes Go's notation.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// String formats d without trailing zero units: "1m", not "1m0s".
func (d Duration) String() string {
	s := time.Duration(d).String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Std returns d as a time.Duration.
func (d Duration) Std() time.Duration { return time.Duration(d) }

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
	names := make([]string, 0, len(d))
	for name := range d {
		names = append(names, name)
	}
	sort.Strings(names)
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
	Format int  `json:"format"`
	Spec   Spec `json:"spec"`
	// Passwords holds the passwords read from files, encrypted with the fleet key (base64 of an age
	// file). Keys are group names or results of UserPassword.
	Passwords map[string]string `json:"passwords,omitempty"`
	// InitialMaster resolves undecided elections, by group.
	InitialMaster map[string]string `json:"initial_master,omitempty"`
	// Adopt marks, by group, those that `redfleet adopt` takes over as they run.
	Adopt map[string]Adoption `json:"adopt,omitempty"`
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

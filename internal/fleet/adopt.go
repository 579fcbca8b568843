package fleet

import "slices"

// Unmanaged is a server or sentinel that runs under an unmanaged unit, such as the distribution's
// redis-server.service. Agents report it for `redfleet adopt`. Passwords appear only as digests
// keyed with the fleet key, which can only be compared for equality (promise secrets-stay-secret).
type Unmanaged struct {
	Unit string `json:"unit"`
	Kind Kind   `json:"kind"`
	// Addr is the node's address with the port on which it listens.
	Addr    Addr   `json:"addr"`
	Engine  string `json:"engine,omitempty"`
	Version string `json:"version,omitempty"`
	// Conf is the configuration file and Dir the data directory.
	Conf string `json:"conf,omitempty"`
	Dir  string `json:"dir,omitempty"`
	// Program is the binary, if it is not the distribution's.
	Program string `json:"program,omitempty"`
	// Socket is the Unix socket for local clients.
	Socket Socket `json:"socket,omitzero"`
	// Bind is the value for Origin.Bind.
	Bind string `json:"bind,omitempty"`
	// DroppedLimits names the limits of its unit, such as MemoryMax, that redfleet's unit lacks. It is keyed by the name
	// of the group, because that unit's name depends on it. The key "" stands for all other names.
	DroppedLimits map[string][]string `json:"dropped_limits,omitempty"`
	// Refused lists the reasons why the instance cannot be adopted.
	Refused []string `json:"refused,omitempty"`
	// Warned lists what the instance would lose on adoption.
	Warned []string `json:"warned,omitempty"`
	// Users lists the ACL users, by name.
	Users []UnmanagedUser `json:"users,omitempty"`
	// TLS is set if Addr is a TLS port.
	TLS *UnmanagedTLS `json:"tls,omitempty"`
	// Password is the digest of the default user's password, if it has one.
	Password string             `json:"password,omitempty"`
	Redis    *UnmanagedRedis    `json:"redis,omitempty"`
	Sentinel *UnmanagedSentinel `json:"sentinel,omitempty"`
}

// Socket is a Unix socket with its owner and mode.
type Socket struct {
	Path string `json:"path"`
	UID  uint32 `json:"uid"`
	GID  uint32 `json:"gid"`
	Mode uint32 `json:"mode"`
}

// SocketHost is the address to which an adopted Unix socket is forwarded. The node's own address
// can change, and another server may use the port on 127.0.0.1.
const SocketHost = "127.0.63.79"

// OwnAddress stands for the node's address in Origin.Bind, because that can change.
const OwnAddress = "address"

// UnmanagedRedis is the state of an unmanaged server.
type UnmanagedRedis struct {
	Role   Role   `json:"role"`
	ReplID string `json:"replid"`
	// Master and LinkUp are set for a replica.
	Master Addr `json:"master,omitzero"`
	LinkUp bool `json:"link_up,omitempty"`
	// Alias is the host name configured for Master, if any.
	Alias string `json:"alias,omitempty"`
	// MasterAuth is the digest of masterauth, if set.
	MasterAuth string `json:"masterauth,omitempty"`
	// MasterUser is masteruser, unless that is default. MasterAuth is then comparable with UnmanagedUser.Digests.
	MasterUser string `json:"masteruser,omitempty"`
	// Priority is the replica-priority.
	Priority int `json:"priority,omitempty"`
	// Config holds the settings that differ from redfleet's defaults.
	Config Directives `json:"config,omitempty"`
	// Cluster is set for a cluster instance.
	Cluster *UnmanagedCluster `json:"cluster,omitempty"`
}

// UnmanagedCluster is an unmanaged server's view of its cluster. The first fields are as in
// ClusterReport.
type UnmanagedCluster struct {
	ID      string `json:"id"`
	OK      bool   `json:"ok"`
	Follows string `json:"follows,omitempty"`
	Slots   Slots  `json:"slots,omitempty"`
	Open    Slots  `json:"open,omitempty"`
	Map     string `json:"map"`
	// Peers lists all other known instances.
	Peers       []UnmanagedPeer `json:"peers,omitempty"`
	NodeTimeout Duration        `json:"node_timeout"`
	// File is the path of its nodes.conf.
	File string `json:"file"`
	// Hostname is the name to which it redirects clients, or empty if it redirects them to addresses.
	Hostname string `json:"hostname,omitempty"`
}

// UnmanagedPeer is one instance of a cluster as another knows it.
type UnmanagedPeer struct {
	ID   string `json:"id"`
	Addr Addr   `json:"addr"`
	// Silent is set if the peer does not respond on the cluster bus.
	Silent bool `json:"silent,omitempty"`
}

// UnmanagedSentinel is the state of an unmanaged sentinel.
type UnmanagedSentinel struct {
	MyID    string            `json:"myid"`
	Masters []UnmanagedMaster `json:"masters,omitempty"`
	// Watches counts all monitored masters, including those that are already adopted or do not fit
	// in the report. Agents that cannot adopt from shared sentinels omit it.
	Watches int `json:"watches,omitempty"`
	// Clients lists the first few client hosts of a shared sentinel.
	Clients []string `json:"clients,omitempty"`
}

// UnmanagedMaster is a master that an unmanaged sentinel monitors.
type UnmanagedMaster struct {
	Name            string   `json:"name"`
	Addr            Addr     `json:"addr"`
	Quorum          int      `json:"quorum"`
	DownAfter       Duration `json:"down_after"`
	FailoverTimeout Duration `json:"failover_timeout"`
	ParallelSyncs   int      `json:"parallel_syncs"`
	// AuthPass is the digest of auth-pass, if set.
	AuthPass string `json:"authpass,omitempty"`
	// AuthUser is auth-user, like UnmanagedRedis.MasterUser.
	AuthUser string `json:"authuser,omitempty"`
	// Flags are the master's Sentinel flags, such as "s_down,master".
	Flags string `json:"flags,omitempty"`
	// Replicas and Peers are those that the sentinel lists, whatever their state.
	Replicas []Addr `json:"replicas,omitempty"`
	Peers    []Addr `json:"peers,omitempty"`
}

// Adoption describes an existing deployment that is taken over while it runs. `redfleet adopt`
// writes it with the spec, and the coordinator copies it into the group record.
type Adoption struct {
	Instances []AdoptedInstance `json:"instances"`
	// Shared is set if the sentinels also monitor other masters. They stay unmanaged and are not in
	// Instances. It is cleared once none of them monitors the group.
	Shared *Shared `json:"shared,omitempty"`
	// TLS is set in the spec for a group with TLS. It goes into the group's secret, not its record.
	TLS *TLSAdoption `json:"tls,omitempty"`
	// Secured is set if the group was adopted with ACL users or TLS.
	Secured bool `json:"secured,omitempty"`
	// SentinelPassword is set if the sentinels have a separate password. The operation carries it to Secret.Sentinel in
	// Rotation.Sealed, because the spec is kept permanently.
	SentinelPassword bool `json:"sentinel_password,omitempty"`
}

// AdoptedInstance is one instance of an adopted group.
type AdoptedInstance struct {
	Node string `json:"node"`
	Kind Kind   `json:"kind"`
	Addr Addr   `json:"addr"`
	// MyID is the sentinel ID, which is preserved (promise sentinel-state-kept), or the cluster
	// node ID.
	MyID string `json:"myid,omitempty"`
	From Origin `json:"from"`
	// Alias is set for a master; see Member.
	Alias string `json:"alias,omitempty"`
}

// Origin is the unit, configuration file and data directory that an adopted instance uses until its
// next restart.
type Origin struct {
	Unit string `json:"unit"`
	Conf string `json:"conf"`
	Dir  string `json:"dir"`
	// Nodes is the path of its nodes.conf, in a cluster.
	Nodes string `json:"nodes,omitempty"`
	// Socket is kept for its clients after the move.
	Socket Socket `json:"socket,omitzero"`
	// Bind lists the addresses on which the instance keeps listening, as in its bind directive, with OwnAddress for that
	// of the node. If it is empty, the node's bind setting applies.
	Bind string `json:"bind,omitempty"`
	// Certificate names the operator's files, which are still read after the move; see AdoptedTLS.
	Certificate CertificateFiles `json:"certificate,omitzero"`
	// Moved is set once the instance has run under redfleet's unit, so a replacement host with the
	// same node name has nothing to migrate.
	Moved bool `json:"moved,omitempty"`
}

// Instance returns the adopted instance of the given kind on node, or nil.
func (a *Adoption) Instance(node string, kind Kind) *AdoptedInstance {
	if a == nil {
		return nil
	}
	i := slices.IndexFunc(a.Instances, func(x AdoptedInstance) bool { return x.Node == node && x.Kind == kind })
	if i < 0 {
		return nil
	}
	return &a.Instances[i]
}

// Sharing returns a.Shared, or nil if a is nil.
func (a *Adoption) Sharing() *Shared {
	if a == nil {
		return nil
	}
	return a.Shared
}

// Member returns the adopted cluster instance with the given ID, or nil.
func (a *Adoption) Member(id string) *AdoptedInstance {
	if a == nil {
		return nil
	}
	i := slices.IndexFunc(a.Instances, func(x AdoptedInstance) bool { return x.MyID == id })
	if i < 0 {
		return nil
	}
	return &a.Instances[i]
}

// MoveAdvice is the advice for a change that needs all adopted instances of a group under redfleet's units.
func MoveAdvice(group string) string {
	return "first move the group to redfleet's units: redfleet restart " + group
}

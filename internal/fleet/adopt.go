package fleet

import "slices"

// Foreign is a server or a sentinel that runs on a node under a unit that
// redfleet did not bring, such as the distribution's redis-server.service. It is
// in its node's report for `redfleet adopt`, which takes over what such units run.
// No password is in it (promise secrets-stay-secret): what stands for one is a
// digest under the fleet's key, good for nothing but to tell equal from different.
type Foreign struct {
	Unit string `json:"unit"`
	Kind Kind   `json:"kind"`
	// Addr is the node's address with the port on which it listens.
	Addr    Addr   `json:"addr"`
	Engine  string `json:"engine,omitempty"`
	Version string `json:"version,omitempty"`
	// Conf is its configuration file, Dir its data folder.
	Conf string `json:"conf,omitempty"`
	Dir  string `json:"dir,omitempty"`
	// Program is what it runs, where that is not the distribution's.
	Program string `json:"program,omitempty"`
	// Socket is where local clients reach it too.
	Socket Socket `json:"socket,omitzero"`
	// Refused says what keeps redfleet from running it, a clause for each.
	Refused []string `json:"refused,omitempty"`
	// Warned says what it has now and would not have as redfleet's.
	Warned []string `json:"warned,omitempty"`
	// Password stands for its requirepass; empty: it asks for none.
	Password string           `json:"password,omitempty"`
	Redis    *ForeignRedis    `json:"redis,omitempty"`
	Sentinel *ForeignSentinel `json:"sentinel,omitempty"`
}

// Socket is a unix socket, and who may use it.
type Socket struct {
	Path string `json:"path"`
	UID  uint32 `json:"uid"`
	GID  uint32 `json:"gid"`
	Mode uint32 `json:"mode"`
}

// SocketHost is where the connections to a socket that is kept are passed on to. It stays when the machine gets another
// address; on 127.0.0.1 another server may have the port.
const SocketHost = "127.0.63.79"

// ForeignRedis is what a foreign server says of itself.
type ForeignRedis struct {
	Role   Role   `json:"role"`
	ReplID string `json:"replid"`
	// Master and LinkUp are a replica's.
	Master Addr `json:"master,omitzero"`
	LinkUp bool `json:"link_up,omitempty"`
	// Alias is the host name by which it follows Master, where it does.
	Alias string `json:"alias,omitempty"`
	// MasterAuth stands for its masterauth; empty: it has none.
	MasterAuth string `json:"masterauth,omitempty"`
	// Config are the settings by which it differs from one that redfleet makes.
	Config Directives `json:"config,omitempty"`
	// Cluster is there for an instance of one.
	Cluster *ForeignCluster `json:"cluster,omitempty"`
}

// ForeignCluster is what a foreign server says of its cluster. The first fields are as in a ClusterReport.
type ForeignCluster struct {
	ID      string `json:"id"`
	OK      bool   `json:"ok"`
	Follows string `json:"follows,omitempty"`
	Slots   Slots  `json:"slots,omitempty"`
	Open    Slots  `json:"open,omitempty"`
	Map     string `json:"map"`
	// Peers are all others that it knows.
	Peers       []ForeignPeer `json:"peers,omitempty"`
	NodeTimeout Duration      `json:"node_timeout"`
	// File is the path of its nodes.conf.
	File string `json:"file"`
}

// ForeignPeer is one instance of a cluster as another knows it.
type ForeignPeer struct {
	ID   string `json:"id"`
	Addr Addr   `json:"addr"`
	// Silent: it does not answer on the bus.
	Silent bool `json:"silent,omitempty"`
}

// ForeignSentinel is what a foreign sentinel says of itself.
type ForeignSentinel struct {
	MyID    string          `json:"myid"`
	Masters []ForeignMaster `json:"masters,omitempty"`
	// Watches counts its masters, also those that are adopted already or have no room in the report. An
	// agent that cannot take a group from shared sentinels leaves it out.
	Watches int `json:"watches,omitempty"`
	// Clients are the first few hosts from which clients are connected, where it is shared.
	Clients []string `json:"clients,omitempty"`
}

// ForeignMaster is one master that a foreign sentinel watches.
type ForeignMaster struct {
	Name            string   `json:"name"`
	Addr            Addr     `json:"addr"`
	Quorum          int      `json:"quorum"`
	DownAfter       Duration `json:"down_after"`
	FailoverTimeout Duration `json:"failover_timeout"`
	ParallelSyncs   int      `json:"parallel_syncs"`
	// AuthPass stands for what it shows the servers; empty: nothing.
	AuthPass string `json:"authpass,omitempty"`
	// Flags are the sentinel's own of the master: "master", "s_down,master" …
	Flags string `json:"flags,omitempty"`
	// Replicas and Peers are those that the sentinel lists, whatever their state.
	Replicas []Addr `json:"replicas,omitempty"`
	Peers    []Addr `json:"peers,omitempty"`
}

// Adoption says of a group that it was built by hand and is taken over as it
// runs. The operator writes it with the spec, by `redfleet adopt`; the coordinator
// copies it into the group's record.
type Adoption struct {
	Instances []AdoptedInstance `json:"instances"`
	// Shared is there where its sentinels watch other masters too. Those are not among Instances: they stay the
	// operator's. It goes once each was seen to watch the group no more.
	Shared *Shared `json:"shared,omitempty"`
}

// AdoptedInstance is one instance of an adopted group.
type AdoptedInstance struct {
	Node string `json:"node"`
	Kind Kind   `json:"kind"`
	Addr Addr   `json:"addr"`
	// MyID is the own id of a sentinel, which it keeps (promise sentinel-state-kept), or of an instance of a cluster.
	MyID string `json:"myid,omitempty"`
	From Origin `json:"from"`
	// Alias is a master's, see Member.
	Alias string `json:"alias,omitempty"`
}

// Origin is where an adopted instance runs until its next restart: under which
// unit, from which configuration file, with its data in which folder.
type Origin struct {
	Unit string `json:"unit"`
	Conf string `json:"conf"`
	Dir  string `json:"dir"`
	// Nodes is the path of its nodes.conf, in a cluster.
	Nodes string `json:"nodes,omitempty"`
	// Socket is kept for its clients after the move.
	Socket Socket `json:"socket,omitzero"`
	// Moved: it has run as redfleet's since. On another machine that has the node's name now
	// there is nothing to move.
	Moved bool `json:"moved,omitempty"`
}

// Instance finds what was adopted on a node; nil where nothing of that kind was.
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

// Sharing is Shared; nil for a group that was not adopted.
func (a *Adoption) Sharing() *Shared {
	if a == nil {
		return nil
	}
	return a.Shared
}

// Seat finds an adopted instance of a cluster by its id; nil for one that came later.
func (a *Adoption) Seat(id string) *AdoptedInstance {
	if a == nil {
		return nil
	}
	i := slices.IndexFunc(a.Instances, func(x AdoptedInstance) bool { return x.MyID == id })
	if i < 0 {
		return nil
	}
	return &a.Instances[i]
}

package fleet

import "time"

// The ports of a proxy, where its file names no others.
const (
	// ProxyOffset and ProxyReadOffset are added to a group's port: on a node of the fleet that one is the server's.
	ProxyOffset     = 1000
	ProxyReadOffset = 2000
	// ProxyHTTPPort answers /ready and /metrics.
	ProxyHTTPPort = 6481
)

// ProxyService is the name under which all proxies of a fleet stand in Consul's catalog. A proxy has two entries
// for each group, of which one has the group's name as its tag, and the other that name with "-read".
func ProxyService(fleet string) string { return fleet + "-proxy" }

// Route is all that a proxy has to know of a group in order to find its master: whom to ask. It names no
// master and no password. The lease holder alone writes it, once the group has served.
type Route struct {
	Format   int      `json:"format"`
	Group    string   `json:"group"`
	GroupID  string   `json:"group_id"`
	Topology Topology `json:"topology"`
	// Service and Port are the group's own.
	Service string `json:"service"`
	Port    int    `json:"port"`
	// Servers are all of the group, in a cluster those of all shards. Alias is there the host name that one announces.
	Servers []Member `json:"servers"`
	// Sentinels are those that vote now, of which most have to name a master. Without any, the servers' own word counts.
	Sentinels  []Member `json:"sentinels,omitempty"`
	MasterName string   `json:"master_name,omitempty"`
	// Open: the sentinels ask for no password.
	Open bool `json:"open,omitempty"`
	// TLS is how servers and sentinels are reached.
	TLS Way `json:"tls,omitzero"`
	// Certificates are those of its secret, with no key but the issuer's, which is sealed for the group's proxies.
	Certificates *Certificates `json:"certificates,omitempty"`
	// OwnUsers: the group has ForProxy. Logins are its passwords, the newest first, sealed as the issuer is.
	OwnUsers bool     `json:"own_users,omitempty"`
	Logins   []string `json:"logins,omitempty"`
	// NoOwnUsers is set if the group has named users and is not getting ForProxy.
	NoOwnUsers bool `json:"no_own_users,omitempty"`
	// Successors are the new passwords of users that are being rotated, by user: see secret.SealSuccessor.
	Successors map[string][]string `json:"successors,omitempty"`
	// LimitsClients is set if the servers close a connection that buffers too much. Clients of a proxy then share none.
	LimitsClients bool `json:"limits_clients,omitempty"`
}

// ProxyState is what a proxy says of itself.
type ProxyState string

// The states of a proxy.
const (
	ProxyServing ProxyState = "serving"
	// ProxyLeaving: it was told to end, and sends its clients to others.
	ProxyLeaving ProxyState = "leaving"
	ProxyStopped ProxyState = "stopped"
)

// ProxyReport is what a proxy tells of itself, each time that this changes. Its session holds the record.
type ProxyReport struct {
	Format  int        `json:"format"`
	Name    string     `json:"name"`
	Version string     `json:"version"`
	State   ProxyState `json:"state"`
	// Started is when its program began to run.
	Started time.Time `json:"started"`
	// Machine is its host name, which tells two at 127.0.0.1 apart.
	Machine string `json:"machine,omitempty"`
	Reach
	// Local: it serves its own machine alone, so no client is sent to it.
	Local bool `json:"local,omitempty"`
	// Virtual is the address that it shares with other proxies.
	Virtual string       `json:"virtual,omitempty"`
	Groups  []ProxyGroup `json:"groups"`
	// Keyless is set if it serves all groups, and has no key for those that are created later.
	Keyless bool `json:"keyless,omitempty"`
	// HoldsVirtual tells whether its machine has the address Virtual now. Older proxies leave it out.
	HoldsVirtual *bool `json:"holds_virtual,omitempty"`
	// DeletedBinary is set if its binary was deleted or replaced after it started.
	DeletedBinary bool `json:"deleted_binary,omitempty"`
}

// Reach is where clients find a proxy: from inside of its network, and from outside where that differs.
type Reach struct {
	Address         string `json:"address"`
	Hostname        string `json:"hostname,omitempty"`
	Outside         string `json:"outside,omitempty"`
	OutsideHostname string `json:"outside_hostname,omitempty"`
}

// Leading is how a proxy serves one group.
type Leading string

// The ways in which it does.
const (
	// Leads: commands go to the group's masters.
	Leads Leading = "leads"
	// Idle: the servers answer, and no client has logged in yet. A proxy learns the password from its first client.
	Idle Leading = "idle"
	// Astray: it has no master to lead to, or cannot listen.
	Astray Leading = "astray"
)

// ProxyGroup is one group at one proxy.
type ProxyGroup struct {
	Group    string  `json:"group"`
	Port     int     `json:"port"`
	ReadPort int     `json:"read_port"`
	State    Leading `json:"state"`
	// Masters are those that it leads to: one, or one for each shard. Why says what makes it Astray.
	Masters []Addr `json:"masters,omitempty"`
	Why     string `json:"why,omitempty"`
	// Keys are the public halves of the fleet's keys from which its own for this group was made; none where it has none.
	Keys []string `json:"keys,omitempty"`
	// PasswordFile is set if it has the group password from a file.
	PasswordFile bool `json:"password_file,omitempty"`
	// LockedOut is set while it cannot serve named users for lack of a login. Why has the reason.
	LockedOut bool `json:"locked_out,omitempty"`
}

package fleet

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// The default ports of a proxy.
const (
	// ProxyOffset gives the port of the proxy to the master.
	// Used by: clients.
	// Setting: `port` in [proxy.toml](docs/reference/settings.md#groupname).
	//
	// The proxy cannot use the group's port, which the server occupies on a fleet node.
	ProxyOffset = 1000
	// ProxyReadOffset gives the port of the proxy to replicas.
	// Used by: clients.
	// Setting: `read_port` in proxy.toml.
	ProxyReadOffset = 2000
	// ProxyHTTPPort is the port of the proxy: `/ready`, `/ready/GROUP`, `/metrics`.
	// Used by: health checks, Prometheus.
	// Setting: `http` in proxy.toml.
	ProxyHTTPPort = 6481
)

// ProxyService returns the Consul service name of a fleet's proxies. Each proxy has two entries per
// group, tagged "<group>" and "<group>-read".
func ProxyService(fleet string) string { return fleet + "-proxy" }

// Route lists the instances that a proxy queries to find a group's master. It contains neither the
// master nor the group password. Only the leader writes it, once the group has served.
type Route struct {
	Format   int      `json:"format"`
	Group    string   `json:"group"`
	GroupID  string   `json:"group_id"`
	Topology Topology `json:"topology"`
	// Service and Port are the group's own.
	Service string `json:"service"`
	Port    int    `json:"port"`
	// Servers lists all servers, across all shards in a cluster. There, Alias is the announced host
	// name.
	Servers []Member `json:"servers"`
	// Sentinels lists the voting sentinels, a majority of which must agree on the master. If it is
	// empty, the servers' reported roles are used.
	Sentinels  []Member `json:"sentinels,omitempty"`
	MasterName string   `json:"master_name,omitempty"`
	// Open is set if the sentinels require no password.
	Open bool `json:"open,omitempty"`
	// TLS is how servers and sentinels are reached.
	TLS TLSMode `json:"tls,omitzero"`
	// Certificates is copied from the secret. It has only the issuer's key, encrypted for the
	// group's proxies.
	Certificates *Certificates `json:"certificates,omitempty"`
	// OwnUsers is set if the group has ForProxy. Logins holds its passwords, newest first,
	// encrypted like the issuer's key.
	OwnUsers bool     `json:"own_users,omitempty"`
	Logins   []string `json:"logins,omitempty"`
	// NoOwnUsers is set if the group has named users and is not getting ForProxy.
	NoOwnUsers bool `json:"no_own_users,omitempty"`
	// AvoidDefault is set if the default user may lack the commands that a proxy needs for itself.
	AvoidDefault bool `json:"avoid_default,omitempty"`
	// Successors are the new passwords of users that are being rotated, by user: see secret.EncryptSuccessor.
	Successors map[string][]string `json:"successors,omitempty"`
	// LimitsClients is set if the servers close a connection that buffers too much. Clients of a proxy then share none.
	LimitsClients bool `json:"limits_clients,omitempty"`
	// KeyEvents is set if the servers publish keyspace events.
	KeyEvents bool `json:"key_events,omitempty"`
	// Synchronous makes the proxy hold each reply until the group's in-sync set has the data.
	Synchronous bool `json:"synchronous,omitempty"`
	// NodeTimeout is a cluster's node timeout.
	NodeTimeout Duration `json:"node_timeout,omitempty"`
	// Zones maps the servers' nodes to their zones, or to "" if they have none. It lacks the nodes that have no report.
	Zones map[string]string `json:"zones,omitempty"`
	// ProxyZones maps the proxies on Kubernetes to their zones.
	ProxyZones map[string]string `json:"proxy_zones,omitempty"`
	// Drained lists the servers' nodes that may go down at any time.
	Drained []string `json:"drained,omitempty"`
	// Inherited lists the former groups whose addresses a proxy serves from this group, and no longer from their own
	// routes. When an entry comes or goes, the proxy closes the connections to those addresses, and sends none of the
	// commands that it holds.
	Inherited []InheritedAddress `json:"inherited,omitempty"`
	// Cutover is copied from the group's record.
	Cutover Cutover `json:"cutover,omitzero"`
}

// ProxyState is a proxy's lifecycle state.
type ProxyState string

// The states of a proxy.
const (
	ProxyServing ProxyState = "serving"
	// ProxyLeaving means that the proxy is shutting down and sending clients elsewhere.
	ProxyLeaving ProxyState = "leaving"
	ProxyStopped ProxyState = "stopped"
)

// ProxyReport is the state that a proxy publishes on every change. Its session holds the record.
type ProxyReport struct {
	Format  int        `json:"format"`
	Name    string     `json:"name"`
	Version string     `json:"version"`
	State   ProxyState `json:"state"`
	// Protocol is the proxy's Protocol, or 0 up to version 0.6.0.
	Protocol int `json:"protocol,omitempty"`
	// Started is the process start time.
	Started time.Time `json:"started"`
	// Machine is the host name, which distinguishes proxies on 127.0.0.1.
	Machine string `json:"machine,omitempty"`
	Endpoints
	// Local is set if the proxy serves only its own host, so no client is sent to it.
	Local bool `json:"local,omitempty"`
	// Virtual is the address that it shares with other proxies.
	Virtual string       `json:"virtual,omitempty"`
	Groups  []ProxyGroup `json:"groups"`
	// Only lists the groups of a proxy that does not serve all. Proxies below protocol 7 omit it.
	Only []string `json:"only,omitempty"`
	// OptionalClientCerts is set if it accepts TLS clients with only a password.
	OptionalClientCerts bool `json:"optional_client_certs,omitempty"`
	// Keyless is set if it serves all groups, and has no key for those that are created later.
	Keyless bool `json:"keyless,omitempty"`
	// HoldsVirtual reports whether the host currently has Virtual.
	HoldsVirtual *bool `json:"holds_virtual,omitempty"`
	// DeletedBinary is set if its binary was deleted or replaced after it started.
	DeletedBinary bool `json:"deleted_binary,omitempty"`
	// Balancer is its load balancer, if it has one.
	Balancer Balancer `json:"balancer,omitzero"`
	// Former has an entry for each former group whose addresses the proxy serves from another group.
	Former []ProxyGroup `json:"former,omitempty"`
	// Zone is the zone that the proxy runs in, if it knows.
	Zone string `json:"zone,omitempty"`
}

// Balancer is a load balancer in front of a group's proxies. It forwards each port to the same port of a proxy.
type Balancer struct {
	Host     string `json:"host"`
	Port     int    `json:"port"`
	ReadPort int    `json:"read_port"`
}

// Endpoints holds a proxy's internal endpoints and, if different, its external ones.
type Endpoints struct {
	Address         string `json:"address"`
	Hostname        string `json:"hostname,omitempty"`
	Outside         string `json:"outside,omitempty"`
	OutsideHostname string `json:"outside_hostname,omitempty"`
}

// RouteStatus is a proxy's routing status for one group.
type RouteStatus string

// The routing statuses.
const (
	// RouteActive means that commands are routed to the masters.
	RouteActive RouteStatus = "leads"
	// RouteIdle means that the servers respond but no client has logged in to supply the password yet.
	RouteIdle RouteStatus = "idle"
	// RouteWrong means that the proxy has no master or cannot listen.
	RouteWrong RouteStatus = "astray"
)

// DisplayName returns the status for a message. The stored names cannot change.
func (s RouteStatus) DisplayName() string {
	switch s {
	case RouteActive:
		return "routing"
	case RouteWrong:
		return "not routing"
	}
	return string(s)
}

// ProxyGroup is one group at one proxy.
type ProxyGroup struct {
	Group    string      `json:"group"`
	Port     int         `json:"port"`
	ReadPort int         `json:"read_port"`
	State    RouteStatus `json:"state"`
	// Masters lists the routing targets, one per shard. Why is the reason for Astray.
	Masters []Addr `json:"masters,omitempty"`
	Why     string `json:"why,omitempty"`
	// Keys lists the public fleet keys from which the proxy's keys for this group were derived.
	Keys []string `json:"keys,omitempty"`
	// Certificates is the Certificates.Changed of its route. It is 0 without TLS.
	Certificates int `json:"certificates,omitempty"`
	// AvoidDefault is the Route.AvoidDefault of its route.
	AvoidDefault *bool `json:"avoid_default,omitempty"`
	// PlaintextClients lists some hosts whose connections the proxy would close when the group gets tls = "on".
	PlaintextClients []string `json:"plaintext_clients,omitempty"`
	// PasswordFile is set if it has the group password from a file.
	PasswordFile bool `json:"password_file,omitempty"`
	// LockedOut is set while it cannot serve named users for lack of a login. Why has the reason.
	LockedOut bool `json:"locked_out,omitempty"`
	// Unanswered explains why its clients get no replies although it routes to the master.
	Unanswered string `json:"unanswered,omitempty"`
	// Synchronous is set while it holds the group's replies. ConfirmationMS is their recent mean wait, roughly rounded.
	Synchronous    bool    `json:"synchronous,omitempty"`
	ConfirmationMS float64 `json:"confirmation_ms,omitempty"`
	// NoLocalReads explains why prefer_local_reads is set but has no effect.
	NoLocalReads string `json:"no_local_reads,omitempty"`
	// Inherited lists the GroupID of each entry of Route.Inherited that the proxy has applied and stored. An ID is added
	// once no connection to those addresses can reach the former group, and removed once none can reach this one.
	Inherited []string `json:"inherited,omitempty"`
	// CuttingOver is set while the proxy holds the commands that the group rejects because of a cutover.
	CuttingOver bool `json:"cutting_over,omitempty"`
}

// KeylessProxies returns a message naming the running proxies that could not decrypt the selected
// groups' routes under the public fleet key recipient, or "".
func (st State) KeylessProxies(recipient string, such func(ProxyGroup) bool) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(st.Proxies)), func(name string) bool {
		p := st.Proxies[name]
		return !p.Alive || !slices.ContainsFunc(p.Report.Groups, func(g ProxyGroup) bool { return such(g) && !slices.Contains(g.Keys, recipient) })
	})
	if len(names) == 0 {
		return ""
	}
	more := ""
	if len(names) > 1 {
		more = fmt.Sprintf(" and %d more", len(names)-1)
	}
	return "proxy " + names[0] + more + " would lose access to the group because of a missing key or an outdated version; first run: " +
		"redfleet key proxy FILE"
}

// ProxyRecord is a proxy's report with its Consul metadata.
type ProxyRecord struct {
	Report ProxyReport
	// Alive is set while the proxy's session holds the record.
	Alive bool
	// Problem is set when the record could not be read; Report is then empty.
	Problem string
}

// ProxyGone is the state of a proxy whose session has ended although it was not stopped.
const ProxyGone ProxyState = "gone"

// ProxyStatus is one proxy of a group in an assessment.
type ProxyStatus struct {
	Name string `json:"name"`
	// Address and ReadAddress are the endpoints for writes and for replica reads. Both are empty while the proxy has no
	// route, as before the group has served.
	Address     Addr `json:"address"`
	ReadAddress Addr `json:"read_address"`
	// State is `leads` (routing), `idle` (no client has authenticated yet), `astray` (has no master or cannot listen),
	// `leaving`, `stopped` or `gone`.
	State string `json:"state"`
	// OK is true if the proxy routes to the master or is idle, and can serve the group's named users. Why explains a
	// failure or an uncertainty.
	OK  bool   `json:"ok"`
	Why string `json:"why,omitempty"`
	// Masters lists the masters that a live proxy routes to. Local is true for a local proxy. Virtual and Outside are
	// its virtual and external IP addresses. Version is its redfleet version.
	Masters []Addr `json:"masters,omitempty"`
	Local   bool   `json:"local,omitempty"`
	Virtual string `json:"virtual,omitempty"`
	Outside string `json:"outside,omitempty"`
	Version string `json:"version"`
	// ConfirmationMS is roughly how long the proxy has recently held each reply of a synchronous group, in milliseconds.
	ConfirmationMS float64 `json:"confirmation_ms,omitempty"`
	// Zone is the proxy's zone. NoLocalReads explains why its `prefer_local_reads` is set but has no effect.
	Zone         string `json:"zone,omitempty"`
	NoLocalReads string `json:"no_local_reads,omitempty"`
}

package fleet

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// Format is the version of the records' JSON. A reader refuses a record with a
// higher one, so that an old agent never acts on a goal that it half understands.
const Format = 1

// Topology defines how the instances of a group work together.
type Topology string

// The topologies. Replication has no automatic failover.
const (
	Replication Topology = "replication"
	Sentinel    Topology = "sentinel"
	Cluster     Topology = "cluster"
)

// Topologies returns all topologies in the order used by help texts.
func Topologies() []string { return []string{string(Sentinel), string(Replication), string(Cluster)} }

// Engines returns the supported engine names.
func Engines() []string { return []string{EngineRedis, EngineValkey} }

// The engines' names as a spec writes them.
const (
	EngineRedis  = "redis"
	EngineValkey = "valkey"
)

// Kind is an instance's process type.
type Kind string

// The kinds of instance.
const (
	KindRedis    Kind = "redis"
	KindSentinel Kind = "sentinel"
)

// InstanceID identifies an instance on its node by kind, group and port, as in
// "redis-sessions-6379". It needs no escaping in file names, systemd instance names or URL paths.
type InstanceID string

// NewInstanceID joins the three parts.
func NewInstanceID(kind Kind, group string, port int) InstanceID {
	return InstanceID(string(kind) + "-" + group + "-" + strconv.Itoa(port))
}

// Parts splits id. ok is false if id is invalid.
func (id InstanceID) Parts() (kind Kind, group string, port int, ok bool) {
	first, rest, ok := strings.Cut(string(id), "-")
	last := strings.LastIndexByte(rest, '-')
	if !ok || last < 1 {
		return "", "", 0, false
	}
	port, err := strconv.Atoi(rest[last+1:])
	kind, group = Kind(first), rest[:last]
	known := kind == KindRedis || kind == KindSentinel
	return kind, group, port, err == nil && known && ValidName(group)
}

// Addr is the host and port that an instance announces. Host is an IP address, or a name if the
// group announces names.
type Addr struct {
	Host string `json:"host"`
	Port int    `json:"port"`
}

// String returns host:port, with brackets around an IPv6 address.
func (a Addr) String() string {
	if a == (Addr{}) {
		return ""
	}
	return net.JoinHostPort(a.Host, strconv.Itoa(a.Port))
}

// MarshalText writes host:port, so that records carry one string. Servers pass on whatever address a client announces.
// One that UnmarshalText would reject is written as empty, because it would make the whole record unreadable.
func (a Addr) MarshalText() ([]byte, error) {
	if a.Port < 1 || a.Port > 65535 || strings.ContainsAny(a.Host, "[]") {
		return nil, nil
	}
	return []byte(a.String()), nil
}

// UnmarshalText reads host:port; empty text is the zero Addr.
func (a *Addr) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*a = Addr{}
		return nil
	}
	host, port, err := net.SplitHostPort(string(b))
	if err != nil {
		return fmt.Errorf("address %q: expected host:port: %w", b, err)
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 1 || n > 65535 {
		return fmt.Errorf("address %q: the port must be from 1 to 65535", b)
	}
	*a = Addr{Host: Host(host), Port: n}
	return nil
}

// Host returns the canonical form of an address or host name: FD00::0011 becomes fd00::11,
// ::ffff:10.0.0.11 becomes 10.0.0.11, and N1.Example.com. becomes n1.example.com. Apply it to every
// host read from users, Redis or Consul.
func Host(text string) string {
	if ip, err := netip.ParseAddr(text); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(text, "."))
}

// namePattern is a DNS label in lower case, because the names of nodes and
// groups become parts of Consul service names and so of DNS names (RFC 1123).
// Length and last character are checked apart, so that matching needs no backtracking.
var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)

const maxLabelLength = 63

// ValidName reports whether s can name a fleet, a group or a node.
func ValidName(s string) bool {
	return len(s) <= maxLabelLength && namePattern.MatchString(s) && s[len(s)-1] != '-'
}

// MissedCheck records that Consul's checks of an instance get no response, because the agent is
// unresponsive or Consul has lost the node. An error response is not silence.
type MissedCheck struct {
	// Why completes a sentence about the agent: "is not responding to Consul's check".
	Why string
	// Index is the Consul index of the finding. A later report supersedes it.
	Index uint64
}

// QualifiedID returns a name for an instance that is unique within the fleet.
func QualifiedID(node string, id InstanceID) string { return node + "-" + string(id) }

// ServiceID returns the ID under which an agent registers an instance with Consul.
func ServiceID(fleet, node string, id InstanceID) string { return fleet + "-" + QualifiedID(node, id) }

// Package site makes the decisions for a group shared by two fleets: where standby servers
// replicate from, when the old site stops, and which server becomes master in a promotion. It
// performs no I/O.
//
// The fleets do not share Consul. Each learns about the other only by querying its servers with the
// group password.
package site

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// A server publishes its site's state as the name of a disabled ACL user. A user is outside the
// keyspace, is not replicated, and can be set in redis.conf before startup.
const markPrefix = "redfleet-site:"

// Yielded marks a master that its own agent has stopped, so its offset is final.
const Yielded fleet.SiteState = "yielded"

// Mark is the site state that a server publishes. The zero value means none.
type Mark struct {
	Epoch int
	State fleet.SiteState
}

// User encodes the mark as an ACL user name.
func (m Mark) User(group string) string {
	return fmt.Sprintf("%s%s:%d:%s", markPrefix, group, m.Epoch, m.State)
}

// IsMark reports whether an ACL user name encodes a Mark.
func IsMark(user string) bool { return strings.HasPrefix(user, markPrefix) }

// MarkOf returns the mark with the highest epoch. It ignores other groups' marks, which indicate a
// misconfigured address.
func MarkOf(group string, users []string) (m Mark) {
	for _, user := range users {
		rest, own := strings.CutPrefix(user, markPrefix+group+":")
		number, state, _ := strings.Cut(rest, ":")
		if epoch, err := strconv.Atoi(number); own && err == nil && epoch >= m.Epoch {
			m = Mark{epoch, fleet.SiteState(state)}
		}
	}
	return m
}

// A standby server authenticates with a user that its agent creates on the upstream and that does
// not survive a restart. An upstream that restarts empty is therefore not replicated until an agent
// has checked it (promise data-wins).
const loginPrefix = "redfleet-standby:"

// Login returns the ACL user that a node's standby server replicates as.
func Login(node string) string { return loginPrefix + node }

// IsLogin reports whether an ACL user name came from Login.
func IsLogin(user string) bool { return strings.HasPrefix(user, loginPrefix) }

// Sentinel discovers every replica that its master lists, and would turn a promoted standby back
// into a replica. A standby server therefore announces a host that embeds an invalid port, which
// makes Sentinel skip the line (sentinel.c, sentinelRefreshInstanceInfo and createSentinelAddr).
// `replica-announced no` hides a replica only from clients.
const (
	HiddenHost = "standby.invalid"
	Hidden     = HiddenHost + ",port=-1"
)

// Nowhere returns the dummy master address of a parked server. Such a server rejects writes, keeps
// its replication offset and receives nothing.
func Nowhere() fleet.Addr { return fleet.Addr{Host: "127.0.0.1"} }

// Server is the observed state of a server in either site.
type Server struct {
	// Node is empty for a server of the other site.
	Node string
	Addr fleet.Addr
	// Asked is set if a query finished recently. Error explains a failed query.
	Asked, Answered bool
	Error           string
	RunID           string
	// Marks lists all of the server's marks. Mark is the effective one.
	Marks []string
	Mark  Mark
	// Follows is zero for a master or a parked server.
	Master                 bool
	Follows                fleet.Addr
	Link, Syncing, Loading bool
	// Hidden is set if the server uses a standby login, which is configured after the announced
	// address.
	Hidden bool
	// Counts is set if min-replicas-to-write applies, toward which a standby server would count.
	Counts bool
	// Cluster is set in cluster mode, and Frozen after Freeze. Shard is what the server publishes.
	Cluster, Frozen bool
	Shard           Shard
	// Durable is set if the AOF is on, and no rewrite is running or scheduled.
	Durable bool
	// Modules are the names of the loaded modules, without those built into the engine.
	Modules []string
	// IssuerTrusted is as in fleet.SiteReport, for this server alone.
	IssuerTrusted int
	fleet.SiteData
}

// Parked reports whether the server is a replica of Nowhere.
func (s Server) Parked() bool { return s.Answered && !s.Master && s.Follows == (fleet.Addr{}) }

// Servers lists the servers of one site.
type Servers []Server

// Any returns the first server that replied and matches the predicate.
func (all Servers) Any(is func(Server) bool) (Server, bool) {
	if i := slices.IndexFunc(all, func(s Server) bool { return s.Answered && is(s) }); i >= 0 {
		return all[i], true
	}
	return Server{}, false
}

func (all Servers) has(is func(Server) bool) bool {
	_, found := all.Any(is)
	return found
}

// Filter returns the servers that replied and match the predicate.
func (all Servers) Filter(is func(Server) bool) Servers {
	return slices.DeleteFunc(slices.Clone(all), func(s Server) bool { return !s.Answered || !is(s) })
}

// Answering returns the servers that replied.
func (all Servers) Answering() Servers { return all.Filter(func(Server) bool { return true }) }

// Asked reports whether every server has a recent query result.
func (all Servers) Asked() bool {
	return !slices.ContainsFunc(all, func(s Server) bool { return !s.Asked })
}

// Learn returns s updated with the highest epoch reported by the other site or relayed by a local
// server. A higher epoch fences a site that owned the group.
func Learn(s fleet.Site, own, others Servers) fleet.Site {
	epoch := s.Epoch
	for _, server := range others.Filter(func(server Server) bool { return server.Mark.State.Owns() }) {
		epoch = max(epoch, server.Mark.Epoch)
	}
	for _, server := range own.Filter(func(server Server) bool { return !server.Mark.State.Owns() }) {
		epoch = max(epoch, server.Mark.Epoch)
	}
	if epoch > s.Epoch && s.State.Owns() {
		s.State, s.First = fleet.SiteFenced, ""
	}
	s.Epoch = epoch
	return s
}

// Memory is the site state that an agent stores per instance, so that fencing persists when the
// other site becomes unreachable.
type Memory struct {
	fleet.Site
	// Detached is set if the server's role or the sentinel's file predates the group's last dormant
	// period.
	Detached bool `json:"detached,omitempty"`
	// Yielded is set if this process was master when its site was fenced.
	Yielded bool `json:"yielded,omitempty"`
	// Own is set if the server may have writes that the other site never received.
	Own bool `json:"own,omitempty"`
	// Saving and Kept are the Server.Name of the data whose snapshot was started and completed.
	Saving string `json:"saving,omitempty"`
	Kept   string `json:"kept,omitempty"`
	// In a cluster, Slots are those of the server's data. Saved is the Position with which it last
	// stopped to change its mode, and Joins is set if it did so to enter the promoted cluster.
	Slots string `json:"slots,omitempty"`
	Saved string `json:"saved,omitempty"`
	Joins bool   `json:"joins,omitempty"`
}

// With merges the site state s into m. An offline node may have missed an entire turn.
func (m Memory) With(s fleet.Site) Memory {
	s = m.Newest(s)
	missed := m.State != "" && (s.Epoch != m.Epoch || s.Turn != m.Turn)
	m.Detached = m.Detached || missed || !s.State.Serves()
	// A new standby may have an earlier group's files, and a stopped standby has the only copy.
	m.Own = m.Own || !m.Detached || m.State == "" || s.State == fleet.SiteStopped
	m.Site, m.Joins = s, m.Joins && !missed && s.State.Serves()
	m.Yielded = m.Yielded && s.State == fleet.SiteFenced
	return m
}

// Mark returns the mark that the server should publish.
func (m Memory) Mark() Mark {
	if m.Yielded {
		return Mark{m.Epoch, Yielded}
	}
	return Mark{m.Epoch, m.State}
}

// SentinelEpoch returns the sentinels' initial config epoch after a promotion. It overrides a
// sentinel that missed the promotion and returns with its old file.
func SentinelEpoch(s fleet.Site) int { return s.Epoch*1_000_000 + s.Turn*1_000 }

// Furthest returns the index of the server to promote, the first on a tie. Offsets are comparable
// only within one replication history, so it picks the history with the latest link activity, or
// with the most keys if all servers have restarted.
func Furthest(all []fleet.SiteData) (best int) {
	for i, d := range all {
		b := all[best]
		heardLater := d.Silent >= 0 && (b.Silent < 0 || d.Silent < b.Silent)
		neitherHeard := d.Silent < 0 && b.Silent < 0
		hasMore := cmp.Or(cmp.Compare(d.Keys, b.Keys), cmp.Compare(d.Offset, b.Offset)) > 0
		if heardLater || neitherHeard && hasMore {
			best = i
		}
	}
	for range all {
		if i := slices.IndexFunc(all, func(d fleet.SiteData) bool { return d.Continues(all[best]) && !all[best].Continues(d) }); i >= 0 {
			best = i
		}
	}
	return slices.IndexFunc(all, func(d fleet.SiteData) bool { return d.Continues(all[best]) })
}

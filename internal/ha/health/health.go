// Package health joins the instances' goals with their reports, and defines the group state that a topology's checks
// evaluate. Package coordinator/assess derives that state.
package health

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Group is the current state of a group.
type Group struct {
	Spec fleet.GroupSpec
	// Servers and Sentinels list every instance in the spec, in spec order.
	Servers, Sentinels []*Instance
	// Shared lists other sentinels that also monitor an adopted group.
	Shared []fleet.Member
	// Master is the server that accepts writes, or nil unless there is exactly one.
	Master *Instance
	// Quorum is nil for a group without sentinels.
	Quorum *fleet.QuorumStatus
	// Shards is set for a cluster. Moving is true while an operation migrates slots.
	Shards []Shard
	Moving bool
	// Changing is set while a report is so new that others may not show the same change yet.
	Changing bool
}

// Shard is the current state of a shard. Servers is ordered like Members.
type Shard struct {
	fleet.Shard
	Servers []*Instance
	// Master is nil if no master is running.
	Master *Instance
	// Advised is set if the shard waits for a node or its data, and the group's status names the command that ends the wait.
	Advised bool
}

// Instance is a server or a sentinel of the group.
type Instance struct {
	Node string
	Addr fleet.Addr
	// ID is the expected sentinel ID or cluster node ID.
	ID string
	// Machine is the node's machine-id.
	Machine string
	Zone    string
	// Up is true if the instance is running; Report then has the section for its kind. Report is
	// nil if the node does not report the instance.
	Up     bool
	Report *fleet.InstanceReport
	// ErrorReply is set if the instance runs but answers with this error.
	ErrorReply string
}

// Live returns the instances in list that are up.
func Live(list []*Instance) []*Instance {
	var out []*Instance
	for _, i := range list {
		if i.Up {
			out = append(out, i)
		}
	}
	return out
}

// At returns the instance in list with address addr, or nil.
func At(list []*Instance, addr fleet.Addr) *Instance {
	for _, i := range list {
		if i.Addr == addr && addr.Host != "" {
			return i
		}
	}
	return nil
}

// NameAt formats addr for a message, using the node name if it is known.
func NameAt(list []*Instance, addr fleet.Addr) string {
	if i := At(list, addr); i != nil {
		return i.Node
	}
	if addr == (fleet.Addr{}) {
		return "no server"
	}
	return addr.String()
}

// Check is one check of `redfleet verify`.
type Check struct {
	Name string
	// Needs is the kind of instance that the check examines. The check is inconclusive unless at
	// least one is up.
	Needs fleet.Kind
	// Run evaluates only running instances, so that an outage is reported once. It is nil for
	// checks common to several topologies, which coordinator/assess implements.
	Run func(Group, *Finding)
}

// Finding collects the results of one check.
type Finding struct {
	// Seen is shown if Bad is empty. Want is always shown.
	Seen, Want string
	Bad        []string
	// Rests lists the instances whose reports the check used.
	Rests []*Instance
}

// RelyOn records that the check used these instances' reports.
func (f *Finding) RelyOn(on ...*Instance) { f.Rests = append(f.Rests, on...) }

// Fail records a problem, joining parts with spaces.
func (f *Finding) Fail(parts ...string) { f.Bad = append(f.Bad, strings.Join(parts, " ")) }

// Name returns the display name of a cluster instance, such as n1:6380.
func (i *Instance) Name() string { return fleet.ShardMember{Node: i.Node, Port: i.Addr.Port}.Name() }

// Reached reports whether Sentinel flags show an instance as connected and not down.
func Reached(flags string) bool { return !Flagged(flags, "s_down", "o_down", "disconnected") }

// MasterFlags returns a sentinel's flags for its master. If the master's memory is full, it omits "disconnected", which
// can then mean only that the master refuses SUBSCRIBE (hazard S26).
func MasterFlags(flags string, full bool) string {
	if full && flags == "master,disconnected" {
		return "master"
	}
	return flags
}

// Flagged reports whether Sentinel flags contain any of words.
func Flagged(flags string, words ...string) bool {
	return slices.ContainsFunc(strings.Split(flags, ","), func(f string) bool { return slices.Contains(words, f) })
}

// SeesPromotable reports whether the sentinel reaches a replica that it could promote.
func SeesPromotable(s *fleet.SentinelReport) bool {
	return slices.ContainsFunc(s.Replicas, func(r fleet.SeenInstance) bool { return r.Promotable && Reached(r.Flags) })
}

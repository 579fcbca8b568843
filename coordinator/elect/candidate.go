package elect

import (
	"fmt"
	"slices"
	"sort"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// Candidate is a node in an election: a server, a sentinel-only node, or a non-member that reports
// an instance of the group.
type Candidate struct {
	Node string
	// Addr is the server's announced address. Also lists others that older sentinel state may use.
	Addr fleet.Addr
	Also []fleet.Addr
	// Out is why the node cannot take part yet, or empty.
	Out string
	// Priority breaks ties, lower first; 0 stands for Redis's default of 100.
	Priority int
	Zone     string
	// Masters is how many other groups have their initial master there.
	Masters int
	// Preferred is set if preferred_master includes the node.
	Preferred bool
	// RunsMaster is set if the node's server is running as master.
	RunsMaster bool
	// Dataset describes the node's data, in memory or on disk.
	Dataset fleet.Dataset
	// State comes from the running sentinel or sentinel.conf. It is nil if neither exists.
	State *SentinelState
	// GroupIDs are the group IDs found on the node's disk.
	GroupIDs []string
}

// SentinelState is one sentinel's view of the group's master.
type SentinelState struct {
	Master fleet.Addr
	Epoch  uint64
	// Replicas are the master's known replicas.
	Replicas []fleet.Addr
}

// Candidates builds the candidates of g from the agents' reports: one for each
// node of the group, in order of name, and one for every other node that
// reports an instance of it. Nodes that never reported have Out set.
func Candidates(g fleet.GroupSpec, reports map[string]fleet.ReportRecord) []Candidate {
	members := Nodes(g)
	names := slices.Clone(members)
	for node, r := range reports {
		if !slices.Contains(members, node) && reportsGroup(r.Report, g.Name) {
			names = append(names, node)
		}
	}
	sort.Strings(names)
	out := make([]Candidate, 0, len(names))
	for _, node := range names {
		r, found := reports[node]
		out = append(out, candidate(g, node, r, found))
	}
	return out
}

// Nodes returns the sorted, unique nodes of a group's servers and sentinels.
func Nodes(g fleet.GroupSpec) []string {
	var nodes []string
	for _, part := range topology.Of(g.Topology).Parts(g) {
		nodes = append(nodes, part.Nodes...)
	}
	sort.Strings(nodes)
	return slices.Compact(nodes)
}

// Announced returns the address that an instance announces to its peers (hazard S11). It uses the
// node's host name if the group announces names.
func Announced(g fleet.GroupSpec, r fleet.Report, port int) fleet.Addr {
	if g.Sentinel.Announce == fleet.AnnounceHostname && r.Hostname != "" {
		return fleet.Addr{Host: r.Hostname, Port: port}
	}
	return fleet.Addr{Host: r.Address, Port: port}
}

func reportsGroup(r fleet.Report, group string) bool {
	return slices.ContainsFunc(r.Instances, func(i fleet.InstanceReport) bool { return i.Group == group })
}

func candidate(g fleet.GroupSpec, node string, r fleet.ReportRecord, found bool) Candidate {
	c := Candidate{
		Node:     node,
		Out:      whyExcluded(g, node, r, found),
		Addr:     Announced(g, r.Report, g.Port),
		Priority: r.Report.Priority,
		Zone:     r.Report.Zone,
		Also: []fleet.Addr{
			{Host: r.Report.Address, Port: g.Port}, {Host: r.Report.Hostname, Port: g.Port},
		},
	}
	for _, i := range r.Report.Instances {
		if i.Group == g.Name {
			c.add(i)
		}
	}
	return c
}

// add merges an instance's report into c.
func (c *Candidate) add(i fleet.InstanceReport) {
	if i.GroupID != "" && !slices.Contains(c.GroupIDs, i.GroupID) {
		c.GroupIDs = append(c.GroupIDs, i.GroupID)
	}
	switch i.Kind {
	case fleet.KindRedis:
		c.Also = append(c.Also, i.Addr)
		c.RunsMaster = c.RunsMaster || i.State == fleet.Running && i.Redis != nil && i.Redis.Role == fleet.RoleMaster
		if i.Dataset != nil && i.Dataset.Present {
			c.Dataset = *i.Dataset
		}
	case fleet.KindSentinel:
		if i.Sentinel != nil && i.Sentinel.Master != (fleet.Addr{}) {
			c.State = stateOf(i.Sentinel)
		}
	}
}

func stateOf(s *fleet.SentinelReport) *SentinelState {
	out := &SentinelState{Master: s.Master, Epoch: s.ConfigEpoch}
	for _, r := range s.Replicas {
		out.Replicas = append(out.Replicas, r.Addr)
	}
	return out
}

// whyExcluded returns why a node cannot take part yet, or "". The election waits for offline nodes,
// since they may have the newest data.
func whyExcluded(g fleet.GroupSpec, node string, r fleet.ReportRecord, found bool) string {
	switch {
	case !found:
		return "no agent has reported"
	case r.Problem != "":
		return "its report cannot be read: " + r.Problem
	case !r.Alive:
		return "its agent is offline"
	case r.Report.Problem != "":
		return r.Report.Problem
	case r.Report.Address == "":
		return "its report has no address"
	}
	if why := r.Report.LacksModules(g.Modules); why != "" && slices.Contains(g.Nodes, node) {
		return why
	}
	if g.EngineVersion != "" {
		return r.Report.Lacks(g.EngineSpec())
	}
	if !slices.Contains(g.Nodes, node) {
		return ""
	}
	return engineProblem(g.Engine, r.Report.Engines)
}

func engineProblem(name string, engines []fleet.EngineReport) string {
	for _, e := range engines {
		if e.Name == name {
			return e.Problem
		}
	}
	if len(engines) > 0 {
		return fmt.Sprintf("%s is not installed", name)
	}
	return ""
}

// hasAddress reports whether addr refers to c's server.
func (c Candidate) hasAddress(addr fleet.Addr) bool {
	return addr.Host != "" && (addr == c.Addr || slices.Contains(c.Also, addr))
}

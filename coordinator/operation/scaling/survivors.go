package scaling

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	// maxTries limits the search for a placement, which is exponential in the dead node's servers.
	maxTries = 500
	// maxReasons limits the nodes whose reasons a refusal shows.
	maxReasons = 2
)

// Rebuild lists the replicas that replace a dead node's servers. It is the Result of the scale operation, which
// creates exactly these and relocates no other instance.
type Rebuild struct {
	Replicas []NewReplica `json:"replicas"`
}

// NewReplica is a replica of a shard on a surviving node.
type NewReplica struct {
	Shard int    `json:"shard"`
	Node  string `json:"node"`
}

// Without returns g without a node.
func Without(g fleet.GroupSpec, node string) fleet.GroupSpec {
	g.Nodes = slices.DeleteFunc(slices.Clone(g.Nodes), func(n string) bool { return n == node })
	return g
}

// OntoSurvivors chooses among g's other nodes for the servers of dead, and adds their sizes to reserved.
func OntoSurvivors(state fleet.State, g fleet.GroupSpec, dead string, reserved Reserved) (Rebuild, error) {
	want := Without(g, dead)
	v, why := viewOf(state, g.Name)
	if _, unplaceable := want.Unplaceable(); cmp.Or(why, unplaceable) != "" {
		return Rebuild{}, errors.New(cmp.Or(why, unplaceable))
	}
	if !v.rec.Cluster.Into(g).SameSize(g) {
		return Rebuild{}, errors.New("the cluster does not match its spec (see redfleet plan)")
	}
	s := &search{view: v, want: want, dead: dead, nodes: v.nodes(want), layout: v.rec.Cluster.Clone(), reserved: reserved}
	var needs []need
	for n, shard := range s.layout.Shards {
		at := slices.IndexFunc(shard.Members, func(m fleet.ShardMember) bool { return m.Node == dead && !m.Leaves })
		if at < 0 {
			continue
		}
		shard.Members[at].Leaves = true
		size, err := sizeOf(v.now.Shards[n], want)
		if err != nil {
			return Rebuild{}, err
		}
		needs = append(needs, need{&s.layout.Shards[n], size})
	}
	if !s.run(needs, true) && !s.run(needs, false) {
		return Rebuild{}, errors.New(s.why)
	}
	v.rebuild = &s.found
	if refused := v.plan(want, "", nil).Refused; len(refused) > 0 {
		return Rebuild{}, errors.New(refused[0])
	}
	return s.found, nil
}

// need is a shard that has lost a copy.
type need struct {
	shard *fleet.Shard
	size  serverSize
}

// search tries placements in order of preference. layout and reserved include the replicas in found.
type search struct {
	view
	want     fleet.GroupSpec
	dead     string
	nodes    []cluster.Node
	layout   *fleet.Layout
	reserved Reserved

	found Rebuild
	tries int
	// why explains the first dead end.
	why string
}

// run reports whether it has placed all needs. With ownZone, no replica may share a zone with a copy of its shard.
func (s *search) run(needs []need, ownZone bool) bool {
	s.found, s.tries, s.why = Rebuild{Replicas: []NewReplica{}}, 0, ""
	return s.place(needs, ownZone)
}

func (s *search) place(needs []need, ownZone bool) bool {
	if len(needs) == 0 {
		if cluster.Spreads(s.layout) {
			return true
		}
		s.why = cmp.Or(s.why, "wherever they fit, one node would have at least half of the masters")
		return false
	}
	shard, before := needs[0].shard, slices.Clip(needs[0].shard.Members)
	var unfit []string
	for _, node := range s.candidates(*shard) {
		if ownZone && s.copiesInZone(*shard, node.Zone) > 0 || s.tries == maxTries {
			continue
		}
		had := s.reserved[node.Name]
		sizes := append(slices.Clip(had), needs[0].size)
		if why := cmp.Or(s.whyUnfit(node), whyNoMemory(s.state, node.Name, sizes)); why != "" {
			unfit = append(unfit, node.Name+" "+why)
			continue
		}
		s.tries++
		s.reserved[node.Name] = sizes
		shard.Members = append(before, fleet.ShardMember{Node: node.Name})
		s.found.Replicas = append(s.found.Replicas, NewReplica{Shard: shard.Number, Node: node.Name})
		if s.place(needs[1:], ownZone) {
			return true
		}
		s.reserved[node.Name] = had
		shard.Members = before
		s.found.Replicas = s.found.Replicas[:len(s.found.Replicas)-1]
	}
	if more := len(unfit) - maxReasons; more > 0 {
		unfit = append(unfit[:maxReasons], fmt.Sprintf("and %d more", more))
	}
	s.why = cmp.Or(s.why, fmt.Sprintf("no node can take shard %d (%s)", shard.Number, strings.Join(unfit, "; ")))
	return false
}

// candidates returns the nodes without a copy of the shard, best first. A zone without a copy matters most. The dead
// node's zone comes next, because the cluster then survives the same zone failures as before.
func (s *search) candidates(shard fleet.Shard) []cluster.Node {
	rank := func(node cluster.Node) []int {
		otherZone := 1
		if node.Zone == s.state.Reports[s.dead].Report.Zone {
			otherZone = 0
		}
		return []int{s.copiesInZone(shard, node.Zone), otherZone, membersOn(s.layout, node.Name), len(node.Masters)}
	}
	free := slices.DeleteFunc(slices.Clone(s.nodes), func(node cluster.Node) bool {
		return slices.ContainsFunc(shard.Members, func(m fleet.ShardMember) bool { return m.Node == node.Name })
	})
	slices.SortStableFunc(free, func(a, b cluster.Node) int { return slices.Compare(rank(a), rank(b)) })
	return free
}

func (s *search) copiesInZone(shard fleet.Shard, zone string) (n int) {
	for _, m := range shard.Members {
		if !m.Leaves && s.state.Reports[m.Node].Report.Zone == zone {
			n++
		}
	}
	return n
}

// whyUnfit returns why a node cannot run another server, whatever its size.
func (s *search) whyUnfit(node cluster.Node) string {
	r, has := s.state.Reports[node.Name].Report, membersOn(s.layout, node.Name)
	unready := func(i *health.Instance) bool { // its memory use is not final
		return i.Node == node.Name && (!i.Up || i.Report.Redis.Role != fleet.RoleMaster && i.Report.Redis.Link != "up")
	}
	switch {
	case !s.isOnline(node.Name) || s.state.Drained(node.Name):
		return "is drained or not reporting"
	case r.Problem != "":
		return "does not follow its goal: " + r.Problem
	case slices.ContainsFunc(s.staying(), unready):
		return "has a server that is down or still syncing"
	case has < node.MaxInstances:
		return ""
	case s.want.Instances > 0:
		return fmt.Sprintf("has reached instances = %d", s.want.Instances)
	case maxmemory(s.want.Config) > 0:
		return fmt.Sprintf("has %s and %s of memory, and each server needs a core and its maxmemory",
			text.Count(r.Cores, "core"), text.Bytes(r.Memory))
	}
	return fmt.Sprintf("has %s, and each server needs one unless instances is set", text.Count(r.Cores, "core"))
}

func membersOn(l *fleet.Layout, node string) int {
	return len(slices.DeleteFunc(l.Members(), func(m fleet.ShardMember) bool { return m.Node != node }))
}

// rebuildOf returns the replicas that op was submitted with, unless the spec has been changed again since.
func (v view) rebuildOf(op fleet.Operation, want fleet.GroupSpec) *Rebuild {
	var r Rebuild
	if json.Unmarshal(op.Result, &r) != nil || !Without(v.rec.Cluster.Into(want), op.Node).SameSize(want) {
		return nil
	}
	return &r
}

// placementInput returns the layout and nodes from which to place want. For a rebuild, the layout already has the new
// replicas, and no node has room for more.
func (v view) placementInput(want fleet.GroupSpec) (*fleet.Layout, []cluster.Node) {
	l, nodes := v.rec.Cluster.Clone(), v.nodes(want)
	if v.rebuild == nil {
		return l, nodes
	}
	for _, r := range v.rebuild.Replicas {
		if n := slices.IndexFunc(l.Shards, func(s fleet.Shard) bool { return s.Number == r.Shard }); n >= 0 {
			l.Shards[n].Members = append(l.Shards[n].Members, fleet.ShardMember{Node: r.Node})
		}
	}
	for i := range nodes {
		nodes[i].MaxInstances = membersOn(l, nodes[i].Name)
	}
	return l, nodes
}

// Package rebuild derives a fleet's records from the state on its agents' disks after Consul has
// lost them (hazard K5). It performs no I/O; package recovery writes the result.
//
// IDs, passwords, goals and epochs all come from the agents, so no agent sees a new goal and no
// instance restarts (promises fail-static and sentinel-owns-master).
//
// After a snapshot restore, agents offer their goals for merging. Each goal is signed with the fleet
// key and lists its 16 predecessors. The coordinator waits 3 s for more offers, or up to 45 s for the
// other members of a dropped group. It compares change counters rather than clocks, so an offer can
// arrive late.
//
// The coordinator continues above the highest reported epoch, and forms no group until every live
// agent has reported. If it saw the committed epoch decrease, it skips 1,000 epochs, which another
// leader may have used. A new leader can still reuse one, which agents detect from the signature.
package rebuild

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Rule marks a decision that was recovered without an election.
const Rule = "recovered"

// Found is the input of a rebuild.
type Found struct {
	Fleet string
	Now   time.Time
	// Offers and Reports are keyed by node.
	Offers  map[string]fleet.Recovery
	Reports map[string]fleet.ReportRecord
	// Without lists nodes that the operator declared permanently lost.
	Without []string
	// Recipient is the public fleet key.
	Recipient string
}

// Plan holds the rebuilt records and related findings. It must not be written if Refused is set.
type Plan struct {
	Control fleet.Control
	Groups  []fleet.Group
	Secrets []fleet.Secret
	Goals   []fleet.Goal
	// Spec is derived from the goals, which lack password files and preferred masters.
	Spec fleet.Spec
	// Missing lists the members that made no offer.
	Missing []string
	// Masters holds each group's currently reported master.
	Masters map[string]fleet.MasterStatus
	// Shards holds each cluster's reported shards.
	Shards map[string][]fleet.ShardStatus
	// Unfinished describes, by group, the lost operations that the goals show to be incomplete.
	Unfinished map[string][]string
	// Refused lists the problems that block the rebuild, each with a remedy.
	Refused []string
}

// Make plans the rebuild.
func Make(f Found) Plan {
	p := Plan{Masters: map[string]fleet.MasterStatus{}, Shards: map[string][]fleet.ShardStatus{}, Unfinished: map[string][]string{}}
	if len(f.Offers) == 0 {
		p.refuse("no agent has sent a recovery record yet; agents send one when they find the control record missing. Check that the " +
			"agents are running and can reach this Consul, then try again")
		return p
	}
	p.identity(f)
	p.agents(f)
	if len(p.Refused) > 0 {
		return p // everything else depends on the identities
	}
	p.goals(f)
	kept := p.Goals
	p.Goals = withoutRemoved(kept)
	state := fleet.State{Now: f.Now, Control: &p.Control, Goals: goalsOf(p.Goals), Reports: f.Reports}
	for _, name := range groupOrder(p.Goals) {
		p.group(f, state, name)
		p.Unfinished[name] = unfinished(name, kept)
	}
	p.Goals = kept
	p.missing(f)
	p.masters(state)
	return p
}

// withoutRemoved returns the goals without the instances of removed groups, which get no record and stay
// stopped.
func withoutRemoved(goals []fleet.Goal) []fleet.Goal {
	out := slices.Clone(goals)
	for i := range out {
		out[i].Instances = slices.DeleteFunc(slices.Clone(out[i].Instances), func(g fleet.InstanceGoal) bool { return g.Removed })
	}
	return out
}

func (p *Plan) refuse(format string, args ...any) {
	p.Refused = append(p.Refused, fmt.Sprintf(format, args...))
}

// identity finds the fleet ID, on which all nodes must agree (hazard K8).
func (p *Plan) identity(f Found) {
	nodes := map[string][]string{}
	for node, offer := range f.Offers {
		nodes[offer.FleetID] = append(nodes[offer.FleetID], node)
	}
	for node, r := range f.Reports {
		if id := r.Report.FleetID; id != "" && !slices.Contains(nodes[id], node) {
			nodes[id] = append(nodes[id], node)
		}
	}
	ids := slices.Sorted(maps.Keys(nodes))
	if len(ids) > 1 {
		var messages []string
		for _, id := range ids {
			slices.Sort(nodes[id])
			messages = append(messages, fmt.Sprintf("%s belong to fleet %s", strings.Join(nodes[id], ", "), id))
		}
		p.refuse("two fleets share these records: %s; stop the agents that do not belong here, or give them their own fleet name, and "+
			"delete their Consul keys recovery/NODE and report/NODE",
			strings.Join(messages, ", "))
		return
	}
	p.Control = fleet.Control{Format: fleet.Format, FleetID: ids[0], Recipient: f.Recipient}
}

// agents refuses offers that contradict themselves or each other (hazard M4).
func (p *Plan) agents(f Found) {
	by := map[string]string{}
	for _, node := range slices.Sorted(maps.Keys(f.Offers)) {
		offer := f.Offers[node]
		if other := by[offer.Agent]; other != "" && offer.Agent != "" {
			p.refuse("%s and %s have the same agent ID (%s): one is a clone; stop the clone and remove recovery/%s or recovery/%s",
				other, node, offer.Agent, other, node)
		}
		by[offer.Agent] = node
		if offer.Goal.Node != node || offer.Goal.FleetID != offer.FleetID {
			p.refuse("%s sent the goal of node %q in fleet %s, but is %s in fleet %s: the files in its state directory are inconsistent",
				node, offer.Goal.Node, offer.Goal.FleetID, node, offer.FleetID)
		}
	}
}

// goals keeps each node's last goal unchanged and commits the highest epoch seen.
func (p *Plan) goals(f Found) {
	for _, node := range slices.Sorted(maps.Keys(f.Offers)) {
		offer := f.Offers[node]
		p.Goals = append(p.Goals, offer.Goal)
		p.Control.Committed = max(p.Control.Committed, offer.Epoch, offer.Goal.Epoch)
	}
	for _, r := range f.Reports {
		p.Control.Committed = max(p.Control.Committed, r.Report.Epoch)
	}
}

// missing finds the members without an offer. Their state may be the newest, so the operator must
// exclude them by name.
func (p *Plan) missing(f Found) {
	named := map[string]bool{}
	for i, g := range p.Spec.Groups {
		if l := p.Groups[i].Cluster; l != nil { // only nodes with an instance, even a leaving one, have state
			g.Nodes = l.OccupiedNodes()
		}
		for _, node := range slices.Concat(g.Nodes, g.Sentinel.Nodes) {
			named[node] = true
		}
	}
	for _, node := range slices.Sorted(maps.Keys(named)) {
		if _, offered := f.Offers[node]; !offered {
			p.Missing = append(p.Missing, node)
		}
	}
	for _, node := range p.Missing {
		if !slices.Contains(f.Without, node) {
			p.refuse("%s has sent no recovery record%s: bring its agent back, or exclude it with --without %s, "+
				"which deletes no data, but loses any change to the records that only that node has received",
				node, reasonSuffix(f.Reports[node]), node)
		}
	}
	for _, node := range f.Without {
		if !slices.Contains(p.Missing, node) {
			p.refuse("--without %s: that node is not missing", node)
		}
	}
}

func reasonSuffix(r fleet.ReportRecord) string {
	switch {
	case !r.Alive:
		return ", and its agent is offline"
	case r.Report.FleetID == "":
		return ", and its agent has never had a goal"
	}
	return " yet, although its agent is reporting"
}

func goalsOf(list []fleet.Goal) map[string]fleet.Goal {
	out := map[string]fleet.Goal{}
	for _, g := range list {
		out[g.Node] = g
	}
	return out
}

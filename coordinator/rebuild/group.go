package rebuild

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// group rebuilds a group's record, secret and spec.
func (p *Plan) group(f Found, state fleet.State, name string) {
	id, ok := p.groupID(name)
	if !ok {
		return
	}
	newest, version := newestOf(p.Goals, name)
	if newest.Group == "" { // without a member list, missing nodes would go unnoticed
		p.refuse("group %s: only former members have sent recovery records; start the agent of a current member, or delete those "+
			"records if the group no longer exists", name)
		return
	}
	rec := fleet.Group{
		Format: fleet.Format, ID: id, Name: name, Topology: newest.Topology, Since: f.Now, CredentialsVersion: version,
		Decision: fleet.Decision{Rule: Rule}, Phase: fleet.PhaseServing, WriteProved: true,
	}
	if s := newest.Seed; s != nil { // the group resumes forming
		rec.Phase, rec.WriteProved, rec.Probe = fleet.PhaseStarting, false, s.Probe
		rec.Fresh, rec.Written, rec.WhyWaiting = s.Fresh, s.Written, s.Await
		rec.Decision.Master, rec.Decision.Node = s.Master, fleet.NodeAt(newest.Servers, s.Master)
		rec.Decision.Reason = "the group was still forming, and its nodes' goals name this node as the elected master"
	}
	rec.Cluster, rec.TLS = layoutOf(newest), newest.TLS.Recorded()
	rec.Cutover, rec.Inherited = newest.Cutover, newest.Inherited
	rec.Settings = partialSettings(runningServers(name, p.Goals))
	deployed := plan.DeployedSpec(state, fleet.GroupSpec{Name: name}, rec)
	if deployed.IsSynchronous() {
		deployed = withConfig(deployed, deployed.WithDurability())
	}
	if rec.Cluster == nil { // a cluster's members are its layout
		rec.Members = membership(p.Control.Committed, p.Goals, deployed, rec.Phase)
		copyPendingChanges(rec.Members, newest)
	}
	rec.Adopted = adoption(p.Goals, name)
	p.Groups = append(p.Groups, rec)
	p.Spec.Fleet.Name = f.Fleet
	p.Spec.Groups = append(p.Spec.Groups, deployed)
	p.Spec = p.Spec.WithDefaults()
	p.secret(f, rec)
}

// groupID returns the group's ID, on which all goals must agree.
func (p *Plan) groupID(name string) (string, bool) {
	nodes := map[string][]string{}
	for _, goal := range p.Goals {
		for _, i := range goal.Instances {
			if i.Group == name && !slices.Contains(nodes[i.GroupID], goal.Node) {
				nodes[i.GroupID] = append(nodes[i.GroupID], goal.Node)
			}
		}
	}
	ids := slices.Sorted(maps.Keys(nodes))
	if len(ids) == 1 {
		return ids[0], true
	}
	var messages []string
	for _, id := range ids {
		messages = append(messages, fmt.Sprintf("%s (%s)", id, strings.Join(nodes[id], ", ")))
	}
	p.refuse("group %s has several IDs: %s; stop the agents of the nodes that do not belong to it and remove their recovery records",
		name, strings.Join(messages, ", "))
	return "", false
}

// membership rebuilds a group's membership record. A node that offers instances but is not a member
// in the newest goal is retired. The record keeps its instances stopped, and makes the sentinels
// forget former members that offer nothing (hazard S4). Every serving group gets one, because a new
// node can receive its goal in a delayed response before any other node learns of the change.
//
// The change number is kept, so that agents see the next change as newer. The result must be
// deterministic, because it is computed again before it is written.
func membership(committed uint64, goals []fleet.Goal, deployed fleet.GroupSpec, phase fleet.Phase) *fleet.Membership {
	var retired []string
	change := 0
	for _, goal := range goals {
		there := false
		for _, i := range goal.Instances {
			if i.Group == deployed.Name {
				there, change = true, max(change, i.Change)
			}
		}
		if there && !slices.Contains(slices.Concat(deployed.Nodes, deployed.Sentinel.Nodes), goal.Node) {
			retired = append(retired, goal.Node)
		}
	}
	if len(retired) == 0 && change == 0 && phase != fleet.PhaseServing {
		return nil
	}
	return &fleet.Membership{
		Change: change, Request: fmt.Sprintf("recovered-at-%d", committed),
		Servers: slices.Clone(deployed.Nodes), Sentinels: slices.Clone(deployed.Sentinel.Nodes), Quorum: deployed.Sentinel.Quorum,
		Retired: retired, Rebuilt: true,
	}
}

// copyPendingChanges copies to m the changes that some instances may not have applied. It drops waits, since
// no operation remains to end them.
func copyPendingChanges(m *fleet.Membership, newest fleet.InstanceGoal) {
	if m == nil {
		return
	}
	if newest.Monitor != nil && newest.Monitor.Change > 0 {
		m.Monitor = newest.Monitor
	}
	if newest.Joining != nil {
		m.Joining = &fleet.Joining{Sentinels: newest.Joining.Sentinels}
	}
}

// newestOf returns the group's instance in the goal with the highest epoch, and the highest secret
// version in any goal.
func newestOf(goals []fleet.Goal, name string) (newest fleet.InstanceGoal, version int) {
	var epoch uint64
	for _, goal := range goals {
		for _, i := range goal.Instances {
			if i.Group != name || i.Assigned != fleet.Running {
				continue
			}
			version = max(version, i.SecretVersion)
			if newest.Group == "" || goal.Epoch > epoch {
				newest, epoch = i, goal.Epoch
			}
		}
	}
	return newest, version
}

// secret selects the newest secret offered for the group.
func (p *Plan) secret(f Found, rec fleet.Group) {
	var best fleet.Secret
	var of string
	for _, node := range slices.Sorted(maps.Keys(f.Offers)) {
		for _, s := range f.Offers[node].Secrets {
			switch {
			case s.Group != rec.Name || s.GroupID != rec.ID:
			case s.Version > best.Version:
				best, of = s, node
			case s.Version == best.Version && s.Sealed != best.Sealed:
				p.refuse("group %s: %s and %s have different passwords for version %d; remove the wrong node's recovery record",
					rec.Name, of, node, s.Version)
			case s.Version == best.Version && best.Lacks(s): // an older agent stored best
				best, of = s, node
			}
		}
	}
	switch {
	case best.Version == 0:
		p.refuse("group %s: no node has its encrypted password, which is needed to authenticate; bring back a node of the group that has it", rec.Name)
	case best.Version+1 < rec.CredentialsVersion: // a rotation step that no node fetched can be dropped
		p.refuse("group %s: the newest encrypted password is version %d (%s), but its goals require version %d; bring back a node of "+
			"the group that has it",
			rec.Name, best.Version, of, rec.CredentialsVersion)
	default:
		p.Secrets = append(p.Secrets, best)
		if best.TLS != nil {
			p.Spec.Groups[len(p.Spec.Groups)-1].Certificates = best.TLS.AsSpecified()
		}
		created := &p.Groups[len(p.Groups)-1]
		created.CredentialsVersion = min(rec.CredentialsVersion, best.Version)
		created.TwoPasswords = best.Second() != ""
		created.KeyNodes = best.KeyNodes
		created.UserList = best.Users.UserList()
		g := &p.Spec.Groups[len(p.Spec.Groups)-1]
		g.Users, g.DefaultUser = created.UserList.Users, created.UserList.Default.Spec()
		if created.UserList.Open == fleet.DefaultOpen {
			g.DefaultUser = g.DefaultUser.Opened()
		}
		if has := created.UserList.Own != fleet.NoOwnUsers; has != (g.WantsOwnUsers() != fleet.NoOwnUsers) {
			g.OwnUsers = &has
		}
	}
}

// masters records the currently reported masters, for information only (promise
// sentinel-owns-master).
func (p *Plan) masters(state fleet.State) {
	state.Spec = &fleet.SpecRecord{Format: fleet.Format, Spec: p.Spec}
	state.Groups = map[string]fleet.Group{}
	for _, g := range p.Groups {
		state.Groups[g.Name] = g
	}
	for i := range p.Groups {
		g := &p.Groups[i]
		a := assess.Group(state, g.Name)
		if a.Master != nil {
			p.Masters[g.Name] = *a.Master
		}
		p.Shards[g.Name] = a.Shards
		if g.Cluster != nil {
			g.Decision.Reason = "the records were rebuilt from the agents; the cluster determines its own masters"
		}
		if g.Decision.Reason != "" {
			continue
		}
		g.Decision.Reason = "the records were rebuilt from the agents; the master was unknown at that time"
		if m, seen := p.Masters[g.Name]; seen {
			g.Decision.Master, g.Decision.Node = m.Addr, m.Node
			g.Decision.Reason = "the records were rebuilt from the agents; this node was the master at that time"
		}
	}
}

// groupOrder infers the spec's order of groups from the goals, breaking ties by name. A different
// order would change every goal.
func groupOrder(goals []fleet.Goal) []string {
	before := map[string]map[string]bool{}
	for _, goal := range goals {
		var seen []string
		for _, i := range goal.Instances {
			if before[i.Group] == nil {
				before[i.Group] = map[string]bool{}
			}
			if !slices.Contains(seen, i.Group) {
				for _, earlier := range seen {
					before[i.Group][earlier] = true
				}
				seen = append(seen, i.Group)
			}
		}
	}
	var out []string
	left := slices.Sorted(maps.Keys(before))
	for range len(left) {
		next := slices.MinFunc(left, func(a, b string) int {
			return cmp.Or(cmp.Compare(waits(before[a], left), waits(before[b], left)), cmp.Compare(a, b))
		})
		out = append(out, next)
		left = slices.DeleteFunc(left, func(name string) bool { return name == next })
	}
	return out
}

// waits counts the groups that come earlier and are not placed yet.
func waits(earlier map[string]bool, left []string) int {
	n := 0
	for _, name := range left {
		if earlier[name] {
			n++
		}
	}
	return n
}

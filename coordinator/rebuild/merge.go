package rebuild

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// restoredBy is who pauses an operation that a merge creates.
const restoredBy = "the coordinator, after Consul was restored"

// Step is the next transaction of a merge. It changes either one group or the goals.
type Step struct {
	operation.Step
	// Spec replaces the spec if it is set.
	Spec *fleet.SpecRecord
	// Goals list the offered goals as ancestors. They are not committed: the next plan derives the final ones from them.
	Goals []fleet.Goal
	// Undecided holds, by node, why its offer cannot be merged. The node keeps its own goal
	// meanwhile.
	Undecided map[string]string
}

type merger struct {
	state  fleet.State
	offers map[string]fleet.Recovery
	// goals are Consul's, with the offers merged in.
	goals     map[string]fleet.Goal
	undecided map[string]string
	newID     func() string
}

// Merge returns the next step that brings what a restored Consul has lost back into its records. The offers must be
// authentic, and omitted by Consul's goals. A report counts as current if it is Alive.
//
// Groups come first, so that an interrupted merge is resumed: an offer is pending until its node's goal is written.
// Change counters decide which side is newer, so offers can arrive in any order, and long after the restore.
func Merge(state fleet.State, offers map[string]fleet.Recovery, newID func() string) Step {
	m := merger{state: state, offers: offers, goals: map[string]fleet.Goal{}, undecided: map[string]string{}, newID: newID}
	maps.Copy(m.goals, state.Goals)
	var offered []fleet.Goal
	for _, node := range slices.Sorted(maps.Keys(offers)) {
		offered = append(offered, offers[node].Goal)
		m.goals[node] = m.mergeGoal(state.Goals[node], offers[node].Goal)
	}
	for _, name := range slices.Sorted(maps.Keys(state.Groups)) {
		if s, due := m.existingGroup(state.Groups[name]); due {
			return s
		}
	}
	for _, name := range groupOrder(withoutRemoved(offered)) {
		if s, due := m.addedGroup(name); due {
			return s
		}
	}
	if s := m.endReversedDrains(); len(s.Operations) > 0 {
		return s
	}
	s := Step{Undecided: m.undecided}
	for _, node := range slices.Sorted(maps.Keys(offers)) {
		if m.undecided[node] == "" {
			s.Goals = append(s.Goals, m.goals[node])
		}
	}
	return s
}

// mergeGoal takes the newer version of each instance.
func (m merger) mergeGoal(stored, offered fleet.Goal) fleet.Goal {
	g := offered
	g.Epoch, g.Ancestors, g.Signature = plan.NextEpoch(m.state), fleet.AncestorsOf(stored, offered), ""
	g.Epoch = max(g.Epoch, offered.Epoch+1)
	g.Instances, g.Purge = slices.Clone(offered.Instances), nil
	if offered.Omits(stored) { // the node may have been drained since the restore
		g.Drained = cmp.Or(stored.Drained, offered.Drained)
	}
	leaving := plan.Leaving(m.state)
	for _, inst := range stored.Instances {
		at := slices.IndexFunc(g.Instances, func(i fleet.InstanceGoal) bool { return i.ID == inst.ID })
		_, leaves := leaving[inst.Group]
		recorded := m.state.Groups[inst.Group].ID == inst.GroupID
		switch {
		case at < 0 && (leaves || !recorded):
			inst.Assigned, inst.Removed, inst.Seed = fleet.Held, true, nil
			g.Instances = append(g.Instances, inst)
		case at < 0:
			g.Instances = append(g.Instances, inst)
		case g.Instances[at].GroupID == inst.GroupID && supersedes(inst, g.Instances[at]), g.Instances[at].GroupID != inst.GroupID && recorded:
			g.Instances[at] = inst
		}
	}
	return g
}

// supersedes reports whether a has a change that b, a goal for the same instance, lacks.
func supersedes(a, b fleet.InstanceGoal) bool {
	if layoutChange(a) != layoutChange(b) {
		return layoutChange(a) > layoutChange(b)
	}
	return !b.Removed && (a.Removed || a.Change > b.Change || a.Settings > b.Settings || a.TLS.Step > b.TLS.Step)
}

func layoutChange(g fleet.InstanceGoal) int {
	if g.Cluster == nil {
		return 0
	}
	return g.Cluster.Change
}

// offered returns the offered goals that have a matching instance, with only those instances.
func (m merger) offered(match func(fleet.InstanceGoal) bool) (goals []fleet.Goal) {
	for _, node := range slices.Sorted(maps.Keys(m.offers)) {
		g := m.offers[node].Goal
		g.Instances = slices.DeleteFunc(slices.Clone(g.Instances), func(i fleet.InstanceGoal) bool { return !match(i) })
		if len(g.Instances) > 0 {
			goals = append(goals, g)
		}
	}
	return goals
}

// rebuilt returns the records of one group as `redfleet recover` would derive them from the goals.
func (m merger) rebuilt(name string, goals []fleet.Goal) Plan {
	p := Plan{Goals: goals, Control: fleet.Control{Committed: slices.MaxFunc(goals, func(a, b fleet.Goal) int { return cmp.Compare(a.Epoch, b.Epoch) }).Epoch}}
	p.group(Found{Now: m.state.Now, Offers: m.offers}, fleet.State{Now: m.state.Now, Control: &p.Control, Goals: goalsOf(goals)}, name)
	return p
}

func (m merger) existingGroup(rec fleet.Group) (Step, bool) {
	if _, leaves := plan.Leaving(m.state)[rec.Name]; leaves {
		// That removal has finished if the name is in use again, and would now wait for nodes that accept no goal.
		return m.forgetGroup(rec), m.recreated(rec)
	}
	if s, due := m.removedGroup(rec); due {
		return s, true
	}
	goals := m.offered(func(i fleet.InstanceGoal) bool { return i.GroupID == rec.ID && !i.Removed })
	if len(goals) == 0 {
		return Step{}, false
	}
	return m.updateGroup(rec, m.rebuilt(rec.Name, goals))
}

// removedGroup handles a group that was removed after the snapshot. It never stops an instance.
func (m merger) removedGroup(rec fleet.Group) (Step, bool) {
	live := func(i fleet.InstanceGoal) bool { return i.GroupID == rec.ID && !i.Removed }
	var without, others []string
	for _, node := range slices.Sorted(maps.Keys(m.state.Goals)) {
		switch offer, offers := m.offers[node]; {
		case !slices.ContainsFunc(m.state.Goals[node].Instances, live):
		case offers && !slices.ContainsFunc(offer.Goal.Instances, live):
			without = append(without, node)
		default:
			others = append(others, node)
		}
	}
	marked := m.offered(func(i fleet.InstanceGoal) bool {
		return i.GroupID == rec.ID && i.Removed && (i.Cluster == nil || !i.Cluster.Left)
	})
	recreated := m.recreated(rec)
	runs := len(m.offered(live)) > 0 || m.reported(rec.ID)
	switch {
	case len(without) == 0 && (len(marked) == 0 || len(others) == 0): // every node can still have a master of a cluster that is being removed
	case rec.Phase != fleet.PhaseServing && !recreated && len(marked) == 0: // its nodes may not have been told yet
	case len(others) == 0 && !runs:
		return m.forgetGroup(rec), true
	case len(marked) > 0 && !recreated:
		spec := operation.Without(m.spec(), rec.Name)
		op := operation.New(m.newID(), restoredBy, m.state.Now, fleet.OperationRemove, []string{rec.Name})
		op = operation.Upon(m.spec(), spec, op)
		op.Paused = restoredBy
		s := Step{Step: operation.Step{Operations: []fleet.Operation{op}}, Spec: &spec}
		return m.withEvent(s, rec.Name, "its unfinished removal", "to stop the remaining instances, run redfleet operations resume "+op.ID), true
	case !runs:
		for _, node := range without {
			m.undecided[node] = fmt.Sprintf("group %s is no longer on this node, but its removal is unconfirmed on %s. Start the agents "+
				"there, or confirm the removal: redfleet group remove %[1]s",
				rec.Name, strings.Join(others, ", "))
		}
	}
	return Step{}, false
}

// recreated reports whether another group of the same name is offered.
func (m merger) recreated(rec fleet.Group) bool {
	return len(m.offered(func(i fleet.InstanceGoal) bool { return i.Group == rec.Name && i.GroupID != rec.ID && !i.Removed })) > 0
}

// forgetGroup removes the records of a group that its nodes do not have any more.
func (m merger) forgetGroup(rec fleet.Group) Step {
	s := m.endOperations(rec.Name, func(fleet.Operation) bool { return true })
	s.Remove = []string{rec.Name}
	if !m.recreated(rec) {
		spec := operation.Without(m.spec(), rec.Name)
		s.Spec = &spec
	}
	return m.withEvent(s, rec.Name, "its removal", "no data was deleted")
}

// reported reports whether a node without an offer currently has an instance of the group.
func (m merger) reported(groupID string) bool {
	for node, r := range m.state.Reports {
		if _, offers := m.offers[node]; m.current(node) && !offers && hasGroup(r.Report, groupID) {
			return true
		}
	}
	return false
}

// current reports whether a node's report describes the present.
func (m merger) current(node string) bool {
	return health.IsOnline(m.state, node)
}

func hasGroup(r fleet.Report, groupID string) bool {
	return slices.ContainsFunc(r.Instances, func(i fleet.InstanceReport) bool { return i.GroupID == groupID })
}

// addedGroup handles a group that was created after the snapshot.
func (m merger) addedGroup(name string) (Step, bool) {
	rec, recorded := m.state.Groups[name]
	goals := m.offered(func(i fleet.InstanceGoal) bool { return i.Group == name && i.GroupID != rec.ID && !i.Removed })
	goals = slices.DeleteFunc(goals, func(g fleet.Goal) bool { // removed while the node was offline
		return slices.ContainsFunc(m.state.Goals[g.Node].Instances, func(i fleet.InstanceGoal) bool { return i.GroupID == g.Instances[0].GroupID && i.Removed })
	})
	if len(goals) == 0 {
		return Step{}, false
	}
	p := m.rebuilt(name, goals)
	switch {
	case recorded:
		p.refuse("Consul has another group of that name")
	case len(p.Refused) == 0:
		m.checkMembers(&p)
	}
	if len(p.Refused) > 0 {
		for _, g := range goals {
			m.undecided[g.Node] = fmt.Sprintf("group %s runs on this node, and its record cannot be restored: %s. %s", name, p.Refused[len(p.Refused)-1], DiscardGoal)
		}
		return Step{}, false
	}
	g := p.Spec.Groups[0]
	if was, named := m.specOf(name); named {
		g.Password, g.Prefer, g.Backup = was.Password, was.Prefer, was.Backup
	}
	p.Groups[0].Decision.Reason = cmp.Or(p.Groups[0].Decision.Reason, "the record was rebuilt from the agents' goals after Consul was restored")
	s := m.endOperations(name, func(op fleet.Operation) bool { // they were meant for an earlier group of that name
		return op.Kind == fleet.OperationRemake || op.Kind == fleet.OperationRemove || op.Kind == fleet.OperationPurge
	})
	s.Groups, s.Secrets, s.Spec = p.Groups, p.Secrets, m.specWith(g, p.Secrets)
	return m.withEvent(s, name, "the whole group", "if it has a backup schedule, apply its spec again"), true
}

// DiscardGoal tells an operator how to let Consul's records win on a node.
const DiscardGoal = "Restore a newer snapshot, or make the node follow Consul's records: stop its agent, delete goal.json in its state directory, and start the agent"

// checkMembers refuses a group that one of its members has dropped since: the offers are then older than its removal.
func (m merger) checkMembers(p *Plan) {
	g := p.Spec.Groups[0]
	if l := p.Groups[0].Cluster; l != nil {
		g.Nodes = l.OccupiedNodes()
	}
	for _, node := range slices.Concat(g.Nodes, g.Sentinel.Nodes) {
		offers := slices.ContainsFunc(p.Goals, func(goal fleet.Goal) bool { return goal.Node == node })
		if r := m.state.Reports[node]; !offers && m.current(node) && r.Report.Epoch > p.Control.Committed && !hasGroup(r.Report, p.Groups[0].ID) {
			p.refuse("its member %s has a newer goal without the group", node)
		}
	}
}

func (m merger) spec() fleet.SpecRecord {
	if m.state.Spec == nil {
		return fleet.SpecRecord{Format: fleet.Format}
	}
	return *m.state.Spec
}

func (m merger) specOf(group string) (g fleet.GroupSpec, named bool) {
	rec := m.spec()
	return rec.Spec.Group(group)
}

// specWith returns the spec with the group added or replaced. Passwords that came from files are taken from its secret, if one is given.
func (m merger) specWith(g fleet.GroupSpec, secrets []fleet.Secret) *fleet.SpecRecord {
	rec := m.spec()
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	if at := slices.IndexFunc(rec.Spec.Groups, func(was fleet.GroupSpec) bool { return was.Name == g.Name }); at >= 0 {
		rec.Spec.Groups[at] = g
	} else {
		rec.Spec.Groups = append(rec.Spec.Groups, g)
	}
	rec.Passwords = map[string]string{}
	maps.Copy(rec.Passwords, m.spec().Passwords)
	for _, s := range secrets {
		rec.KeepFilePasswords(g, s)
	}
	return &rec
}

// endOperations ends the group's matching open operations, which the snapshot has brought back.
func (m merger) endOperations(group string, outdated func(fleet.Operation) bool) (s Step) {
	const why = "Consul was restored from an older snapshot, and the group has changed since; if the change is still missing, request it again"
	for _, op := range operation.Open(m.state) {
		if !slices.Contains(op.Groups, group) || !outdated(op) {
			continue
		}
		s.Events = append(s.Events, operation.Event(m.state, group, op, "operation "+op.ID+" ended for group "+group, why))
		if len(op.Groups) > 1 {
			op.Groups = slices.DeleteFunc(slices.Clone(op.Groups), func(name string) bool { return name == group })
			s.Operations = append(s.Operations, op)
			continue
		}
		ended, _ := operation.Finish(m.state, op, true, why)
		s.Operations = append(s.Operations, ended.Operations...)
	}
	return s
}

func (m merger) withEvent(s Step, group, what, advice string) Step {
	s.Events = append(s.Events, fleet.Event{At: m.state.Now, Group: group, What: "recovered from the agents for group " + group + ": " + what,
		Why: strings.TrimSuffix("Consul was restored from an older snapshot; "+advice, "; ")})
	return s
}

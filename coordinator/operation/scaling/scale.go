package scaling

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/text"
)

// maxRetired limits the retired IDs in the goals. An instance that missed older IDs forgets them
// because they do not respond.
const maxRetired = 64

// linger is how long leaving servers keep replying MOVED after the last job. A client that cannot
// reach its master may not refresh its slot map for a minute.
const linger = 10 * time.Second

// startTimeout is how long after the beginning of a phase failed starts are tolerated.
const startTimeout = 2 * time.Minute

// scale returns the next step. New instances sync before any slot moves or instance leaves (promise
// one-at-a-time).
func (ru run) scale() (operation.Step, bool) {
	if !operation.Begun(ru.op) {
		return ru.writeLayout()
	}
	for _, newer := range ru.others(fleet.OperationScale) { // newer may be queued behind an operation that waits for this one
		if s, _ := (run{ru.view, newer, ru.o}).writeLayout(); !operation.Begun(newer) && newer.Paused == "" && len(s.Groups) > 0 {
			return s, true
		}
	}
	switch ru.op.Phase {
	case fleet.OperationJoining:
		return ru.join()
	case fleet.OperationMoving:
		return ru.move(func() (operation.Step, bool) { return ru.advance(fleet.OperationRemoving) })
	}
	return ru.removeLeavers()
}

// writeLayout writes the next layout. While the plan is refused, the operation has not begun and can be
// aborted.
func (ru run) writeLayout() (operation.Step, bool) {
	spec := ru.state.Spec.Spec.WithDefaults()
	want, _ := spec.Group(ru.rec.Name)
	ru.rebuild = ru.rebuildOf(ru.op, want)
	p := ru.plan(want, ru.op.ID, ru.op.Cluster.Shards)
	if len(p.Refused) > 0 {
		return ru.wait(p.Refused[0])
	}
	ru.op.Cluster.Moves, ru.rec.Cluster = p.Moves, p.layout
	s := ru.begin(fleet.OperationJoining, fleet.OperationScale, fleet.OperationReshard)
	s.Groups = []fleet.Group{ru.rec}
	s.Events = []fleet.Event{operation.Event(ru.state, ru.rec.Name, ru.op, "scaling cluster "+ru.rec.Name+" to "+ru.size(), ru.op.Cause())}
	return s, true
}

func (ru run) size() string {
	g := ru.rec.Cluster.Into(fleet.GroupSpec{})
	return fmt.Sprintf("%s with %s each, on %s", text.Count(g.Shards, "shard"), text.Count(g.Copies()-1, "replica"), strings.Join(g.Nodes, ", "))
}

func (ru run) advance(to fleet.OperationPhase) (operation.Step, bool) {
	ru.op.Cluster.Failures = 0
	return operation.Advance(ru.state, ru.op, to, "")
}

// join waits for new instances, then recomputes the moves from the current slots.
func (ru run) join() (operation.Step, bool) {
	unsettled := ru.whyUnsettled()
	// A shard without slots does not fail over, so its lost master must be removed explicitly.
	if gone := ru.leavers(func(s health.Shard) bool { return unsettled == "" && s.Master == nil && !s.Leaves }); len(gone) > 0 {
		return ru.removeMembers(gone)
	}
	if why := cmp.Or(ru.whyUnhealthy(), unsettled); why != "" {
		return ru.waitForInstances(why)
	}
	if len(ru.op.Cluster.Moves) > 0 || ru.leaversOwn() {
		ru.op.Cluster.Moves = Even(ru.rec.Cluster, ru.owners())
		ru.op.Cluster.Progress = fleet.SlotProgress{}
	}
	if len(ru.op.Cluster.Moves) == 0 {
		return ru.advance(fleet.OperationRemoving)
	}
	return ru.advance(fleet.OperationMoving)
}

// waitForInstances waits, or halts if an instance that stays in the cluster keeps failing to start.
func (ru run) waitForInstances(why string) (operation.Step, bool) {
	for _, i := range ru.staying() {
		if i.Up || i.Report == nil || !ru.isOnline(i.Node) || ru.state.Now.Sub(ru.op.Since) < startTimeout {
			continue
		}
		advances := ru.state.Now.Sub(i.Report.AdvancedAt).Abs() < progressWindow
		if !advances && (i.Report.Failure.Error != "" || i.Report.ReasonCode() == fleet.CodeCrashLoop) {
			return operation.Halt(ru.op, fmt.Sprintf("%s fails to start: %s. Fix that, and once it is running: redfleet operations resume %s",
				i.Name(), cmp.Or(i.Report.Failure.Error, i.Report.Reason), ru.op.ID))
		}
	}
	return ru.wait(assess.WithProgress(ru.state, ru.rec.Name, why))
}

func (ru run) leaversOwn() bool {
	return slices.ContainsFunc(ru.now.Shards, func(s health.Shard) bool { return s.Leaves && len(slots(s)) > 0 })
}

// leavers returns the leaving members of the matching shards.
func (ru run) leavers(such func(health.Shard) bool) (out []fleet.ShardMember) {
	for _, s := range ru.now.Shards {
		for _, member := range s.Members {
			if member.Leaves && such(s) {
				out = append(out, member)
			}
		}
	}
	return out
}

func (ru run) removeLeavers() (operation.Step, bool) {
	if len(ru.leavers(func(health.Shard) bool { return true })) == 0 {
		return ru.forget()
	}
	if why := cmp.Or(ru.whyUnhealthy(), ru.whyUnsettled()); why != "" {
		return ru.waitForInstances(why)
	}
	if ru.leaversOwn() {
		return ru.advance(fleet.OperationJoining)
	}
	for _, s := range ru.now.Shards {
		if len(slots(s)) > 0 && !slices.Contains(stayingInstances(s), s.Master) {
			successor := ru.successor(s)
			if ru.state.Drained(successor.Node) {
				return ru.awaitUndrain(successor.Node)
			}
			if cluster.ReportOf(successor).Stood || cluster.ReportOf(s.Master).Replaced {
				return ru.wait(fmt.Sprintf("shard %d failed over recently, and the engine does not allow another election yet", s.Number))
			}
			return ru.afterCopiesGate(s.Number, successor.Node, func(ru run) (operation.Step, bool) {
				return ru.startJob(operation.TaskFailover, successor.ID,
					fmt.Sprintf("%s is taking over from %s as master of shard %d", successor.Name(), s.Master.Name(), s.Number))
			})
		}
	}
	if ru.op.Cluster.Failures == 0 && ru.since() < cmp.Or(ru.o.Gap, linger) {
		return ru.wait("departing instances are redirecting their remaining clients")
	}
	if spare := ru.leavers(func(s health.Shard) bool { return !s.Leaves || s.Master == nil }); len(spare) > 0 {
		return ru.removeMembers(spare)
	}
	return ru.startJob(operation.TaskProveEmpty, "", "verifying that the departing shards are empty")
}

// successor returns the replica to promote. It prefers one that can win an election now (hazard R4),
// then the node with the fewest masters.
func (ru run) successor(s health.Shard) *health.Instance {
	load := func(i *health.Instance) (n int) {
		for _, other := range ru.now.Shards {
			if len(slots(other)) > 0 && other.Master.Node == i.Node {
				n++
			}
		}
		if cluster.ReportOf(i).Stood {
			n += len(ru.now.Shards)
		}
		if ru.state.Drained(i.Node) {
			n += 2 * len(ru.now.Shards)
		}
		return n
	}
	return slices.MinFunc(stayingInstances(s), func(a, b *health.Instance) int { return load(a) - load(b) })
}

// removeMembers removes members from the layout, and any shard left empty.
func (ru run) removeMembers(members []fleet.ShardMember) (operation.Step, bool) {
	l := ru.rec.Cluster.Clone()
	l.Change++
	var names []string
	for _, member := range members {
		l.Retired, names = append(l.Retired, member.ID), append(names, member.Name())
	}
	for i := range l.Shards {
		s := &l.Shards[i]
		s.Members = slices.DeleteFunc(s.Members, func(m fleet.ShardMember) bool { return slices.Contains(l.Retired, m.ID) })
		if len(s.Members) == 0 {
			l.Numbered = max(l.Numbered, s.Number)
		}
	}
	l.Shards = slices.DeleteFunc(l.Shards, func(s fleet.Shard) bool { return len(s.Members) == 0 })
	l.Retired = l.Retired[max(0, len(l.Retired)-max(maxRetired, len(members))):]
	ru.rec.Cluster = l
	return operation.Step{Operations: []fleet.Operation{ru.op}, Groups: []fleet.Group{ru.rec},
		Events: []fleet.Event{operation.Event(ru.state, ru.rec.Name, ru.op, "removed from the cluster: "+text.List(names), "operation "+ru.op.ID+"; their directories are set aside")}}, true
}

// forget waits until, on all reporting nodes, the removed instances are stopped and forgotten
// (hazard R5).
func (ru run) forget() (operation.Step, bool) {
	for _, node := range slices.Sorted(maps.Keys(ru.state.Goals)) {
		for _, i := range ru.state.Reports[node].Report.Instances {
			if why := ru.remembers(node, i); why != "" && i.GroupID == ru.rec.ID && ru.isOnline(node) {
				return ru.wait(why)
			}
		}
	}
	return ru.finish("cluster " + ru.rec.Name + " has " + ru.size())
}

func (ru run) remembers(node string, i fleet.InstanceReport) string {
	if i.Redis == nil || i.Redis.Cluster == nil {
		return ""
	}
	report, member := i.Redis.Cluster, fleet.ShardMember{Node: node, Port: i.Addr.Port}
	retired := func(id string) bool { return slices.Contains(ru.rec.Cluster.Retired, id) }
	switch {
	case retired(report.ID):
		return "waiting for " + member.Name() + " to stop"
	case ru.behind(node) || slices.ContainsFunc(report.Strangers, retired):
		return "waiting for " + member.Name() + " to forget the removed instances"
	}
	return ""
}

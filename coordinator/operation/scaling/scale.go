package scaling

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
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
func (c run) scale() (operation.Step, bool) {
	if !operation.Begun(c.r) {
		return c.writeLayout()
	}
	for _, newer := range c.others(fleet.OperationScale) { // newer may be queued behind an operation that waits for this one
		if s, _ := (run{c.view, newer, c.o}).writeLayout(); !operation.Begun(newer) && newer.Paused == "" && len(s.Groups) > 0 {
			return s, true
		}
	}
	switch c.r.Phase {
	case fleet.OperationJoining:
		return c.join()
	case fleet.OperationMoving:
		return c.move(func() (operation.Step, bool) { return c.advance(fleet.OperationRemoving) })
	}
	return c.removeLeavers()
}

// writeLayout writes the next layout. While the plan is refused, the operation has not begun and can be
// aborted.
func (c run) writeLayout() (operation.Step, bool) {
	spec := c.w.Spec.Spec.WithDefaults()
	want, _ := spec.Group(c.rec.Name)
	p := c.plan(want, c.r.ID, c.r.Cluster.Shards)
	if len(p.Refused) > 0 {
		return c.wait(p.Refused[0])
	}
	c.r.Cluster.Moves, c.rec.Cluster = p.Moves, p.layout
	s := c.begin(fleet.OperationJoining, fleet.OperationScale, fleet.OperationReshard)
	s.Groups = []fleet.Group{c.rec}
	s.Events = []fleet.Event{operation.Event(c.w, c.rec.Name, c.r, "scaling cluster "+c.rec.Name+" to "+c.size(), c.r.Cause())}
	return s, true
}

func (c run) size() string {
	g := c.rec.Cluster.Into(fleet.GroupSpec{})
	return fmt.Sprintf("%s with %s each, on %s", health.Count(g.Shards, "shard"), health.Count(g.Copies()-1, "replica"), strings.Join(g.Nodes, ", "))
}

func (c run) advance(to fleet.OperationPhase) (operation.Step, bool) {
	c.r.Cluster.Failures = 0
	return operation.Advance(c.w, c.r, to, "")
}

// join waits for new instances, then recomputes the moves from the current slots.
func (c run) join() (operation.Step, bool) {
	unsettled := c.whyUnsettled()
	// A shard without slots does not fail over, so its lost master must be removed explicitly.
	if gone := c.leavers(func(s health.Shard) bool { return unsettled == "" && s.Master == nil && !s.Leaves }); len(gone) > 0 {
		return c.removeMembers(gone)
	}
	if why := cmp.Or(c.whyUnhealthy(), unsettled); why != "" {
		return c.waitForInstances(why)
	}
	if len(c.r.Cluster.Moves) > 0 || c.leaversOwn() {
		c.r.Cluster.Moves, c.r.Cluster.Progress = Even(c.rec.Cluster, c.owners()), fleet.SlotProgress{}
	}
	if len(c.r.Cluster.Moves) == 0 {
		return c.advance(fleet.OperationRemoving)
	}
	return c.advance(fleet.OperationMoving)
}

// waitForInstances waits, or halts if an instance that stays in the cluster keeps failing to start.
func (c run) waitForInstances(why string) (operation.Step, bool) {
	for _, i := range c.staying() {
		if i.Up || i.Report == nil || !c.isOnline(i.Node) || c.w.Now.Sub(c.r.Since) < startTimeout {
			continue
		}
		if i.Report.Failure.Error != "" || i.Report.ReasonCode() == fleet.CodeCrashLoop {
			return operation.Halt(c.r, fmt.Sprintf("%s fails to start: %s. Fix that, and once it is running: redfleet operations resume %s",
				i.Name(), cmp.Or(i.Report.Failure.Error, i.Report.Reason), c.r.ID))
		}
	}
	return c.wait(why)
}

func (c run) leaversOwn() bool {
	return slices.ContainsFunc(c.now.Shards, func(s health.Shard) bool { return s.Leaves && len(slots(s)) > 0 })
}

// leavers returns the leaving members of the matching shards.
func (c run) leavers(such func(health.Shard) bool) (out []fleet.ShardMember) {
	for _, s := range c.now.Shards {
		for _, seat := range s.Seats {
			if seat.Leaves && such(s) {
				out = append(out, seat)
			}
		}
	}
	return out
}

func (c run) removeLeavers() (operation.Step, bool) {
	if len(c.leavers(func(health.Shard) bool { return true })) == 0 {
		return c.forget()
	}
	if why := cmp.Or(c.whyUnhealthy(), c.whyUnsettled()); why != "" {
		return c.waitForInstances(why)
	}
	if c.leaversOwn() {
		return c.advance(fleet.OperationJoining)
	}
	for _, s := range c.now.Shards {
		if len(slots(s)) > 0 && !slices.Contains(stayingInstances(s), s.Master) {
			heir := c.successor(s)
			if c.w.Drained(heir.Node) {
				return c.awaitUndrain(heir.Node)
			}
			if cluster.ReportOf(heir).Stood || cluster.ReportOf(s.Master).Replaced {
				return c.wait(fmt.Sprintf("shard %d failed over recently, and the engine does not allow another election yet", s.Number))
			}
			return c.startJob(operation.TaskFailover, heir.ID, fmt.Sprintf("%s is taking over from %s as master of shard %d", heir.Name(), s.Master.Name(), s.Number))
		}
	}
	if c.r.Cluster.Failures == 0 && c.since() < cmp.Or(c.o.Gap, linger) {
		return c.wait("departing instances are redirecting their remaining clients")
	}
	if spare := c.leavers(func(s health.Shard) bool { return !s.Leaves || s.Master == nil }); len(spare) > 0 {
		return c.removeMembers(spare)
	}
	return c.startJob(operation.TaskProveEmpty, "", "verifying that the departing shards are empty")
}

// successor returns the replica to promote. It prefers one that can win an election now (hazard R4),
// then the node with the fewest masters.
func (c run) successor(s health.Shard) *health.Instance {
	burden := func(i *health.Instance) (n int) {
		for _, other := range c.now.Shards {
			if len(slots(other)) > 0 && other.Master.Node == i.Node {
				n++
			}
		}
		if cluster.ReportOf(i).Stood {
			n += len(c.now.Shards)
		}
		if c.w.Drained(i.Node) {
			n += 2 * len(c.now.Shards)
		}
		return n
	}
	return slices.MinFunc(stayingInstances(s), func(a, b *health.Instance) int { return burden(a) - burden(b) })
}

// removeMembers removes members from the layout, and any shard left empty.
func (c run) removeMembers(seats []fleet.ShardMember) (operation.Step, bool) {
	l := c.rec.Cluster.Clone()
	l.Change++
	var names []string
	for _, seat := range seats {
		l.Retired, names = append(l.Retired, seat.ID), append(names, seat.Name())
	}
	for i := range l.Shards {
		s := &l.Shards[i]
		if s.Seats = slices.DeleteFunc(s.Seats, func(seat fleet.ShardMember) bool { return slices.Contains(l.Retired, seat.ID) }); len(s.Seats) == 0 {
			l.Numbered = max(l.Numbered, s.Number)
		}
	}
	l.Shards = slices.DeleteFunc(l.Shards, func(s fleet.Shard) bool { return len(s.Seats) == 0 })
	l.Retired = l.Retired[max(0, len(l.Retired)-max(maxRetired, len(seats))):]
	c.rec.Cluster = l
	return operation.Step{Requests: []fleet.Operation{c.r}, Groups: []fleet.Group{c.rec},
		Events: []fleet.Event{operation.Event(c.w, c.rec.Name, c.r, "removed from the cluster: "+health.List(names), "operation "+c.r.ID+"; their directories are set aside")}}, true
}

// forget waits until, on all reporting nodes, the removed instances are stopped and forgotten
// (hazard R5).
func (c run) forget() (operation.Step, bool) {
	for _, node := range slices.Sorted(maps.Keys(c.w.Goals)) {
		for _, i := range c.w.Reports[node].Report.Instances {
			if why := c.remembers(node, i); why != "" && i.GroupID == c.rec.ID && c.isOnline(node) {
				return c.wait(why)
			}
		}
	}
	return c.finish("cluster " + c.rec.Name + " has " + c.size())
}

func (c run) remembers(node string, i fleet.InstanceReport) string {
	if i.Redis == nil || i.Redis.Cluster == nil {
		return ""
	}
	says, seat := i.Redis.Cluster, fleet.ShardMember{Node: node, Port: i.Addr.Port}
	retired := func(id string) bool { return slices.Contains(c.rec.Cluster.Retired, id) }
	switch {
	case retired(says.ID):
		return "waiting for " + seat.Name() + " to stop"
	case c.behind(node) || slices.ContainsFunc(says.Strangers, retired):
		return "waiting for " + seat.Name() + " to forget the removed instances"
	}
	return ""
}

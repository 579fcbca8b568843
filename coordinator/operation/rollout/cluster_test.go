package rollout_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// shards simulates a cluster in which replicas restart immediately and switchovers succeed.
type shards struct {
	t *testing.T
	w fleet.State
	// did logs restarts ("n1:6379") and switchovers ("from n1") in order.
	did  []string
	told []fleet.Event
	// edit modifies each server's report. The server named by deaf is not restarted.
	edit func(at string, r *fleet.InstanceReport)
	deaf string
}

func newShards(t *testing.T, nodes, replicas int, edit func(*fleet.GroupSpec, *fleet.Rollout)) *shards {
	t.Helper()
	c := &shards{t: t, w: assesstest.HealthyCluster(nodes, 3, replicas)}
	for node := range c.w.Reports {
		assesstest.Edit(c.w, node, func(r *fleet.ReportRecord) { r.Report.Beside = []fleet.EngineReport{{Name: "redis", Version: "8.0.2"}} })
	}
	for _, seat := range assesstest.Layout(c.w).Members() {
		assesstest.At(c.w, seat).Redis.Version = "7.0.15"
	}
	c.w.Requests = map[string]fleet.Operation{}
	c.ask("r", edit)
	return c
}

func (c *shards) ask(id string, edit func(*fleet.GroupSpec, *fleet.Rollout)) {
	r := operation.New(id, "test", c.w.Now, fleet.OperationRollout, []string{"main"})
	r.Rollout = fleet.Rollout{Soak: fleet.Duration(soak), Deadline: fleet.Duration(deadline), MaxUnavailable: 1}
	edit(&c.w.Spec.Spec.Groups[0], &r.Rollout)
	c.w.Requests[id] = r
}

func again(_ *fleet.GroupSpec, r *fleet.Rollout) { r.Again = true }

func toRedis8(g *fleet.GroupSpec, _ *fleet.Rollout) { g.EngineVersion = "8.0" }

// pass advances the clock by 5 s and applies one step.
func (c *shards) pass() {
	c.w.Now = c.w.Now.Add(5 * time.Second)
	s, _ := operation.Kinds{rollout.Kind()}.Next(c.w, operation.Options{ID: func() string { return fmt.Sprint("m", len(c.did)) }})
	c.told = append(c.told, s.Events...)
	for _, r := range s.Requests {
		if r.Kind == fleet.OperationShardFailover {
			c.move(r.Node)
			r.Phase, r.Since = fleet.OperationDone, c.w.Now
		}
		c.w.Requests[r.ID] = r
	}
	for _, g := range s.Groups {
		c.w.Groups[g.Name] = g
	}
	p := plan.Next(c.w, func() string { return "new" })
	for _, g := range p.Goals {
		c.w.Goals[g.Node], c.w.Control.Committed = g, p.Epoch
	}
	for i := range len(c.w.Goals) {
		c.agent(fmt.Sprint("n", i+1))
	}
}

func (c *shards) move(from string) {
	c.did = append(c.did, "from "+from)
	for _, s := range assesstest.Layout(c.w).Shards {
		if assesstest.Master(c.w, s.Number).Node == from {
			assesstest.MoveMaster(c.w, s.Seats[slices.IndexFunc(s.Seats, func(seat fleet.ShardMember) bool { return seat.Node != from })])
		}
	}
}

func (c *shards) agent(node string) {
	assesstest.Edit(c.w, node, func(r *fleet.ReportRecord) { r.Report.Epoch = c.w.Goals[node].Epoch })
	report, goals := c.w.Reports[node].Report, slices.Clone(c.w.Goals[node].Instances)
	slices.SortFunc(goals, func(a, b fleet.InstanceGoal) int { return a.Addr.Port - b.Addr.Port })
	for _, g := range goals {
		r, at := report.Instance(g.ID), fmt.Sprint(node, ":", g.Addr.Port)
		if r.Redis == nil {
			continue
		}
		if g.Restart > r.Redis.Settings && r.Redis.Role != fleet.RoleMaster && at != c.deaf {
			c.did, r.Redis.Settings, r.Redis.Link = append(c.did, at), g.Restart, "up"
			r.Redis.Version, _ = report.Engine(g.EngineSpec())
		}
		if g.Restart <= r.Redis.Settings {
			r.Redis.Settings = g.Settings
		}
		r.Redis.Vitals = &fleet.Measurements{}
		if c.edit != nil {
			c.edit(at, r)
		}
	}
}

// says runs until the operation's status contains what, then compares c.did with did.
func (c *shards) says(id, what, did string) {
	c.t.Helper()
	for range 60 {
		c.pass()
		if r := c.w.Requests[id]; strings.Contains(r.Waits+r.Outcome, what) {
			if got := strings.Join(c.did, ", "); got != did {
				c.t.Fatalf("it did %s; want %s", got, did)
			}
			return
		}
	}
	c.t.Fatalf("it does not say %q, but %q, after %q", what, c.w.Requests[id].Waits+c.w.Requests[id].Outcome, c.did)
}

const (
	firstNode = "from n1, n1:6379, n1:6380"
	allNodes  = firstNode + ", from n3, n3:6379, n3:6380, from n2, n2:6379, n2:6380"
)

func TestAClusterGoesNodeByNode(t *testing.T) {
	c := newShards(t, 3, 1, func(g *fleet.GroupSpec, r *fleet.Rollout) {
		g.Cluster.NodeTimeout, r.Again, r.MastersTogether = fleet.Duration(time.Minute), true, fleet.Duration(time.Minute)
	})
	c.says("r", "the server on n1 must stay healthy", firstNode)
	c.says("r", ended, allNodes)
	if got := assesstest.Layout(c.w).Cluster.NodeTimeout.Std(); got != time.Minute {
		t.Errorf("the node timeout is %s", got)
	}
	newShards(t, 6, 1, again).says("r", ended, "n4:6379, n5:6379, n6:6379, from n1, n1:6379, from n2, n2:6379, from n3, n3:6379")
}

func TestEachServerOfANodeCounts(t *testing.T) {
	const halted = "halted: main: "
	for name, tc := range map[string]struct {
		at string
		// after is the number of actions before the fault begins.
		after     int
		edit      func(*fleet.InstanceReport)
		says, did string
	}{
		"it saves":             {"n1:6380", 0, func(r *fleet.InstanceReport) { r.Redis.Vitals.Saving = true }, "the server on n1:6380 is saving a snapshot", ""},
		"its master saves":     {"n3:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Vitals.Saving = true }, "the server on n3:6379 is saving a snapshot", ""},
		"another master saves": {"n2:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Vitals.Saving = true }, "the server on n1 must stay healthy", firstNode},
		"it is slow":           {"n1:6380", 3, func(r *fleet.InstanceReport) { r.Redis.Vitals.Fsync = fleet.Duration(time.Second) }, "the fsync gate is closed: the server on n1:6380", firstNode},
		"a master fails":       {"n3:6379", 3, func(r *fleet.InstanceReport) { r.Redis.Vitals.Errors = 50 }, "the errors gate is closed: the server on n3:6379", firstNode},
		"it failed before":     {"n2:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Vitals.Errors = 50 }, "the server on n1 must stay healthy", firstNode},
		"it is not in sync":    {"n1:6379", 2, func(r *fleet.InstanceReport) { r.Redis.ReplicaPriority = 0 }, "the server on n1:6379 is not in sync yet", firstNode},
		"it refuses":           {"n1:6380", 3, func(r *fleet.InstanceReport) { r.Redis.SettingsError = "no" }, halted + "the server on n1:6380 rejected a setting", firstNode},
		"a slot is open":       {"n2:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Cluster.Open = fleet.AllSlots() }, "check slots is failing", ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := newShards(t, 3, 1, again)
			c.edit = func(at string, r *fleet.InstanceReport) {
				if at == tc.at && len(c.did) >= tc.after {
					tc.edit(r)
				}
			}
			c.says("r", tc.says, tc.did)
		})
	}
}

func seatAt(w fleet.State, name string) fleet.ShardMember {
	seats := assesstest.Layout(w).Members()
	return seats[slices.IndexFunc(seats, func(s fleet.ShardMember) bool { return s.Name() == name })]
}

func TestTheCanaryIsANode(t *testing.T) {
	for _, name := range []string{"n1:6379", "n1:6380"} {
		c := newShards(t, 3, 1, again)
		c.says("r", "must stay healthy", firstNode)
		assesstest.At(c.w, seatAt(c.w, name)).Unit.Invocation = "another"
		c.says("r", "the server on n1 restarted unexpectedly", firstNode)
	}
}

// TestAServerIsPromotedInItsNodesTurn checks that the node's other server restarts, and the
// promoted one follows after another switchover.
func TestAServerIsPromotedInItsNodesTurn(t *testing.T) {
	c := newShards(t, 3, 1, again)
	c.deaf = "n1:6380"
	c.says("r", "the server on n1:6380 is not running with the new settings yet", "from n1, n1:6379")
	assesstest.MoveMaster(c.w, seatAt(c.w, c.deaf))
	c.deaf = ""
	c.says("r", "must stay healthy", "from n1, n1:6379, from n1, n1:6380")
}

// TestUpgradeOfACluster checks that the point of no return is the second switchover, because the
// first is between old servers.
func TestUpgradeOfACluster(t *testing.T) {
	c := newShards(t, 3, 1, toRedis8)
	c.says("r", "the point of no return is next: the master moves from n3", firstNode)
	if why := c.w.NoReturn("main", "n3"); !strings.Contains(why, "cannot read the data of redis 8.0.2 on n1") {
		t.Errorf("a failover by hand is told %q", why)
	}
	c.says("r", ended, allNodes)
	if n := len(slices.DeleteFunc(c.told, func(e fleet.Event) bool { return !strings.Contains(e.What, "point of no return") })); n != 1 {
		t.Errorf("it was told %d times", n)
	}
}

// TestAShardOvertakesTheUpgrade checks that an old replica that cannot sync after an unplanned
// failover restarts immediately, although its node has a master, and that rollback is refused.
func TestAShardOvertakesTheUpgrade(t *testing.T) {
	overtaken := func() *shards {
		c := newShards(t, 3, 1, toRedis8)
		c.says("r", "must stay healthy", firstNode)
		assesstest.MoveMaster(c.w, seatAt(c.w, "n1:6379"))
		assesstest.At(c.w, seatAt(c.w, "n2:6380")).Redis.Link = "down"
		return c
	}
	c := overtaken()
	c.says("r", ended, firstNode+", n2:6380, from n2, n2:6379, from n3, n3:6379, n3:6380")
	if c.w.Groups["main"].Settings.Upgrade.Told {
		t.Error("the point of no return was announced when it had been passed")
	}

	c = overtaken()
	c.ask("s", func(g *fleet.GroupSpec, _ *fleet.Rollout) { g.EngineVersion = "7.0" })
	c.says("s", "the master on n1 now runs redis 8.0.2", firstNode)
}

// TestANodeWithTwoEnginesTakesItsTurn checks that a server that joined with the new engine does not
// exempt the others on its node.
func TestANodeWithTwoEnginesTakesItsTurn(t *testing.T) {
	c := newShards(t, 3, 1, toRedis8)
	for node := range c.w.Goals {
		c.w.Goals[node].Instances[0].EngineVersion = "8.0"
	}
	c.pass()
	c.pass()
	if given := c.w.Groups["main"].Settings.Rolling.Given; len(given) > 0 {
		t.Errorf("%v restart at once", given)
	}
}

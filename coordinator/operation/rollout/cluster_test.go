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
	t     *testing.T
	state fleet.State
	// did logs restarts ("n1:6379") and switchovers ("from n1") in order.
	did    []string
	events []fleet.Event
	// edit modifies each server's report. The server named by deaf is not restarted.
	edit         func(at string, r *fleet.InstanceReport)
	unresponsive string
}

func newShards(t *testing.T, nodes, replicas int, edit func(*fleet.GroupSpec, *fleet.Rollout)) *shards {
	t.Helper()
	sh := &shards{t: t, state: assesstest.HealthyCluster(nodes, 3, replicas)}
	for node := range sh.state.Reports {
		assesstest.Edit(sh.state, node, func(r *fleet.ReportRecord) {
			r.Report.OtherEngines = []fleet.EngineReport{{Name: "redis", Version: "8.0.2"}}
		})
	}
	for _, member := range assesstest.Layout(sh.state).Members() {
		assesstest.At(sh.state, member).Redis.Version = "7.0.15"
	}
	sh.state.Operations = map[string]fleet.Operation{}
	sh.ask("r", edit)
	return sh
}

func (sh *shards) ask(id string, edit func(*fleet.GroupSpec, *fleet.Rollout)) {
	op := operation.New(id, "test", sh.state.Now, fleet.OperationRollout, []string{"main"})
	op.Rollout = fleet.Rollout{Soak: fleet.Duration(soak), Deadline: fleet.Duration(deadline), MaxUnavailable: 1}
	edit(&sh.state.Spec.Spec.Groups[0], &op.Rollout)
	sh.state.Operations[id] = op
}

func again(_ *fleet.GroupSpec, r *fleet.Rollout) { r.Again = true }

func toRedis8(g *fleet.GroupSpec, _ *fleet.Rollout) { g.EngineVersion = "8.0" }

// pass advances the clock by 5 s and applies one step.
func (sh *shards) pass() {
	sh.state.Now = sh.state.Now.Add(5 * time.Second)
	s, _ := operation.Kinds{rollout.Kind()}.Next(sh.state, operation.Options{ID: func() string { return fmt.Sprint("m", len(sh.did)) }})
	sh.events = append(sh.events, s.Events...)
	for _, op := range s.Operations {
		if op.Kind == fleet.OperationShardFailover {
			sh.move(op.Node)
			op.Phase, op.Since = fleet.OperationDone, sh.state.Now
		}
		sh.state.Operations[op.ID] = op
	}
	for _, g := range s.Groups {
		sh.state.Groups[g.Name] = g
	}
	p := plan.Next(sh.state, func() string { return "new" })
	for _, g := range p.Goals {
		sh.state.Goals[g.Node], sh.state.Control.Committed = g, p.Epoch
	}
	for i := range len(sh.state.Goals) {
		sh.agent(fmt.Sprint("n", i+1))
	}
}

func (sh *shards) move(from string) {
	sh.did = append(sh.did, "from "+from)
	for _, s := range assesstest.Layout(sh.state).Shards {
		if assesstest.Master(sh.state, s.Number).Node == from {
			assesstest.MoveMaster(sh.state, s.Members[slices.IndexFunc(s.Members, func(member fleet.ShardMember) bool { return member.Node != from })])
		}
	}
}

func (sh *shards) agent(node string) {
	assesstest.Edit(sh.state, node, func(r *fleet.ReportRecord) { r.Report.Epoch = sh.state.Goals[node].Epoch })
	report, goals := sh.state.Reports[node].Report, slices.Clone(sh.state.Goals[node].Instances)
	slices.SortFunc(goals, func(a, b fleet.InstanceGoal) int { return a.Addr.Port - b.Addr.Port })
	for _, g := range goals {
		r, at := report.Instance(g.ID), fmt.Sprint(node, ":", g.Addr.Port)
		if r.Redis == nil {
			continue
		}
		if g.Restart > r.Redis.Settings && r.Redis.Role != fleet.RoleMaster && at != sh.unresponsive {
			sh.did, r.Redis.Settings, r.Redis.Link = append(sh.did, at), g.Restart, "up"
			r.Redis.Version, _ = report.Engine(g.EngineSpec())
		}
		if g.Restart <= r.Redis.Settings {
			r.Redis.Settings = g.Settings
		}
		r.Redis.Measurements = &fleet.Measurements{}
		if sh.edit != nil {
			sh.edit(at, r)
		}
	}
}

// reports runs until the operation's status contains what, then compares sh.did with did.
func (sh *shards) reports(id, what, did string) {
	sh.t.Helper()
	for range 60 {
		sh.pass()
		if op := sh.state.Operations[id]; strings.Contains(op.Waits+op.Outcome, what) {
			if got := strings.Join(sh.did, ", "); got != did {
				sh.t.Fatalf("it did %s; want %s", got, did)
			}
			return
		}
	}
	sh.t.Fatalf("it does not say %q, but %q, after %q", what, sh.state.Operations[id].Waits+sh.state.Operations[id].Outcome, sh.did)
}

const (
	firstNode = "from n1, n1:6379, n1:6380"
	allNodes  = firstNode + ", from n3, n3:6379, n3:6380, from n2, n2:6379, n2:6380"
)

func TestAClusterGoesNodeByNode(t *testing.T) {
	sh := newShards(t, 3, 1, func(g *fleet.GroupSpec, r *fleet.Rollout) {
		g.Cluster.NodeTimeout, r.Again, r.MastersTogether = fleet.Duration(time.Minute), true, fleet.Duration(time.Minute)
	})
	sh.reports("r", "the server on n1 must stay healthy", firstNode)
	sh.reports("r", ended, allNodes)
	if got := assesstest.Layout(sh.state).Cluster.NodeTimeout.Std(); got != time.Minute {
		t.Errorf("the node timeout is %s", got)
	}
	newShards(t, 6, 1, again).reports("r", ended, "n4:6379, n5:6379, n6:6379, from n1, n1:6379, from n2, n2:6379, from n3, n3:6379")
}

func TestEachServerOfANodeCounts(t *testing.T) {
	const halted = "halted: main: "
	for name, tc := range map[string]struct {
		at string
		// after is the number of actions before the fault begins.
		after        int
		edit         func(*fleet.InstanceReport)
		message, did string
	}{
		"it saves":             {"n1:6380", 0, func(r *fleet.InstanceReport) { r.Redis.Measurements.Saving = true }, "the server on n1:6380 is saving a snapshot", ""},
		"its master saves":     {"n3:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Measurements.Saving = true }, "the server on n3:6379 is saving a snapshot", ""},
		"another master saves": {"n2:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Measurements.Saving = true }, "the server on n1 must stay healthy", firstNode},
		"it is slow":           {"n1:6380", 3, func(r *fleet.InstanceReport) { r.Redis.Measurements.Fsync = fleet.Duration(time.Second) }, "the fsync gate is closed: the server on n1:6380", firstNode},
		"a master fails":       {"n3:6379", 3, func(r *fleet.InstanceReport) { r.Redis.Measurements.Errors = 50 }, "the errors gate is closed: the server on n3:6379", firstNode},
		"it failed before":     {"n2:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Measurements.Errors = 50 }, "the server on n1 must stay healthy", firstNode},
		"it is not in sync":    {"n1:6379", 2, func(r *fleet.InstanceReport) { r.Redis.ReplicaPriority = 0 }, "the server on n1:6379 is not in sync yet", firstNode},
		"it refuses":           {"n1:6380", 3, func(r *fleet.InstanceReport) { r.Redis.SettingsError = "no" }, halted + "the server on n1:6380 rejected a setting", firstNode},
		"a slot is open":       {"n2:6379", 0, func(r *fleet.InstanceReport) { r.Redis.Cluster.Open = fleet.AllSlots() }, "check slots is failing", ""},
	} {
		t.Run(name, func(t *testing.T) {
			sh := newShards(t, 3, 1, again)
			sh.edit = func(at string, r *fleet.InstanceReport) {
				if at == tc.at && len(sh.did) >= tc.after {
					tc.edit(r)
				}
			}
			sh.reports("r", tc.message, tc.did)
		})
	}
}

func memberAt(state fleet.State, name string) fleet.ShardMember {
	members := assesstest.Layout(state).Members()
	return members[slices.IndexFunc(members, func(s fleet.ShardMember) bool { return s.Name() == name })]
}

func TestTheCanaryIsANode(t *testing.T) {
	for _, name := range []string{"n1:6379", "n1:6380"} {
		sh := newShards(t, 3, 1, again)
		sh.reports("r", "must stay healthy", firstNode)
		assesstest.At(sh.state, memberAt(sh.state, name)).Unit.Invocation = "another"
		sh.reports("r", "the server on n1 restarted unexpectedly", firstNode)
	}
}

// TestAServerIsPromotedInItsNodesTurn checks that the node's other server restarts, and the
// promoted one follows after another switchover.
func TestAServerIsPromotedInItsNodesTurn(t *testing.T) {
	sh := newShards(t, 3, 1, again)
	sh.unresponsive = "n1:6380"
	sh.reports("r", "the server on n1:6380 is not running with the new settings yet", "from n1, n1:6379")
	assesstest.MoveMaster(sh.state, memberAt(sh.state, sh.unresponsive))
	sh.unresponsive = ""
	sh.reports("r", "must stay healthy", "from n1, n1:6379, from n1, n1:6380")
}

// TestUpgradeOfACluster checks that the point of no return is the second switchover, because the
// first is between old servers.
func TestUpgradeOfACluster(t *testing.T) {
	sh := newShards(t, 3, 1, toRedis8)
	sh.reports("r", "the point of no return is next: the master moves from n3", firstNode)
	if why := sh.state.NoReturn("main", "n3"); !strings.Contains(why, "cannot read the data of redis 8.0.2 on n1") {
		t.Errorf("a manual failover gets the reason %q", why)
	}
	sh.reports("r", ended, allNodes)
	if n := len(slices.DeleteFunc(sh.events, func(e fleet.Event) bool { return !strings.Contains(e.What, "point of no return") })); n != 1 {
		t.Errorf("it was reported %d times", n)
	}
}

// TestAShardOvertakesTheUpgrade checks that an old replica that cannot sync after an unplanned
// failover restarts immediately, although its node has a master, and that rollback is refused.
func TestAShardOvertakesTheUpgrade(t *testing.T) {
	overtaken := func() *shards {
		sh := newShards(t, 3, 1, toRedis8)
		sh.reports("r", "must stay healthy", firstNode)
		assesstest.MoveMaster(sh.state, memberAt(sh.state, "n1:6379"))
		assesstest.At(sh.state, memberAt(sh.state, "n2:6380")).Redis.Link = "down"
		return sh
	}
	sh := overtaken()
	sh.reports("r", ended, firstNode+", n2:6380, from n2, n2:6379, from n3, n3:6379, n3:6380")
	if sh.state.Groups["main"].Settings.Upgrade.Announced {
		t.Error("the point of no return was announced when it had been passed")
	}

	sh = overtaken()
	sh.ask("s", func(g *fleet.GroupSpec, _ *fleet.Rollout) { g.EngineVersion = "7.0" })
	sh.reports("s", "the master on n1 now runs redis 8.0.2", firstNode)
}

// TestANodeWithTwoEnginesTakesItsTurn checks that a server that joined with the new engine does not
// exempt the others on its node.
func TestANodeWithTwoEnginesTakesItsTurn(t *testing.T) {
	sh := newShards(t, 3, 1, toRedis8)
	for node := range sh.state.Goals {
		sh.state.Goals[node].Instances[0].EngineVersion = "8.0"
	}
	sh.pass()
	sh.pass()
	if given := sh.state.Groups["main"].Settings.Rolling.Given; len(given) > 0 {
		t.Errorf("%v restart at once", given)
	}
}

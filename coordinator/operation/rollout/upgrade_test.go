package rollout_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// engineTown extends town with engines alongside Redis 7.0, and with sentinel restarts.
type engineTown struct {
	*town
	// runs maps "kind node" to the running version. after modifies each report.
	runs  map[string]string
	after func(node string, r *fleet.InstanceReport)
	// sentinels logs sentinel restarts by node. The sentinel on stuck is not restarted.
	sentinels []string
	restarted map[string]int
	stuck     string
}

func redis(version string) fleet.EngineSpec { return fleet.EngineSpec{Name: "redis", Version: version} }

func newEngineTown(t *testing.T) *engineTown {
	t.Helper()
	to := &engineTown{town: newTown(t), runs: map[string]string{}, restarted: map[string]int{}}
	for _, node := range []string{"n1", "n2", "n3"} {
		to.has(node, "8.0.2", "7.0.16")
	}
	to.pass()
	return to
}

func (to *engineTown) has(node string, versions ...string) {
	assesstest.Edit(to.W, node, func(r *fleet.ReportRecord) {
		r.Report.Beside = nil
		for _, v := range versions {
			r.Report.Beside = append(r.Report.Beside, fleet.EngineReport{Name: "redis", Version: v})
		}
	})
}

func (to *engineTown) upgrade(e fleet.EngineSpec) string {
	to.W.Spec.Spec.Groups[0] = to.W.Spec.Spec.Groups[0].WithEngine(e)
	return to.ask(nil, nil)
}

func (to *engineTown) pass() {
	to.town.pass()
	for _, node := range []string{"n1", "n2", "n3"} {
		for _, g := range to.W.Goals[node].Instances {
			report := to.W.Reports[node].Report
			r, at := report.Instance(g.ID), string(g.Kind)+" "+node
			if r.Sentinel != nil && g.Restart > to.restarted[node] && to.stuck != node {
				to.restarted[node], to.sentinels = g.Restart, append(to.sentinels, node)
			}
			if r.Sentinel != nil && to.restarted[node] == g.Restart || r.Redis != nil && r.Redis.Settings == g.Settings {
				to.runs[at], _ = report.Engine(g.EngineSpec())
			}
			if r.Sentinel != nil {
				r.Sentinel.Version, r.Sentinel.Restarted = to.runs[at], to.restarted[node]
			} else if r.Redis != nil {
				r.Redis.Version = to.runs[at]
			}
			if to.after != nil {
				to.after(node, r)
			}
		}
	}
}

// says runs until the operation's status contains what, and returns the elapsed time.
func (to *engineTown) says(id, what string) time.Duration {
	to.t.Helper()
	for began := to.Now; to.Now.Sub(began) < 5*deadline; to.pass() {
		if r := to.W.Requests[id]; strings.Contains(r.Waits+r.Outcome, what) {
			return to.Now.Sub(began)
		}
	}
	to.t.Fatalf("it does not say %q: %+v; started %q and the sentinels %q", what, to.W.Requests[id], to.starts, to.sentinels)
	return 0
}

func (to *engineTown) wait(d time.Duration) {
	for range d / time.Second {
		to.pass()
	}
}

func (to *engineTown) told() (n int) {
	for _, e := range to.Told {
		n += strings.Count(e.What, "will pass its point of no return in 20s")
	}
	return n
}

func (to *engineTown) sentinelsStarted(want ...string) {
	to.t.Helper()
	if !slices.Equal(to.sentinels, want) {
		to.t.Fatalf("started the sentinels %q, want %q", to.sentinels, want)
	}
}

const (
	noReturn = "the point of no return is next: the master moves from n1 to a server with redis 8.0, whose data redis 7.0.15 cannot read"
	ended    = "the servers of main"
)

// TestUpgrade checks the order: replicas, a warning for one soak period, the master, then one
// sentinel at a time.
func TestUpgrade(t *testing.T) {
	to := newEngineTown(t)
	to.stuck = "n2"
	id := to.upgrade(redis("8.0"))
	to.says(id, noReturn)
	to.started("main n2", "main n3")
	if to.wait(soak - time.Second); len(to.moves) > 0 || to.told() != 1 {
		t.Errorf("moved from %q after %d warnings", to.moves, to.told())
	}
	if to.pass(); len(to.moves) != 1 {
		t.Errorf("moved from %q", to.moves)
	}
	to.sentinelsStarted()
	to.says(id, "the sentinel on n1 is not running redis 8.0 yet")
	to.started("main n2", "main n3", "main n1")
	if took := to.says(id, "the sentinel on n2 is not running redis 8.0 yet"); took < 3*time.Second {
		t.Errorf("the next sentinel came after %s", took)
	}
	if took := to.says(id, "timed out after 1m: the sentinel on n2 is not running redis 8.0 yet;"); took != deadline {
		t.Errorf("it halted after %s", took)
	}
	to.sentinelsStarted("n1")
	to.stuck = ""
	to.resume(id)
	to.says(id, ended)
	to.sentinelsStarted("n1", "n2", "n3")
	for at, version := range to.runs {
		if version != "8.0.2" {
			t.Errorf("%s runs %s", at, version)
		}
	}
	if to.says(to.upgrade(redis("8.0")), ended); len(to.starts) != 3 || to.told() != 1 || to.W.Groups["main"].Settings.Upgrade != nil {
		t.Errorf("once more: started %q, %d warnings, %+v", to.starts, to.told(), to.W.Groups["main"].Settings.Upgrade)
	}
}

// TestUpgradeWithinAFormat checks that an upgrade with the same data format has no point of no
// return and can be reverted afterwards.
func TestUpgradeWithinAFormat(t *testing.T) {
	to := newEngineTown(t)
	to.says(to.upgrade(redis("7.0.16")), ended)
	to.says(to.upgrade(redis("")), ended)
	if len(to.starts) != 6 || len(to.sentinels) != 6 || to.told() > 0 {
		t.Errorf("started %q and the sentinels %q, with %d warnings", to.starts, to.sentinels, to.told())
	}
}

func TestUpgradeWaitsForTheEngine(t *testing.T) {
	to := newEngineTown(t)
	to.has("n1")
	id := to.upgrade(fleet.EngineSpec{Name: "redis", Version: "8.0", Install: fleet.InstallApt})
	to.says(id, "timed out after 1m: n1 does not have redis 8.0 yet: redis 8.0 is not installed")
	to.started()
	to.has("n1", "8.0.2")
	to.resume(id)
	to.says(id, ended)
}

// TestUpgradeIsTakenBack checks that rollback works only before the point of no return.
func TestUpgradeIsTakenBack(t *testing.T) {
	to := newEngineTown(t)
	to.says(to.upgrade(redis("8.0")), noReturn)
	to.says(to.upgrade(redis("")), ended)
	to.started("main n2", "main n3", "main n2", "main n3")
	to.sentinelsStarted()
	to.says(to.upgrade(redis("8.0")), ended)
	to.starts = nil
	to.says(to.upgrade(redis("")), "the master on n2 now runs redis 8.0.2, whose data redis 7.0.15 cannot read")
	to.started()
}

// TestUpgradeOvertaken checks that an old replica bypasses the gates if it cannot sync from a
// promoted canary.
func TestUpgradeOvertaken(t *testing.T) {
	for name, tc := range map[string]struct {
		version, master, cut string
		starts               int
	}{
		"it cannot read":         {"8.0", "n2", "n3", 2},
		"it could read":          {"7.0.16", "n2", "n3", 1},
		"the master is the same": {"8.0", "n1", "n3", 1},
	} {
		to := newEngineTown(t)
		to.says(to.upgrade(redis(tc.version)), "must stay healthy")
		to.Master = tc.master
		to.after = func(node string, r *fleet.InstanceReport) {
			if node == tc.cut && r.Redis != nil {
				r.Redis.Link = "down"
			}
		}
		if to.wait(2 * soak); len(to.starts) != tc.starts || tc.starts == 2 && to.starts[1] != "main n3" {
			t.Errorf("%s: started %q", name, to.starts)
		}
	}
}

// TestEngineAheadOfItsTurn covers a crashed server that gets the new engine early, but has already
// started again with the old one.
func TestEngineAheadOfItsTurn(t *testing.T) {
	to := newEngineTown(t)
	to.after = func(node string, r *fleet.InstanceReport) {
		if s := to.W.Groups["main"].Settings; node == "n1" && r.Redis != nil && s != nil && r.Redis.Settings < s.Change {
			goals := to.W.Goals[node].Instances
			g := &goals[slices.IndexFunc(goals, func(g fleet.InstanceGoal) bool { return g.ID == r.ID })]
			g.EngineVersion, g.Upgrade, g.Restart, r.Redis.Version = "8.0", s.Change, s.Change, "7.0.15"
		}
	}
	to.says(to.upgrade(redis("8.0")), "the point of no return is next")
}

// TestUpgradeThatDoesNotTake checks that an upgrade halts if an instance restarts with the old
// engine.
func TestUpgradeThatDoesNotTake(t *testing.T) {
	for _, instance := range []string{"redis-main-6379", "sentinel-main-26379"} {
		to := newEngineTown(t)
		to.after = func(node string, r *fleet.InstanceReport) {
			switch {
			case node != "n2" || string(r.ID) != instance:
			case r.Redis != nil:
				r.Redis.Version = "7.0.15"
			case r.Sentinel != nil:
				r.Sentinel.Version = "7.0.15"
			}
		}
		to.says(to.upgrade(redis("8.0")), instance+" on n2 was restarted but runs 7.0.15, not redis 8.0")
	}
}

// TestASentinelThatIsLeftDown checks that a sentinel left down by an upgrade gets the next engine
// immediately, unlike healthy, offline or untouched ones.
func TestASentinelThatIsLeftDown(t *testing.T) {
	for name, tc := range map[string]struct {
		down, dead, why string
		want            []string
	}{
		"it is down":      {down: "n1", why: "timed out after 1m: the sentinel on n1 is not running redis 7.0.16 yet (it ends)", want: []string{"n1"}},
		"it is cut off":   {dead: "n1", why: "yet (no report received)"},
		"another is down": {down: "n3", why: "check instances is failing"},
	} {
		to := newEngineTown(t)
		id := to.upgrade(redis("7.0.16"))
		to.says(id, "the sentinel on n1")
		to.Dead[tc.dead] = true
		to.after = func(node string, r *fleet.InstanceReport) {
			if node == tc.down && r.Kind == fleet.KindSentinel {
				r.State, r.Sentinel, r.Reason = fleet.Held, nil, "it ends"
			}
		}
		if r := to.W.Reports["n1"].Report; tc.down != "n3" {
			r.Instance("sentinel-main-26379").Sentinel = nil
		}
		to.says(id, tc.why)
		to.upgrade(redis(""))
		to.pass()
		if got := to.W.Groups["main"].Settings.Upgrade.Sentinels; !slices.Equal(got, tc.want) {
			t.Errorf("%s: the sentinels %q have their turn", name, got)
		}
	}
}

// TestUpgradeWithoutAMaster checks that losing the master halts the sentinel restarts.
func TestUpgradeWithoutAMaster(t *testing.T) {
	to := newEngineTown(t)
	id := to.upgrade(redis("7.0.16"))
	to.says(id, "the sentinel on n1")
	to.Dead[to.Master] = true
	to.says(id, "timed out after 1m: check")
	to.sentinelsStarted("n1")
}

// TestUpgradeInAWindow checks that the window is the point of no return, with no extra warning
// period.
func TestUpgradeInAWindow(t *testing.T) {
	to := newEngineTown(t)
	to.W.Spec.Spec.Groups[0].EngineVersion = "8.0"
	id := to.ask(nil, inAWindow)
	to.says(id, "the masters of main will switch")
	i := slices.IndexFunc(to.Told, func(e fleet.Event) bool {
		return strings.Contains(e.What, "point of no return in the switchover window")
	})
	if i < 0 || to.told() > 0 || len(to.moves) > 0 || to.Now.Sub(to.Told[i].At) >= soak {
		t.Fatalf("at %s it has moved from %q, and told %+v", to.Now, to.moves, to.Told)
	}
	to.says(id, ended)
	to.started("main n2", "main n3", "main n1")
	to.sentinelsStarted("n1", "n2", "n3")
}

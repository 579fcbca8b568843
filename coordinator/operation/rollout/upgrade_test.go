package rollout_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// engineFixture extends fixture with engines alongside Redis 7.0, and with sentinel restarts.
type engineFixture struct {
	*fixture
	// runs maps "kind node" to the running version. after modifies each report.
	runs  map[string]string
	after func(node string, r *fleet.InstanceReport)
	// sentinels logs sentinel restarts by node. The sentinel on stuck is not restarted.
	sentinels []string
	restarted map[string]int
	stuck     string
}

func redis(version string) fleet.EngineSpec { return fleet.EngineSpec{Name: "redis", Version: version} }

func newEngineFixture(t *testing.T) *engineFixture {
	t.Helper()
	f := &engineFixture{fixture: newFixture(t), runs: map[string]string{}, restarted: map[string]int{}}
	for _, node := range []string{"n1", "n2", "n3"} {
		f.has(node, "8.0.2", "7.0.16")
	}
	f.pass()
	return f
}

func (f *engineFixture) has(node string, versions ...string) {
	assesstest.Edit(f.W, node, func(r *fleet.ReportRecord) {
		r.Report.OtherEngines = nil
		for _, v := range versions {
			r.Report.OtherEngines = append(r.Report.OtherEngines, fleet.EngineReport{Name: "redis", Version: v})
		}
	})
}

func (f *engineFixture) upgrade(e fleet.EngineSpec) string {
	f.W.Spec.Spec.Groups[0] = f.W.Spec.Spec.Groups[0].WithEngine(e)
	return f.ask(nil, nil)
}

func (f *engineFixture) pass() {
	f.fixture.pass()
	for _, node := range []string{"n1", "n2", "n3"} {
		for _, g := range f.W.Goals[node].Instances {
			report := f.W.Reports[node].Report
			r, at := report.Instance(g.ID), string(g.Kind)+" "+node
			if r.Sentinel != nil && g.Restart > f.restarted[node] && f.stuck != node {
				f.restarted[node], f.sentinels = g.Restart, append(f.sentinels, node)
			}
			if r.Sentinel != nil && f.restarted[node] == g.Restart || r.Redis != nil && r.Redis.Settings == g.Settings {
				f.runs[at], _ = report.Engine(g.EngineSpec())
			}
			if r.Sentinel != nil {
				r.Sentinel.Version, r.Sentinel.Restarted = f.runs[at], f.restarted[node]
			} else if r.Redis != nil {
				r.Redis.Version = f.runs[at]
			}
			if f.after != nil {
				f.after(node, r)
			}
		}
	}
}

// mentions runs until the operation's status contains what, and returns the elapsed time.
func (f *engineFixture) mentions(id, what string) time.Duration {
	f.t.Helper()
	for began := f.Now; f.Now.Sub(began) < 5*deadline; f.pass() {
		if op := f.W.Operations[id]; strings.Contains(op.Waits+op.Outcome, what) {
			return f.Now.Sub(began)
		}
	}
	f.t.Fatalf("it does not say %q: %+v; started %q and the sentinels %q", what, f.W.Operations[id], f.starts, f.sentinels)
	return 0
}

func (f *engineFixture) wait(d time.Duration) {
	for range d / time.Second {
		f.pass()
	}
}

func (f *engineFixture) messages() (n int) {
	for _, e := range f.Events {
		n += strings.Count(e.What, "will pass its point of no return in 20s")
	}
	return n
}

func (f *engineFixture) sentinelsStarted(want ...string) {
	f.t.Helper()
	if !slices.Equal(f.sentinels, want) {
		f.t.Fatalf("started the sentinels %q, want %q", f.sentinels, want)
	}
}

const (
	noReturn = "the point of no return is next: the master moves from n1 to a server with redis 8.0, whose data redis 7.0.15 cannot read"
	ended    = "the servers of main"
)

// TestUpgrade checks the order: replicas, a warning for one soak period, the master, then one
// sentinel at a time.
func TestUpgrade(t *testing.T) {
	f := newEngineFixture(t)
	f.stuck = "n2"
	id := f.upgrade(redis("8.0"))
	f.mentions(id, noReturn)
	f.started("main n2", "main n3")
	if f.wait(soak - time.Second); len(f.moves) > 0 || f.messages() != 1 {
		t.Errorf("moved from %q after %d warnings", f.moves, f.messages())
	}
	if f.pass(); len(f.moves) != 1 {
		t.Errorf("moved from %q", f.moves)
	}
	f.sentinelsStarted()
	f.mentions(id, "the sentinel on n1 is not running redis 8.0 yet")
	f.started("main n2", "main n3", "main n1")
	if took := f.mentions(id, "the sentinel on n2 is not running redis 8.0 yet"); took < 3*time.Second {
		t.Errorf("the next sentinel came after %s", took)
	}
	if took := f.mentions(id, "timed out after 1m: the sentinel on n2 is not running redis 8.0 yet;"); took != deadline {
		t.Errorf("it halted after %s", took)
	}
	f.sentinelsStarted("n1")
	f.stuck = ""
	f.resume(id)
	f.mentions(id, ended)
	f.sentinelsStarted("n1", "n2", "n3")
	for at, version := range f.runs {
		if version != "8.0.2" {
			t.Errorf("%s runs %s", at, version)
		}
	}
	if f.mentions(f.upgrade(redis("8.0")), ended); len(f.starts) != 3 || f.messages() != 1 || f.W.Groups["main"].Settings.Upgrade != nil {
		t.Errorf("once more: started %q, %d warnings, %+v", f.starts, f.messages(), f.W.Groups["main"].Settings.Upgrade)
	}
}

// TestUpgradeWithinAFormat checks that an upgrade with the same data format has no point of no
// return and can be reverted afterwards.
func TestUpgradeWithinAFormat(t *testing.T) {
	f := newEngineFixture(t)
	f.mentions(f.upgrade(redis("7.0.16")), ended)
	f.mentions(f.upgrade(redis("")), ended)
	if len(f.starts) != 6 || len(f.sentinels) != 6 || f.messages() > 0 {
		t.Errorf("started %q and the sentinels %q, with %d warnings", f.starts, f.sentinels, f.messages())
	}
}

func TestUpgradeWaitsForTheEngine(t *testing.T) {
	f := newEngineFixture(t)
	f.has("n1")
	id := f.upgrade(fleet.EngineSpec{Name: "redis", Version: "8.0", Install: fleet.InstallApt})
	f.mentions(id, "timed out after 1m: n1 does not have redis 8.0 yet: redis 8.0 is not installed")
	f.started()
	f.has("n1", "8.0.2")
	f.resume(id)
	f.mentions(id, ended)
}

// TestUpgradeIsTakenBack checks that rollback works only before the point of no return.
func TestUpgradeIsTakenBack(t *testing.T) {
	f := newEngineFixture(t)
	f.mentions(f.upgrade(redis("8.0")), noReturn)
	f.mentions(f.upgrade(redis("")), ended)
	f.started("main n2", "main n3", "main n2", "main n3")
	f.sentinelsStarted()
	f.mentions(f.upgrade(redis("8.0")), ended)
	f.starts = nil
	f.mentions(f.upgrade(redis("")), "the master on n2 now runs redis 8.0.2, whose data redis 7.0.15 cannot read")
	f.started()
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
		f := newEngineFixture(t)
		f.mentions(f.upgrade(redis(tc.version)), "must stay healthy")
		f.Master = tc.master
		f.after = func(node string, r *fleet.InstanceReport) {
			if node == tc.cut && r.Redis != nil {
				r.Redis.Link = "down"
			}
		}
		if f.wait(2 * soak); len(f.starts) != tc.starts || tc.starts == 2 && f.starts[1] != "main n3" {
			t.Errorf("%s: started %q", name, f.starts)
		}
	}
}

// TestEngineAheadOfItsTurn covers a crashed server that gets the new engine early, but has already
// started again with the old one.
func TestEngineAheadOfItsTurn(t *testing.T) {
	f := newEngineFixture(t)
	f.after = func(node string, r *fleet.InstanceReport) {
		if s := f.W.Groups["main"].Settings; node == "n1" && r.Redis != nil && s != nil && r.Redis.Settings < s.Change {
			goals := f.W.Goals[node].Instances
			g := &goals[slices.IndexFunc(goals, func(g fleet.InstanceGoal) bool { return g.ID == r.ID })]
			g.EngineVersion, g.Upgrade, g.Restart, r.Redis.Version = "8.0", s.Change, s.Change, "7.0.15"
		}
	}
	f.mentions(f.upgrade(redis("8.0")), "the point of no return is next")
}

// TestUpgradeThatDoesNotTake checks that an upgrade halts if an instance restarts with the old
// engine.
func TestUpgradeThatDoesNotTake(t *testing.T) {
	for _, instance := range []string{"redis-main-6379", "sentinel-main-26379"} {
		f := newEngineFixture(t)
		f.after = func(node string, r *fleet.InstanceReport) {
			switch {
			case node != "n2" || string(r.ID) != instance:
			case r.Redis != nil:
				r.Redis.Version = "7.0.15"
			case r.Sentinel != nil:
				r.Sentinel.Version = "7.0.15"
			}
		}
		f.mentions(f.upgrade(redis("8.0")), instance+" on n2 was restarted but runs 7.0.15, not redis 8.0")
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
		f := newEngineFixture(t)
		id := f.upgrade(redis("7.0.16"))
		f.mentions(id, "the sentinel on n1")
		f.Dead[tc.dead] = true
		f.after = func(node string, r *fleet.InstanceReport) {
			if node == tc.down && r.Kind == fleet.KindSentinel {
				r.State, r.Sentinel, r.Reason = fleet.Held, nil, "it ends"
			}
		}
		if r := f.W.Reports["n1"].Report; tc.down != "n3" {
			r.Instance("sentinel-main-26379").Sentinel = nil
		}
		f.mentions(id, tc.why)
		f.upgrade(redis(""))
		f.pass()
		if got := f.W.Groups["main"].Settings.Upgrade.Sentinels; !slices.Equal(got, tc.want) {
			t.Errorf("%s: the sentinels %q have their turn", name, got)
		}
	}
}

// TestUpgradeWithoutAMaster checks that losing the master halts the sentinel restarts.
func TestUpgradeWithoutAMaster(t *testing.T) {
	f := newEngineFixture(t)
	id := f.upgrade(redis("7.0.16"))
	f.mentions(id, "the sentinel on n1")
	f.Dead[f.Master] = true
	f.mentions(id, "timed out after 1m: check")
	f.sentinelsStarted("n1")
}

// TestUpgradeInAWindow checks that the window is the point of no return, with no extra warning
// period.
func TestUpgradeInAWindow(t *testing.T) {
	f := newEngineFixture(t)
	f.W.Spec.Spec.Groups[0].EngineVersion = "8.0"
	id := f.ask(nil, inAWindow)
	f.mentions(id, "the masters of main will switch")
	i := slices.IndexFunc(f.Events, func(e fleet.Event) bool {
		return strings.Contains(e.What, "point of no return in the switchover window")
	})
	if i < 0 || f.messages() > 0 || len(f.moves) > 0 || f.Now.Sub(f.Events[i].At) >= soak {
		t.Fatalf("at %s it has moved from %q, and reported %+v", f.Now, f.moves, f.Events)
	}
	f.mentions(id, ended)
	f.started("main n2", "main n3", "main n1")
	f.sentinelsStarted("n1", "n2", "n3")
}

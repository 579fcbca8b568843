package rollout_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

func threads(n string) fleet.Directives { return fleet.Directives{"io-threads": {n}} }

// TestRollout checks that each server restarts once: the canary, the other replica after the soak,
// and the master after a switchover.
func TestRollout(t *testing.T) {
	to := newTown(t)
	id := to.ask(threads("2"), nil)
	if assess.Verified(assess.Group(to.W, "main")) {
		t.Error("it is verified without its settings")
	}
	to.pass()
	to.says(id, "main: waiting before the next server")
	to.phase(id, fleet.OperationSoak)
	to.wait(soak - time.Second)
	to.says(id, "main: the server on n2 must stay healthy for 20s")
	to.started("main n2")
	to.pass()
	to.started("main n2", "main n3")
	to.phase(id, fleet.OperationDone)
	to.started("main n2", "main n3", "main n1")
	to.says(id, "the servers of main are running with the settings in the spec")
	if a := assess.Group(to.W, "main"); !assess.Verified(a) || !slices.Equal(to.moves, []string{"n1"}) || to.W.Requests[id].Refused {
		t.Errorf("moved from %q; the group is %s", to.moves, a.Reason)
	}

	to.starts = nil
	to.phase(to.ask(threads("2"), nil), fleet.OperationDone)
	to.started()
	to.phase(to.ask(threads("2"), func(r *fleet.Rollout) { r.Again = true }), fleet.OperationDone)
	to.started("main n1", "main n3", "main n2")
}

func TestRestBetweenServers(t *testing.T) {
	to := newTown(t)
	id := to.ask(threads("2"), func(r *fleet.Rollout) { r.Soak = 0 })
	to.phase(id, fleet.OperationWaves)
	to.wait(2 * time.Second)
	to.started("main n2")
	to.pass()
	to.started("main n2", "main n3")
}

// TestACanaryThatFails checks that both the rollout and its rollback restart only the canary.
func TestACanaryThatFails(t *testing.T) {
	to := newTown(t, "b")
	id := to.ask(fleet.Directives{fatal: {"main"}}, func(r *fleet.Rollout) { r.MaxFailures = 5 })
	if took := to.halts(id, "main: the server on n2 is not serving (it ends at each start, and so on); roll back with redfleet spec revert"); took >= deadline {
		t.Errorf("it took %s", took)
	}
	to.wait(2 * deadline)
	to.started("main n2")
	if last := to.Told[len(to.Told)-1]; last.Group != "main" || !strings.Contains(last.What, "has halted") {
		t.Errorf("the event is %+v", last)
	}
	back := to.ask(nil, nil)
	to.phase(back, fleet.OperationDone)
	to.started("main n2", "main n2")
	to.says(id, "operation "+back+" took over the remaining work")
	if r := to.W.Requests[id]; r.Halted || !r.Refused || len(to.moves) > 0 || !assess.Verified(assess.Group(to.W, "main")) {
		t.Errorf("%+v, moved from %q", r, to.moves)
	}
}

// TestWhatHalts checks whether each canary fault halts the rollout immediately or at the deadline,
// and that it can resume after a fix.
func TestWhatHalts(t *testing.T) {
	canary := func(edit func(*fleet.RedisReport)) func(*town) {
		return func(to *town) {
			to.edit = func(at string, r *fleet.InstanceReport) {
				if at == "main n2" {
					edit(r.Redis)
				}
			}
		}
	}
	for name, tc := range map[string]struct {
		soaks, waits bool
		trouble      func(*town)
		why          string
	}{
		"it is cut off": {false, true, func(to *town) { to.Dead["n2"] = true }, "timed out after 1m: there is no report for the server on n2;"},
		"Consul misses it": {false, true, func(to *town) {
			to.W.Silent = map[string]fleet.MissedCheck{"n2-redis-main-6379": {Why: "is silent", Index: 1 << 40}}
		}, "there is no report"},
		"its link stays down":   {false, true, canary(func(r *fleet.RedisReport) { r.Link = "down" }), "not in sync"},
		"it does not catch up":  {false, true, canary(func(r *fleet.RedisReport) { r.ReplicaPriority = 0 }), "not in sync"},
		"it has old settings":   {false, true, canary(func(r *fleet.RedisReport) { r.Settings, r.SettingsError = 0, "of before" }), "is not running with the new settings"},
		"it refuses a value":    {false, false, canary(func(r *fleet.RedisReport) { r.SettingsError, r.Link = "ERR no", "down" }), "rejected a setting (ERR no)"},
		"it crashes in soak":    {true, false, func(to *town) { to.servers["main n2"].starts++ }, "restarted unexpectedly"},
		"it is cut off in soak": {true, false, func(to *town) { to.Dead["n2"] = true }, "there is no report"},
	} {
		t.Run(name, func(t *testing.T) {
			to := newTown(t)
			id := to.ask(threads("2"), nil)
			to.until("the first start", func() bool { return len(to.starts) > 0 })
			if tc.soaks {
				to.phase(id, fleet.OperationSoak)
			}
			tc.trouble(to)
			if took := to.halts(id, tc.why); tc.waits && took != deadline || !tc.waits && took > 2*startTakes {
				t.Errorf("it took %s", took)
			}
			to.edit, to.W.Silent, to.Dead["n2"] = nil, nil, false
			to.wait(deadline)
			to.started("main n2")
			to.resume(id)
			to.phase(id, fleet.OperationSoak)
			to.phase(id, fleet.OperationDone)
			to.started("main n2", "main n3", "main n1")
		})
	}
}

// TestTheGate checks that nothing restarts in a group that cannot spare a server, and that resuming
// resets the deadline.
func TestTheGate(t *testing.T) {
	to := newTown(t)
	to.edit = func(at string, r *fleet.InstanceReport) {
		r.Redis.SaveError, r.Redis.AOFError = at == "main n3", at == "main n3"
	}
	id := to.ask(nil, func(r *fleet.Rollout) { r.Again = true })
	to.wait(5 * time.Second)
	to.says(id, "main: check persistence is failing")
	to.halts(id, "timed out after 1m: check persistence is failing (")
	if strings.Contains(to.W.Requests[id].Waits, "revert") {
		t.Error("no spec was changed: " + to.W.Requests[id].Waits)
	}
	to.resume(id)
	if took := to.halts(id, "persistence"); took < deadline {
		t.Errorf("it halted again after %s", took)
	}
	to.started()
}

func TestWaves(t *testing.T) {
	to := newTown(t, "b", "c", "d", "e", "f")
	id := to.ask(threads("2"), nil)
	if words := kinds.All().Words(to.W.Requests[id]); !strings.Contains(words, "new settings to 6 groups") {
		t.Error(words)
	}
	to.pass()
	to.says(id, "0 of 6 groups are done, 0 failed; main: waiting before the next server")
	to.phase(id, fleet.OperationSoak)
	to.wait(soak - time.Second)
	to.started("main n2")
	delete(to.W.Groups, "f")
	to.W.Spec.Spec.Groups = to.W.Spec.Spec.Groups[:5]
	to.phase(id, fleet.OperationDone)
	to.says(id, "the servers of main, b, c, d, e are running with the settings in the spec; skipped, no longer serving: f")
	if once := slices.Compact(slices.Sorted(slices.Values(to.starts))); len(to.starts) != 15 || len(once) != 15 || to.mostDown != 2 || to.mostActive != 2 {
		t.Errorf("started %q, %d at once in %d groups", to.starts, to.mostDown, to.mostActive)
	}
}

// TestFailuresOfLaterGroups checks that up to MaxFailures, the other groups finish before the
// rollout halts.
func TestFailuresOfLaterGroups(t *testing.T) {
	for failures, done := range map[int]bool{0: false, 1: true} {
		t.Run(fmt.Sprint(failures), func(t *testing.T) {
			to := newTown(t, "b", "c", "d")
			id := to.ask(fleet.Directives{fatal: {"b"}}, func(r *fleet.Rollout) { r.MaxFailures = failures })
			to.halts(id, "b: the server on")
			if s := to.W.Groups["d"].Settings; (s != nil && s.Rolling == nil) != done {
				t.Errorf("the last group has %+v", s)
			}
			to.phase(to.ask(nil, nil), fleet.OperationDone)
			for _, a := range assess.Fleet(to.W) {
				if !assess.Verified(a) {
					t.Errorf("%s: %s", a.Name, a.Reason)
				}
			}
		})
	}
}

// TestTakingOver checks that a newer rollout takes over the shared groups and still restarts one
// server at a time.
func TestTakingOver(t *testing.T) {
	to := newTown(t, "b", "c")
	to.W.Requests["a"] = fleet.Operation{ID: "a", Kind: fleet.OperationRollout, Phase: fleet.OperationWaves, Halted: true, Groups: []string{"elsewhere"}}
	first := to.ask(threads("2"), nil)
	to.phase(first, fleet.OperationSoak)
	second := to.ask(threads("3"), nil, "main")
	to.wait(2 * time.Second)
	if r := to.W.Requests[first]; !slices.Equal(r.Groups, []string{"b", "c"}) || r.Phase != fleet.OperationCanary || r.Halted {
		t.Errorf("%+v", r)
	}
	to.phase(second, fleet.OperationDone)
	to.phase(first, fleet.OperationDone)
	if len(to.starts) != 10 || to.W.Requests["a"].Phase != fleet.OperationWaves {
		t.Errorf("started %q; %+v", to.starts, to.W.Requests["a"])
	}
}

// TestWhoIsLeftIll checks that a newer rollout immediately updates servers that the previous one
// left restarting or unhealthy, but not those that are merely offline or untouched.
func TestWhoIsLeftIll(t *testing.T) {
	link := func(node string) func(*town) {
		return func(to *town) {
			to.edit = func(at string, r *fleet.InstanceReport) {
				if at == "main "+node {
					r.Redis.Link = "down"
				}
			}
		}
	}
	for name, tc := range map[string]struct {
		starts  int
		trouble func(*town)
		want    []string
	}{
		"it has its turn, and is not heard of": {1, func(to *town) { to.Dead["n2"] = true }, []string{"n2"}},
		"the one before is not heard of":       {2, func(to *town) { to.Dead["n2"] = true }, []string{"n3"}},
		"the one before has lost its link":     {2, link("n2"), []string{"n2", "n3"}},
		"the next one has lost its link":       {1, link("n3"), []string{"n2"}},
	} {
		t.Run(name, func(t *testing.T) {
			to := newTown(t)
			to.ask(threads("2"), nil)
			to.until("the starts", func() bool { return len(to.starts) == tc.starts })
			tc.trouble(to)
			to.Report()
			to.agents()
			to.ask(threads("3"), nil)
			s, _ := to.Next(operation.Options{})
			if got := s.Groups[0].Settings.Rolling; !slices.Equal(got.Given, tc.want) || !slices.Equal(got.Awaited, tc.want) {
				t.Errorf("%+v, want %q", got, tc.want)
			}
		})
	}
}

// TestAServerThatIsPromotedInItsTurn checks that a switchover follows, because agents never restart
// a master.
func TestAServerThatIsPromotedInItsTurn(t *testing.T) {
	to := newTown(t)
	to.Dead["the ear of main n2"] = true
	id := to.ask(threads("2"), nil)
	to.wait(10 * time.Second)
	to.says(id, "main: the server on n2 is not running with the new settings yet")
	to.Master, to.Dead["the ear of main n2"] = "n2", false
	to.phase(id, fleet.OperationDone)
	to.started("main n2", "main n3", "main n1")
	if !slices.Equal(to.moves, []string{"n2", "n1"}) {
		t.Errorf("moved from %q", to.moves)
	}
}

func TestAMasterThatDoesNotMove(t *testing.T) {
	for name, tc := range map[string]struct {
		result, why string
		tries       int
	}{
		"refused":   {`{}`, "timed out after 1m: the master has not moved away from n1 (no)", 6},
		"with loss": {`{"lossy":true}`, "a switchover may have lost writes (no)", 1},
	} {
		t.Run(name, func(t *testing.T) {
			to := newTown(t)
			to.refuse = operation.Moved{Over: true, Failed: true, Says: "no", Result: json.RawMessage(tc.result)}
			id := to.ask(threads("2"), nil)
			to.halts(id, tc.why)
			to.started("main n2", "main n3")
			if len(to.moves) != tc.tries || to.movedAt[tc.tries-1].Sub(to.movedAt[0]) != time.Duration(tc.tries-1)*10*time.Second {
				t.Errorf("tries at %v", to.movedAt)
			}
			to.refuse = operation.Moved{}
			to.resume(id)
			to.phase(id, fleet.OperationDone)
		})
	}
}

// TestBesideOtherOperations checks that replacing a lost node precedes a rollout, and that a live
// settings change defers to the rollout.
func TestBesideOtherOperations(t *testing.T) {
	to := newTown(t, "b")
	live := operation.New(to.id(), "test", to.Now, fleet.OperationSettings, []string{"main"})
	to.W.Requests[live.ID] = live
	id := to.ask(threads("2"), nil, "main")
	to.until("the first start", func() bool { return len(to.starts) > 0 })
	to.says(live.ID, "the rollout of main will apply these settings")
	to.Dead["n2"] = true
	to.Join("n4")
	to.Ask("n2", "n4")
	to.wait(deadline / 2)
	if r := to.W.Requests[id]; to.W.Groups["main"].Members == nil || r.Halted {
		t.Errorf("the replacement of a lost node has not overtaken the rollout, which says %q", r.Waits)
	}
}

func TestNoGroupIsLeft(t *testing.T) {
	to := newTown(t, "b")
	rec := to.W.Groups["b"]
	rec.Phase = fleet.PhaseStarting
	to.W.Groups["b"] = rec
	id := to.ask(threads("2"), nil, "b")
	for range 2 {
		s, _ := to.Next(operation.Options{})
		to.Take(s)
	}
	if r := to.W.Requests[id]; !r.Refused || !strings.HasSuffix(r.Outcome, "no longer serving: b") {
		t.Errorf("%+v", r)
	}
}

// TestAMasterThatNeedsNoStart checks that no switchover happens, however slow the agent is.
func TestAMasterThatNeedsNoStart(t *testing.T) {
	to := newTown(t)
	to.edit = func(_ string, r *fleet.InstanceReport) { r.Redis.Settings = 0 }
	to.halts(to.ask(nil, nil), "the server on n1 is not running with the new settings")
	if len(to.moves) > 0 {
		t.Errorf("moved from %q", to.moves)
	}
}

func TestWhatComesFirst(t *testing.T) {
	all, long := []string{"n1", "n2", "n3"}, time.Time{}
	for name, tc := range map[string]struct {
		phase   fleet.OperationPhase
		main, b *fleet.Rolling
		want    string
	}{
		"a group ends beside the canary":    {fleet.OperationCanary, &fleet.Rolling{Given: all[1:2], Awaited: all[1:2]}, &fleet.Rolling{Given: all}, "canary [b]"},
		"a halt before a step":              {fleet.OperationWaves, &fleet.Rolling{Given: all[1:2], Awaited: all[1:2], Since: long.Add(1)}, &fleet.Rolling{Given: all}, "halted"},
		"a step before another group":       {fleet.OperationWaves, &fleet.Rolling{Given: all}, nil, "waves [main]"},
		"a canary that has left the group":  {fleet.OperationCanary, &fleet.Rolling{Given: []string{"n9"}, Awaited: []string{"n9"}}, nil, "canary [main]"},
		"the soak of a group that has gone": {fleet.OperationSoak, nil, nil, "canary []"},
	} {
		t.Run(name, func(t *testing.T) {
			to := newTown(t, "b")
			r := to.W.Requests[to.ask(threads("2"), nil)]
			if r.Phase = tc.phase; tc.phase == fleet.OperationSoak {
				r.Groups, r.Canary = []string{"gone"}, fleet.Canary{Group: "gone"}
			}
			to.W.Requests[r.ID] = r
			for name, rolling := range map[string]*fleet.Rolling{"main": tc.main, "b": tc.b} {
				if rec := to.W.Groups[name]; rolling != nil {
					if rolling.Since.IsZero() {
						rolling.Since = to.Now
					}
					rec.Settings = &fleet.Settings{Change: 1, Request: r.ID, Rolling: rolling}
					to.W.Groups[name] = rec
				}
			}
			s, _ := to.Next(operation.Options{})
			var written []string
			for _, g := range s.Groups {
				written = append(written, g.Name)
			}
			if got := fmt.Sprint(s.Requests[0].Phase, " ", written); got != tc.want && (tc.want != "halted" || !s.Requests[0].Halted) {
				t.Errorf("%s, want %s", got, tc.want)
			}
		})
	}
}

// TestTakingOverManyGroups checks that a step fits in one transaction.
func TestTakingOverManyGroups(t *testing.T) {
	to := newTown(t)
	g, rec := to.W.Spec.Spec.Groups[0], to.W.Groups["main"]
	rec.Settings = &fleet.Settings{Change: 1, Rolling: &fleet.Rolling{}}
	for i := range operation.AtOnce + 1 {
		g.Name = fmt.Sprint("g", i)
		rec.Name = g.Name
		to.W.Spec.Spec.Groups, to.W.Groups[g.Name] = append(to.W.Spec.Spec.Groups, g), rec
	}
	to.ask(nil, nil)
	if s, _ := to.Next(operation.Options{}); len(s.Groups) != operation.AtOnce {
		t.Errorf("%d groups", len(s.Groups))
	}
}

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
	f := newFixture(t)
	id := f.ask(threads("2"), nil)
	if assess.Verified(assess.Group(f.W, "main")) {
		t.Error("it is verified without its settings")
	}
	f.pass()
	f.reports(id, "main: waiting before the next server")
	f.phase(id, fleet.OperationSoak)
	f.wait(soak - time.Second)
	f.reports(id, "main: the server on n2 must stay healthy for 20s")
	f.started("main n2")
	f.pass()
	f.started("main n2", "main n3")
	f.phase(id, fleet.OperationDone)
	f.started("main n2", "main n3", "main n1")
	f.reports(id, "the servers of main are running with the settings in the spec")
	if a := assess.Group(f.W, "main"); !assess.Verified(a) || !slices.Equal(f.moves, []string{"n1"}) || f.W.Operations[id].Refused {
		t.Errorf("moved from %q; the group is %s", f.moves, a.Reason)
	}

	f.starts = nil
	f.phase(f.ask(threads("2"), nil), fleet.OperationDone)
	f.started()
	f.phase(f.ask(threads("2"), func(r *fleet.Rollout) { r.Again = true }), fleet.OperationDone)
	f.started("main n1", "main n3", "main n2")
}

func TestRestBetweenServers(t *testing.T) {
	f := newFixture(t)
	id := f.ask(threads("2"), func(r *fleet.Rollout) { r.Soak = 0 })
	f.phase(id, fleet.OperationWaves)
	f.wait(2 * time.Second)
	f.started("main n2")
	f.pass()
	f.started("main n2", "main n3")
}

// TestACanaryThatFails checks that both the rollout and its rollback restart only the canary.
func TestACanaryThatFails(t *testing.T) {
	f := newFixture(t, "b")
	id := f.ask(fleet.Directives{fatal: {"main"}}, func(r *fleet.Rollout) { r.MaxFailures = 5 })
	if took := f.halts(id, "main: the server on n2 is not serving (it ends at each start, and so on); roll back with redfleet spec revert"); took >= deadline {
		t.Errorf("it took %s", took)
	}
	f.wait(2 * deadline)
	f.started("main n2")
	if last := f.Events[len(f.Events)-1]; last.Group != "main" || !strings.Contains(last.What, "has halted") {
		t.Errorf("the event is %+v", last)
	}
	back := f.ask(nil, nil)
	f.phase(back, fleet.OperationDone)
	f.started("main n2", "main n2")
	f.reports(id, "operation "+back+" took over the remaining work")
	if op := f.W.Operations[id]; op.Halted || !op.Refused || len(f.moves) > 0 || !assess.Verified(assess.Group(f.W, "main")) {
		t.Errorf("%+v, moved from %q", op, f.moves)
	}
}

// TestWhatHalts checks whether each canary fault halts the rollout immediately or at the deadline,
// and that it can resume after a fix.
func TestWhatHalts(t *testing.T) {
	canary := func(edit func(*fleet.RedisReport)) func(*fixture) {
		return func(f *fixture) {
			f.edit = func(at string, r *fleet.InstanceReport) {
				if at == "main n2" {
					edit(r.Redis)
				}
			}
		}
	}
	for name, tc := range map[string]struct {
		soaks, waits bool
		fault        func(*fixture)
		why          string
	}{
		"it is cut off": {false, true, func(f *fixture) { f.Dead["n2"] = true }, "timed out after 1m: there is no report for the server on n2;"},
		"Consul misses it": {false, true, func(f *fixture) {
			f.W.Silent = map[string]fleet.MissedCheck{"n2-redis-main-6379": {Why: "is silent", Index: 1 << 40}}
		}, "there is no report"},
		"its link stays down":   {false, true, canary(func(r *fleet.RedisReport) { r.Link = "down" }), "not in sync"},
		"it does not catch up":  {false, true, canary(func(r *fleet.RedisReport) { r.ReplicaPriority = 0 }), "not in sync"},
		"it has old settings":   {false, true, canary(func(r *fleet.RedisReport) { r.Settings, r.SettingsError = 0, "of before" }), "is not running with the new settings"},
		"it refuses a value":    {false, false, canary(func(r *fleet.RedisReport) { r.SettingsError, r.Link = "ERR no", "down" }), "rejected a setting (ERR no)"},
		"it crashes in soak":    {true, false, func(f *fixture) { f.servers["main n2"].starts++ }, "restarted unexpectedly"},
		"it is cut off in soak": {true, false, func(f *fixture) { f.Dead["n2"] = true }, "there is no report"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			id := f.ask(threads("2"), nil)
			f.until("the first start", func() bool { return len(f.starts) > 0 })
			if tc.soaks {
				f.phase(id, fleet.OperationSoak)
			}
			tc.fault(f)
			if took := f.halts(id, tc.why); tc.waits && took != deadline || !tc.waits && took > 2*startTakes {
				t.Errorf("it took %s", took)
			}
			f.edit, f.W.Silent, f.Dead["n2"] = nil, nil, false
			f.wait(deadline)
			f.started("main n2")
			f.resume(id)
			f.phase(id, fleet.OperationSoak)
			f.phase(id, fleet.OperationDone)
			f.started("main n2", "main n3", "main n1")
		})
	}
}

// TestTheGate checks that nothing restarts in a group that cannot spare a server, and that resuming
// resets the deadline.
func TestTheGate(t *testing.T) {
	f := newFixture(t)
	f.edit = func(at string, r *fleet.InstanceReport) {
		r.Redis.SaveError, r.Redis.AOFError = at == "main n3", at == "main n3"
	}
	id := f.ask(nil, func(r *fleet.Rollout) { r.Again = true })
	f.wait(5 * time.Second)
	f.reports(id, "main: check persistence is failing")
	f.halts(id, "timed out after 1m: check persistence is failing (")
	if strings.Contains(f.W.Operations[id].Waits, "revert") {
		t.Error("no spec was changed: " + f.W.Operations[id].Waits)
	}
	f.resume(id)
	if took := f.halts(id, "persistence"); took < deadline {
		t.Errorf("it halted again after %s", took)
	}
	f.started()
}

func TestWaves(t *testing.T) {
	f := newFixture(t, "b", "c", "d", "e", "f")
	id := f.ask(threads("2"), nil)
	if words := kinds.All().Describe(f.W.Operations[id]); !strings.Contains(words, "new settings to 6 groups") {
		t.Error(words)
	}
	f.pass()
	f.reports(id, "0 of 6 groups are done, 0 failed; main: waiting before the next server")
	f.phase(id, fleet.OperationSoak)
	f.wait(soak - time.Second)
	f.started("main n2")
	delete(f.W.Groups, "f")
	f.W.Spec.Spec.Groups = f.W.Spec.Spec.Groups[:5]
	f.phase(id, fleet.OperationDone)
	f.reports(id, "the servers of main, b, c, d, e are running with the settings in the spec; skipped, no longer serving: f")
	if once := slices.Compact(slices.Sorted(slices.Values(f.starts))); len(f.starts) != 15 || len(once) != 15 || f.mostDown != 2 || f.mostActive != 2 {
		t.Errorf("started %q, %d at once in %d groups", f.starts, f.mostDown, f.mostActive)
	}
}

// TestFailuresOfLaterGroups checks that up to MaxFailures, the other groups finish before the
// rollout halts.
func TestFailuresOfLaterGroups(t *testing.T) {
	for failures, done := range map[int]bool{0: false, 1: true} {
		t.Run(fmt.Sprint(failures), func(t *testing.T) {
			f := newFixture(t, "b", "c", "d")
			id := f.ask(fleet.Directives{fatal: {"b"}}, func(r *fleet.Rollout) { r.MaxFailures = failures })
			f.halts(id, "b: the server on")
			if s := f.W.Groups["d"].Settings; (s != nil && s.Rolling == nil) != done {
				t.Errorf("the last group has %+v", s)
			}
			f.phase(f.ask(nil, nil), fleet.OperationDone)
			for _, a := range assess.Fleet(f.W) {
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
	f := newFixture(t, "b", "c")
	f.W.Operations["a"] = fleet.Operation{ID: "a", Kind: fleet.OperationRollout, Phase: fleet.OperationWaves, Halted: true, Groups: []string{"elsewhere"}}
	first := f.ask(threads("2"), nil)
	f.phase(first, fleet.OperationSoak)
	second := f.ask(threads("3"), nil, "main")
	f.wait(2 * time.Second)
	if op := f.W.Operations[first]; !slices.Equal(op.Groups, []string{"b", "c"}) || op.Phase != fleet.OperationCanary || op.Halted {
		t.Errorf("%+v", op)
	}
	f.phase(second, fleet.OperationDone)
	f.phase(first, fleet.OperationDone)
	if len(f.starts) != 10 || f.W.Operations["a"].Phase != fleet.OperationWaves {
		t.Errorf("started %q; %+v", f.starts, f.W.Operations["a"])
	}
}

// TestWhoIsLeftIll checks that a newer rollout immediately updates servers that the previous one
// left restarting or unhealthy, but not those that are merely offline or untouched.
func TestWhoIsLeftIll(t *testing.T) {
	link := func(node string) func(*fixture) {
		return func(f *fixture) {
			f.edit = func(at string, r *fleet.InstanceReport) {
				if at == "main "+node {
					r.Redis.Link = "down"
				}
			}
		}
	}
	for name, tc := range map[string]struct {
		starts int
		fault  func(*fixture)
		want   []string
	}{
		"it has its turn, and is offline":  {1, func(f *fixture) { f.Dead["n2"] = true }, []string{"n2"}},
		"the one before is offline":        {2, func(f *fixture) { f.Dead["n2"] = true }, []string{"n3"}},
		"the one before has lost its link": {2, link("n2"), []string{"n2", "n3"}},
		"the next one has lost its link":   {1, link("n3"), []string{"n2"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.ask(threads("2"), nil)
			f.until("the starts", func() bool { return len(f.starts) == tc.starts })
			tc.fault(f)
			f.Report()
			f.agents()
			f.ask(threads("3"), nil)
			s, _ := f.Next(operation.Options{})
			if got := s.Groups[0].Settings.Rolling; !slices.Equal(got.Given, tc.want) || !slices.Equal(got.Awaited, tc.want) {
				t.Errorf("%+v, want %q", got, tc.want)
			}
		})
	}
}

// TestAServerThatIsPromotedInItsTurn checks that a switchover follows, because agents never restart
// a master.
func TestAServerThatIsPromotedInItsTurn(t *testing.T) {
	f := newFixture(t)
	f.Dead["the ear of main n2"] = true
	id := f.ask(threads("2"), nil)
	f.wait(10 * time.Second)
	f.reports(id, "main: the server on n2 is not running with the new settings yet")
	f.Master, f.Dead["the ear of main n2"] = "n2", false
	f.phase(id, fleet.OperationDone)
	f.started("main n2", "main n3", "main n1")
	if !slices.Equal(f.moves, []string{"n2", "n1"}) {
		t.Errorf("moved from %q", f.moves)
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
			f := newFixture(t)
			f.refuse = operation.Done{Err: "no", Result: json.RawMessage(tc.result)}
			id := f.ask(threads("2"), nil)
			f.halts(id, tc.why)
			f.started("main n2", "main n3")
			if len(f.moves) != tc.tries || f.movedAt[tc.tries-1].Sub(f.movedAt[0]) != time.Duration(tc.tries-1)*10*time.Second {
				t.Errorf("tries at %v", f.movedAt)
			}
			f.refuse = operation.Done{}
			f.resume(id)
			f.phase(id, fleet.OperationDone)
		})
	}
}

// TestAlongsideOtherOperations checks that replacing a lost node precedes a rollout, and that a live
// settings change defers to the rollout.
func TestAlongsideOtherOperations(t *testing.T) {
	f := newFixture(t, "b")
	live := operation.New(f.id(), "test", f.Now, fleet.OperationSettings, []string{"main"})
	f.W.Operations[live.ID] = live
	id := f.ask(threads("2"), nil, "main")
	f.until("the first start", func() bool { return len(f.starts) > 0 })
	f.reports(live.ID, "the rollout of main will apply these settings")
	f.Dead["n2"] = true
	f.Join("n4")
	f.Ask("n2", "n4")
	f.wait(deadline / 2)
	if op := f.W.Operations[id]; f.W.Groups["main"].Members == nil || op.Halted {
		t.Errorf("the replacement of a lost node has not overtaken the rollout, which reports %q", op.Waits)
	}
}

func TestNoGroupIsLeft(t *testing.T) {
	f := newFixture(t, "b")
	rec := f.W.Groups["b"]
	rec.Phase = fleet.PhaseStarting
	f.W.Groups["b"] = rec
	id := f.ask(threads("2"), nil, "b")
	for range 2 {
		s, _ := f.Next(operation.Options{})
		f.Take(s)
	}
	if op := f.W.Operations[id]; !op.Refused || !strings.HasSuffix(op.Outcome, "no longer serving: b") {
		t.Errorf("%+v", op)
	}
}

// TestAMasterThatNeedsNoStart checks that no switchover happens, however slow the agent is.
func TestAMasterThatNeedsNoStart(t *testing.T) {
	f := newFixture(t)
	f.edit = func(_ string, r *fleet.InstanceReport) { r.Redis.Settings = 0 }
	f.halts(f.ask(nil, nil), "the server on n1 is not running with the new settings")
	if len(f.moves) > 0 {
		t.Errorf("moved from %q", f.moves)
	}
}

func TestWhatComesFirst(t *testing.T) {
	all, long := []string{"n1", "n2", "n3"}, time.Time{}
	for name, tc := range map[string]struct {
		phase   fleet.OperationPhase
		main, b *fleet.Rolling
		want    string
	}{
		"a group ends alongside the canary": {fleet.OperationCanary, &fleet.Rolling{Given: all[1:2], Awaited: all[1:2]}, &fleet.Rolling{Given: all}, "canary [b]"},
		"a halt before a step":              {fleet.OperationWaves, &fleet.Rolling{Given: all[1:2], Awaited: all[1:2], Since: long.Add(1)}, &fleet.Rolling{Given: all}, "halted"},
		"a step before another group":       {fleet.OperationWaves, &fleet.Rolling{Given: all}, nil, "waves [main]"},
		"a canary that has left the group":  {fleet.OperationCanary, &fleet.Rolling{Given: []string{"n9"}, Awaited: []string{"n9"}}, nil, "canary [main]"},
		"the soak of a group that has gone": {fleet.OperationSoak, nil, nil, "canary []"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "b")
			op := f.W.Operations[f.ask(threads("2"), nil)]
			if op.Phase = tc.phase; tc.phase == fleet.OperationSoak {
				op.Groups, op.Canary = []string{"gone"}, fleet.Canary{Group: "gone"}
			}
			f.W.Operations[op.ID] = op
			for name, rolling := range map[string]*fleet.Rolling{"main": tc.main, "b": tc.b} {
				if rec := f.W.Groups[name]; rolling != nil {
					if rolling.Since.IsZero() {
						rolling.Since = f.Now
					}
					rec.Settings = &fleet.Settings{Change: 1, Request: op.ID, Rolling: rolling}
					f.W.Groups[name] = rec
				}
			}
			s, _ := f.Next(operation.Options{})
			var written []string
			for _, g := range s.Groups {
				written = append(written, g.Name)
			}
			if got := fmt.Sprint(s.Operations[0].Phase, " ", written); got != tc.want && (tc.want != "halted" || !s.Operations[0].Halted) {
				t.Errorf("%s, want %s", got, tc.want)
			}
		})
	}
}

// TestTakingOverManyGroups checks that a step fits in one transaction.
func TestTakingOverManyGroups(t *testing.T) {
	f := newFixture(t)
	g, rec := f.W.Spec.Spec.Groups[0], f.W.Groups["main"]
	rec.Settings = &fleet.Settings{Change: 1, Rolling: &fleet.Rolling{}}
	for i := range operation.AtOnce + 1 {
		g.Name = fmt.Sprint("g", i)
		rec.Name = g.Name
		f.W.Spec.Spec.Groups, f.W.Groups[g.Name] = append(f.W.Spec.Spec.Groups, g), rec
	}
	f.ask(nil, nil)
	if s, _ := f.Next(operation.Options{}); len(s.Groups) != operation.AtOnce {
		t.Errorf("%d groups", len(s.Groups))
	}
}

// TestDeadlineFollowsProgress restarts a replica whose new AOF takes longer than the deadline.
func TestDeadlineFollowsProgress(t *testing.T) {
	for _, extend := range []bool{true, false} {
		f := newFixture(t)
		stalls, advancedAt := false, time.Time{}
		f.edit = func(at string, r *fleet.InstanceReport) {
			if !stalls {
				advancedAt = f.Now
			}
			if len(f.starts) > 0 && at == f.starts[0] {
				r.Redis.AOFIncomplete, r.AdvancedAt = true, advancedAt
				r.Progress = &fleet.Progress{Stage: fleet.WorkAOF, Percent: new(40), LeftS: 90}
			}
		}
		id := f.ask(threads("2"), func(r *fleet.Rollout) { r.Extend = extend })
		f.wait(2 * deadline)
		op := f.W.Operations[id]
		shown := strings.Contains(op.Waits, "n2 is writing its append-only file: 40%, about 1m30s left")
		if op.Halted == extend || shown != extend || len(f.starts) != 1 {
			t.Fatalf("extend=%t: started %q; %s", extend, f.starts, op.Waits)
		}
		stalls = true
		f.until("it halts", func() bool { return f.W.Operations[id].Halted })
	}
}

// TestStartingAGroupUpdatesProgress covers a coordinator so busy that some step is always due.
func TestStartingAGroupUpdatesProgress(t *testing.T) {
	f := newFixture(t, "b", "c")
	id := f.ask(threads("2"), func(r *fleet.Rollout) { r.MastersTogether = fleet.Duration(time.Minute) })
	f.phase(id, fleet.OperationWaves)
	f.W.Groups["main"].Settings.Rolling.Parked = true
	s, _ := f.Next(operation.Options{ID: f.id})
	if len(s.Groups) != 1 || s.Groups[0].Name != "c" {
		t.Fatalf("the step writes %+v, want group c", s.Groups)
	}
	if got, want := s.Operations[0].Waits, "1 have one server left"; !strings.Contains(got, want) {
		t.Errorf("the operation waits for %q, want %q in it", got, want)
	}
}

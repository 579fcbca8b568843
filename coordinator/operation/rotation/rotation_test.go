package rotation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	clean = "has one password; no failed logins since the change"
	hour  = fleet.Duration(time.Hour)
)

func TestSteps(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.rotate(3 * time.Second)
	var phases []string
	for range 15 {
		f.step()
		phases = append(phases, fmt.Sprint(f.W.Operations[id].Phase, f.secrets["main"].Changed))
	}
	want := "accepting2 switching3 grace3 grace3 grace3 closing4 watching4 watching4 watching4 watching4 watching4 done4 done4 done4 done4"
	if got := strings.ReplaceAll(strings.Join(phases, ","), " ", ""); got != strings.ReplaceAll(want, " ", ",") {
		t.Error(got)
	}
	f.wants(4, "new@k1", "", "")
	if op := f.rest(id, fleet.OperationDone, clean); op.Refused || op.Rotation.Sealed != "" || len(f.Events) != 3 || kinds.All().Describe(op) != "password rotation for group main" {
		t.Errorf("%+v\n%+v", op, f.Events)
	}
}

func TestEachStepWaits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.stuck["n2"] = true
	id := f.rotate(0)
	for _, phase := range []fleet.OperationPhase{fleet.OperationAccepting, fleet.OperationSwitching, fleet.OperationClosing} {
		f.rest(id, phase, "waiting for n2")
		f.has["n2"] = f.secrets["main"]
	}
	f.edit = func(r *fleet.Report) { r.Instances[0].FailedLogins = []string{"10.0.0.9", "10.0.0.8"} }
	f.rest(id, fleet.OperationDone, "logins have since failed from 10.0.0.8, 10.0.0.9")
}

func TestWhomItWaitsFor(t *testing.T) {
	t.Parallel()
	silent := func(f *fixture) {
		f.stuck["n3"] = true
		f.W.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n3", "redis-main-6379"): {Why: "no answer", Index: 1 << 40}}
	}
	failover := func(phase fleet.OperationPhase, kind fleet.OperationKind, group string) func(*fixture) {
		return func(f *fixture) {
			f.W.Operations["f"] = fleet.Operation{ID: "f", Kind: kind, Phase: phase, Groups: []string{group}, Paused: "somebody"}
		}
	}
	const notReporting = "not reporting; to continue without it, which loses no data: redfleet credentials finish main --without n3 --grace 1h"
	for name, c := range map[string]struct {
		then    func(*fixture)
		without []string
		waits   string
	}{
		"a machine that is off":            {func(f *fixture) { f.Dead["n3"] = true }, nil, notReporting},
		"an agent that is silent":          {silent, nil, notReporting},
		"and named":                        {silent, []string{"n3"}, "start the agent or stop the instances"},
		"one that is named and runs":       {func(f *fixture) { f.stuck["n3"] = true }, []string{"n3"}, "waiting for n3"},
		"one that is named and off":        {func(f *fixture) { f.Dead["n3"] = true }, []string{"n3"}, ""},
		"a node without a report":          {func(f *fixture) { f.Dead["n3"] = true; delete(f.W.Reports, "n3") }, nil, notReporting},
		"a failover":                       {failover(fleet.OperationRunning, fleet.OperationFailover, "main"), nil, "waiting for switchover f"},
		"that of a shard":                  {failover(fleet.OperationRunning, fleet.OperationShardFailover, "main"), nil, "waiting for switchover f"},
		"a failover that has not begun":    {failover(fleet.OperationPending, fleet.OperationFailover, "main"), nil, ""},
		"a failover elsewhere":             {failover(fleet.OperationRunning, fleet.OperationFailover, "more"), nil, ""},
		"a rollout":                        {failover(fleet.OperationWaves, fleet.OperationRollout, "main"), nil, ""},
		"a secret that cannot be read":     {func(f *fixture) { clear(f.secrets) }, nil, "no secret"},
		"a node with more than Consul has": {func(f *fixture) { f.stuck["n3"], f.has["n3"] = true, fleet.Secret{Version: 9, Sealed: "old"} }, nil, "from n3 that Consul has lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			id := f.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Grace: hour, Without: c.without})
			f.stuck["n3"] = true
			f.step()
			f.stuck["n3"] = false
			if c.then(f); c.waits == "" {
				f.rest(id, fleet.OperationGrace, "UTC")
			} else {
				f.rest(id, fleet.OperationAccepting, c.waits)
			}
		})
	}
}

// TestWhatRunsIsNotLeftOut checks that a node with a running master, replica or sentinel cannot be
// excluded.
func TestWhatRunsIsNotLeftOut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		node     string
		down     []fleet.Kind
		proceeds bool
	}{
		{"n1", []fleet.Kind{fleet.KindSentinel}, false}, {"n2", []fleet.Kind{fleet.KindSentinel}, false}, {"n2", []fleet.Kind{fleet.KindRedis}, false},
		{"n2", []fleet.Kind{fleet.KindRedis, fleet.KindSentinel}, true},
	} {
		f := newFixture(t)
		f.stuck[c.node] = true
		f.edit = func(r *fleet.Report) {
			for i := range r.Instances {
				if in := &r.Instances[i]; r.Node == c.node && slices.Contains(c.down, in.Kind) {
					in.State, in.Redis, in.Sentinel, in.Unit = fleet.Held, nil, nil, fleet.UnitStatus{State: fleet.UnitInactive}
				}
			}
		}
		f.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Without: []string{c.node}})
		f.step()
		if f.step(); (f.secrets["main"].Version == 3) != c.proceeds {
			t.Errorf("%+v: version %d", c, f.secrets["main"].Version)
		}
	}
}

func TestTakingOver(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.Dead["n3"] = true
	other := fleet.Operation{ID: "more", Kind: fleet.OperationRotate, Phase: fleet.OperationGrace, Groups: []string{"more"}, Paused: "somebody"}
	first := f.rotate(time.Hour)
	f.W.Operations[other.ID] = other
	f.rest(first, fleet.OperationAccepting, "--grace 1h")
	second := f.ask(fleet.OperationRotate, fleet.Rotation{Without: []string{"n3"}, Grace: hour})
	f.step()
	f.rest(first, fleet.OperationDone, "operation "+second+" took over")
	f.wants(3, "new@k1", "", "old@k1")
	if op := f.rest(f.rotate(0), fleet.OperationDone, "finish main; nothing was changed"); !op.Refused || op.Rotation.Sealed != "" {
		t.Errorf("%+v", op)
	}
	f.rest(f.ask(fleet.OperationRotate, fleet.Rotation{}), fleet.OperationDone, clean+"; skipped until their agents reach Consul: n3")
	f.wants(4, "new@k1", "", "")
	f.rest(other.ID, fleet.OperationGrace, "paused by somebody")
}

func TestBack(t *testing.T) {
	t.Parallel()
	for _, early := range []bool{false, true} {
		f := newFixture(t)
		f.stuck["n2"] = early
		f.rotate(time.Hour)
		for range 5 {
			f.step()
		}
		version := f.secrets["main"].Version + 1
		id := f.ask(fleet.OperationRotate, fleet.Rotation{Back: true, Grace: hour})
		f.step()
		f.stuck["n2"] = false
		f.rest(id, fleet.OperationGrace, "UTC")
		f.wants(version, "old@k1", "", "new@k1")
		f.rest(f.ask(fleet.OperationRotate, fleet.Rotation{Back: true}), fleet.OperationDone, "to remove the other one; nothing was changed")
		id = f.ask(fleet.OperationRotate, fleet.Rotation{})
		if f.step(); f.W.Operations[id].Phase != fleet.OperationSwitching {
			t.Error(f.W.Operations[id].Phase)
		}
		if op := f.rest(id, fleet.OperationDone, clean); kinds.All().Describe(op) != "password rollback for group main" || f.secrets["main"].Back {
			t.Errorf("%+v", op)
		}
		f.wants(version+1, "old@k1", "", "")
	}
}

func TestRefused(t *testing.T) {
	t.Parallel()
	next := fleet.Rotation{Sealed: "new@k1"}
	unreported := func(f *fixture) { delete(f.W.Reports, "n2") }
	adopted := func(goal, report bool) func(*fixture) {
		return func(f *fixture) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Adopted = &fleet.Origin{Moved: goal} }, "n2")
			for i := range f.W.Reports["n2"].Report.Instances {
				f.W.Reports["n2"].Report.Instances[i].Moved = report
			}
		}
	}
	open := func(kind fleet.OperationKind, phase fleet.OperationPhase) func(*fixture) {
		return func(f *fixture) {
			unreported(f)
			f.W.Operations["r"] = fleet.Operation{Kind: kind, Phase: phase, Groups: []string{"main"}}
		}
	}
	for name, c := range map[string]struct {
		then    func(*fixture)
		how     fleet.Rotation
		message string
	}{
		"back after the end":      {unreported, fleet.Rotation{Back: true}, "are not stored"},
		"nothing to finish":       {open(fleet.OperationRekey, fleet.OperationRunning), fleet.Rotation{}, "no rotation is in progress"},
		"nothing has begun":       {open(fleet.OperationRotate, fleet.OperationPending), fleet.Rotation{}, "no rotation is in progress"},
		"the last step":           {open(fleet.OperationRotate, fleet.OperationClosing), fleet.Rotation{}, ""},
		"a node without a report": {unreported, next, "has reported from n2;"},
		"which is left out":       {unreported, fleet.Rotation{Sealed: "new@k1", Without: []string{"n2"}}, ""},
		"which has left": {func(f *fixture) {
			unreported(f)
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n2")
		}, next, ""},
		"which has other groups": {func(f *fixture) { unreported(f); f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Group = "more" }, "n2") }, next, ""},
		"Redis 6":                {func(f *fixture) { f.W.Reports["n2"].Report.Instances[1].Sentinel.Version = "6.2.6" }, next, "sentinels on n2 run Redis 6"},
		"shared sentinels":       {func(f *fixture) { f.W.Groups["main"] = fleet.Group{Adopted: &fleet.Adoption{Shared: &fleet.Shared{}}} }, next, "adopt main --leave-shared"},
		"adopted":                {adopted(false, false), next, "runs on n2 from files"},
		"moved":                  {adopted(true, false), next, ""},
		"moved just now":         {adopted(false, true), next, ""},
	} {
		f := newFixture(t)
		c.then(f)
		if got := rotation.Refused(f.W, f.secrets["main"], c.how); !strings.Contains(got, c.message) || (got == "") != (c.message == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestAGroupThatDoesNotServe(t *testing.T) {
	t.Parallel()
	for _, gone := range []func(*fixture){
		func(f *fixture) { f.W.Spec.Spec.Groups = nil },
		func(f *fixture) { f.W.Groups["main"] = fleet.Group{Name: "main", TwoPasswords: true} },
	} {
		f := newFixture(t)
		id := f.rotate(0)
		gone(f)
		s, _ := kinds.All().Next(f.W, operation.Options{Secrets: f})
		if f.Take(s); !f.W.Operations[id].Refused {
			t.Errorf("%+v", s)
		}
		if s, due := kinds.All().Next(f.W, operation.Options{Secrets: f}); due {
			t.Errorf("%+v", s)
		}
	}
}

// TestALostOperation checks that a lost rotation is recreated with its phase and grace period.
func TestALostOperation(t *testing.T) {
	t.Parallel()
	for steps, phase := range []fleet.OperationPhase{fleet.OperationAccepting, fleet.OperationSwitching} {
		f := newFixture(t)
		f.rotate(time.Hour)
		for range steps + 1 {
			f.step()
		}
		clear(f.W.Operations)
		kept := f.secrets["main"]
		delete(f.secrets, "main")
		if s := f.step(); len(s.Operations) > 0 {
			t.Errorf("without a secret: %+v", s)
		}
		f.secrets["main"] = kept
		if s := f.step(); len(s.Operations) != 1 || s.Operations[0].Phase != phase {
			t.Fatalf("%+v", s)
		}
		f.rest("r0", fleet.OperationGrace, "UTC")
		if f.wants(3, "new@k1", "", "old@k1"); len(f.W.Operations) != 1 {
			t.Error(f.W.Operations)
		}
	}
}

func TestALostSecret(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit  func(*fixture, *fleet.Secret)
		taken bool
	}{
		"a newer one":      {func(*fixture, *fleet.Secret) {}, true},
		"the same":         {func(_ *fixture, s *fleet.Secret) { s.Version = 1 }, false},
		"of another group": {func(_ *fixture, s *fleet.Secret) { s.GroupID = "other" }, false},
		"for another key":  {func(_ *fixture, s *fleet.Secret) { s.Sealed = "new@k9" }, false},
		"of who left": {func(f *fixture, _ *fleet.Secret) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n2")
		}, false},
		"of a stranger": {func(f *fixture, _ *fleet.Secret) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.GroupID = "other" }, "n2")
		}, false},
	} {
		f := newFixture(t)
		kept, r := f.secrets["main"], f.W.Reports["n2"]
		kept.Version, kept.Sealed, r.Report.Newer = 4, "new@k1", &kept
		f.W.Reports["n2"] = r
		c.edit(f, &kept)
		if s := f.step(); (len(s.Secrets) == 1) != c.taken || len(s.Events) != len(s.Secrets) {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	needed := func(want string, without ...string) {
		t.Helper()
		if got := rotation.Needed(f.W, []fleet.Secret{f.secrets["main"]}, "k2", without); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("the old key: %q, want %q", got, want)
		}
	}
	f.rest(f.rotate(time.Hour), fleet.OperationGrace, "UTC")
	f.W.Operations["a"] = fleet.Operation{ID: "a", Phase: fleet.OperationDone, Marks: &fleet.SpecEntries{}}
	f.W.Operations["b"] = fleet.Operation{ID: "b", Phase: fleet.OperationDone, Rotation: fleet.Rotation{Sealed: "aborted@k1"}}
	f.W.Operations["c"] = fleet.Operation{ID: "c", Phase: fleet.OperationPending, Marks: &fleet.SpecEntries{}, Halted: true, Kind: fleet.OperationRollout}
	f.W.Operations["d"] = fleet.Operation{ID: "d", Phase: fleet.OperationDone}
	f.keys, f.stuck["n2"] = []string{"k1"}, true
	f.edit = func(r *fleet.Report) { r.Keys = r.Keys[:1] }
	id := f.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"})
	f.rest(id, fleet.OperationPending, "no key k2")
	f.keys = []string{"k2"}
	f.rest(id, fleet.OperationPending, "missing on n1, n2, n3; copy the key file there, and restart the agent")
	f.edit = func(*fleet.Report) {}
	f.rest(id, fleet.OperationRunning, "no key k1")
	needed("first run redfleet key rotate")
	f.keys = []string{"k1", "k2"}
	f.rest(id, fleet.OperationRunning, "waiting for n2")
	f.Dead["n2"] = true
	f.rest(id, fleet.OperationRunning, "redfleet key rotate --without n2")
	needed("the disk of n2 may")
	needed("", "n2")
	if f.wants(4, "new@k2", "", "old@k2"); f.secrets["main"].Changed != 3 {
		t.Error("the instances are notified of a change")
	}
	second := operation.New("s", "test", f.Now, fleet.OperationRekey, []string{"main", "more"})
	second.Rotation = fleet.Rotation{Recipient: "k2", Without: []string{"n2"}}
	f.W.Operations["s"] = second
	f.step()
	if s := f.step(); len(s.Operations) != 3 || len(s.Events) != 1 || !strings.HasSuffix(kinds.All().Describe(second), "k2") {
		t.Errorf("%+v", s)
	}
	f.rest(id, fleet.OperationDone, "took over")
	if r := f.W.Operations; r["s"].Refused || r["a"].Marks != nil || r["b"].Rotation.Sealed != "" || r["c"].Marks == nil {
		t.Errorf("%+v", r)
	}
	f.W.Control.Recipient = "k1"
	needed("first run redfleet key rotate", "n2")
}

// TestAPasswordFromBeforeTheKey checks that a password encrypted for an old key is re-encrypted for
// the secret's key.
func TestAPasswordFromBeforeTheKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.rest(f.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"}), fleet.OperationDone, "from the file")
	f.keys = []string{"k2"}
	id := f.rotate(0)
	f.rest(id, fleet.OperationPending, "no key k1")
	f.keys = []string{"k1", "k2"}
	f.rest(id, fleet.OperationDone, clean)
	f.wants(5, "new@k2", "", "")
}

func TestTheKeyOfALargeFleet(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for i := range operation.AtOnce {
		name := fmt.Sprintf("g%d", i)
		f.W.Groups[name], f.secrets[name] = fleet.Group{Name: name}, fleet.Secret{Group: name, Sealed: "x@k1"}
	}
	id := f.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"})
	f.step()
	if first, second := f.step(), f.step(); len(first.Secrets) != operation.AtOnce || len(second.Secrets) != 1 {
		t.Errorf("%d and %d at once", len(first.Secrets), len(second.Secrets))
	}
	delete(f.secrets, "g7")
	f.rest(id, fleet.OperationRunning, "no secret")
	f.stuck["n3"], f.has["n3"] = true, fleet.Secret{Version: 9, Sealed: "old"}
	f.rest(id, fleet.OperationRunning, "Consul has lost")

	f.W.Reports["gone"] = fleet.ReportRecord{}
	var spare []string
	for i := range 11 {
		spare = append(spare, fmt.Sprintf("s%02d", i))
		f.W.Reports[spare[i]] = fleet.ReportRecord{Alive: true}
	}
	if ten, more := rotation.Lacking(f.W, "k2", spare[:1]), rotation.Lacking(f.W, "k2", nil); !strings.Contains(ten, "s10;") || !strings.Contains(more, "s09 and others;") {
		t.Error(ten, more)
	}
}

// TestANewcomerInTheGrace checks that the old password stays valid until a new member has the
// current secret.
func TestANewcomerInTheGrace(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.rotate(40 * time.Second)
	f.rest(id, fleet.OperationGrace, "UTC")
	f.Join("n4")
	rec, nodes := f.W.Groups["main"], []string{"n1", "n2", "n3", "n4"}
	rec.Members = &fleet.Membership{Change: 1, Servers: nodes, Sentinels: nodes, Quorum: 3}
	f.W.Groups["main"], f.stuck["n4"] = rec, true
	f.rest(id, fleet.OperationGrace, "waiting for n4")
	if got := f.W.Goals["n4"].Instances; len(got) != 2 || got[0].SecretVersion != 3 || got[1].SecretVersion != 3 {
		t.Errorf("%+v", got)
	}
	f.stuck["n4"] = false
	f.rest(id, fleet.OperationDone, clean)
}

// TestANewPasswordIsNoWayBack checks that Back is ignored if a new password is given, as it is
// during validation.
func TestANewPasswordIsNoWayBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Back: true})
	f.step()
	f.wants(2, "old@k1", "new@k1", "")
}

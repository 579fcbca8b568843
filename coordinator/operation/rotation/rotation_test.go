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
	to := newTown(t)
	id := to.rotate(3 * time.Second)
	var phases []string
	for range 15 {
		to.step()
		phases = append(phases, fmt.Sprint(to.W.Requests[id].Phase, to.secrets["main"].Changed))
	}
	want := "accepting2 switching3 grace3 grace3 grace3 closing4 watching4 watching4 watching4 watching4 watching4 done4 done4 done4 done4"
	if got := strings.ReplaceAll(strings.Join(phases, ","), " ", ""); got != strings.ReplaceAll(want, " ", ",") {
		t.Error(got)
	}
	to.wants(4, "new@k1", "", "")
	if r := to.rest(id, fleet.OperationDone, clean); r.Refused || r.Rotation.Sealed != "" || len(to.Told) != 3 || kinds.All().Words(r) != "password rotation for group main" {
		t.Errorf("%+v\n%+v", r, to.Told)
	}
}

func TestEachStepWaits(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	to.stuck["n2"] = true
	id := to.rotate(0)
	for _, phase := range []fleet.OperationPhase{fleet.OperationAccepting, fleet.OperationSwitching, fleet.OperationClosing} {
		to.rest(id, phase, "waiting for n2")
		to.has["n2"] = to.secrets["main"]
	}
	to.edit = func(r *fleet.Report) { r.Instances[0].FailedLogins = []string{"10.0.0.9", "10.0.0.8"} }
	to.rest(id, fleet.OperationDone, "logins have since failed from 10.0.0.8, 10.0.0.9")
}

func TestWhomItWaitsFor(t *testing.T) {
	t.Parallel()
	silent := func(to *town) {
		to.stuck["n3"] = true
		to.W.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n3", "redis-main-6379"): {Why: "no answer", Index: 1 << 40}}
	}
	first := func(to *town) {
		to.edit = func(r *fleet.Report) {
			if r.Node == "n3" {
				r.Keys = nil
			}
		}
	}
	failover := func(phase fleet.OperationPhase, kind fleet.OperationKind, group string) func(*town) {
		return func(to *town) {
			to.W.Requests["f"] = fleet.Operation{ID: "f", Kind: kind, Phase: phase, Groups: []string{group}, Paused: "somebody"}
		}
	}
	const notHeard = "not reporting; to continue without it: redfleet credentials finish main --without n3 --grace 1h"
	for name, c := range map[string]struct {
		then    func(*town)
		without []string
		waits   string
	}{
		"a machine that is off":            {func(to *town) { to.Dead["n3"] = true }, nil, notHeard},
		"an agent that is silent":          {silent, nil, notHeard},
		"and named":                        {silent, []string{"n3"}, "start the agent or stop the instances"},
		"one that is named and runs":       {func(to *town) { to.stuck["n3"] = true }, []string{"n3"}, "waiting for n3"},
		"one that is named and off":        {func(to *town) { to.Dead["n3"] = true }, []string{"n3"}, ""},
		"an agent that was downgraded":     {first, nil, "upgrade redfleet there"},
		"a node without a report":          {func(to *town) { to.Dead["n3"] = true; delete(to.W.Reports, "n3") }, nil, notHeard},
		"a failover":                       {failover(fleet.OperationRunning, fleet.OperationFailover, "main"), nil, "waiting for switchover f"},
		"that of a shard":                  {failover(fleet.OperationRunning, fleet.OperationShardFailover, "main"), nil, "waiting for switchover f"},
		"a failover that has not begun":    {failover(fleet.OperationPending, fleet.OperationFailover, "main"), nil, ""},
		"a failover elsewhere":             {failover(fleet.OperationRunning, fleet.OperationFailover, "more"), nil, ""},
		"a rollout":                        {failover(fleet.OperationWaves, fleet.OperationRollout, "main"), nil, ""},
		"a secret that cannot be read":     {func(to *town) { clear(to.secrets) }, nil, "no secret"},
		"a node with more than Consul has": {func(to *town) { to.stuck["n3"], to.has["n3"] = true, fleet.Secret{Version: 9, Sealed: "old"} }, nil, "from n3 that Consul has lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			to := newTown(t)
			id := to.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Grace: hour, Without: c.without})
			to.stuck["n3"] = true
			to.step()
			to.stuck["n3"] = false
			if c.then(to); c.waits == "" {
				to.rest(id, fleet.OperationGrace, "UTC")
			} else {
				to.rest(id, fleet.OperationAccepting, c.waits)
			}
		})
	}
}

// TestWhatRunsIsNotLeftOut checks that a node with a running master, replica or sentinel cannot be
// excluded.
func TestWhatRunsIsNotLeftOut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		node string
		down []fleet.Kind
		goes bool
	}{
		{"n1", []fleet.Kind{fleet.KindSentinel}, false}, {"n2", []fleet.Kind{fleet.KindSentinel}, false}, {"n2", []fleet.Kind{fleet.KindRedis}, false},
		{"n2", []fleet.Kind{fleet.KindRedis, fleet.KindSentinel}, true},
	} {
		to := newTown(t)
		to.stuck[c.node] = true
		to.edit = func(r *fleet.Report) {
			for i := range r.Instances {
				if in := &r.Instances[i]; r.Node == c.node && slices.Contains(c.down, in.Kind) {
					r.Keys = nil // the agent's support for rotation is irrelevant
					in.State, in.Redis, in.Sentinel, in.Unit = fleet.Held, nil, nil, fleet.UnitStatus{State: fleet.UnitInactive}
				}
			}
		}
		to.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Without: []string{c.node}})
		to.step()
		if to.step(); (to.secrets["main"].Version == 3) != c.goes {
			t.Errorf("%+v: version %d", c, to.secrets["main"].Version)
		}
	}
}

func TestTakingOver(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	to.Dead["n3"] = true
	other := fleet.Operation{ID: "more", Kind: fleet.OperationRotate, Phase: fleet.OperationGrace, Groups: []string{"more"}, Paused: "somebody"}
	first := to.rotate(time.Hour)
	to.W.Requests[other.ID] = other
	to.rest(first, fleet.OperationAccepting, "--grace 1h")
	second := to.ask(fleet.OperationRotate, fleet.Rotation{Without: []string{"n3"}, Grace: hour})
	to.step()
	to.rest(first, fleet.OperationDone, "operation "+second+" took over")
	to.wants(3, "new@k1", "", "old@k1")
	if r := to.rest(to.rotate(0), fleet.OperationDone, "finish main; nothing was changed"); !r.Refused || r.Rotation.Sealed != "" {
		t.Errorf("%+v", r)
	}
	to.rest(to.ask(fleet.OperationRotate, fleet.Rotation{}), fleet.OperationDone, clean+"; skipped until their agents reach Consul: n3")
	to.wants(4, "new@k1", "", "")
	to.rest(other.ID, fleet.OperationGrace, "paused by somebody")
}

func TestBack(t *testing.T) {
	t.Parallel()
	for _, early := range []bool{false, true} {
		to := newTown(t)
		to.stuck["n2"] = early
		to.rotate(time.Hour)
		for range 5 {
			to.step()
		}
		version := to.secrets["main"].Version + 1
		id := to.ask(fleet.OperationRotate, fleet.Rotation{Back: true, Grace: hour})
		to.step()
		to.stuck["n2"] = false
		to.rest(id, fleet.OperationGrace, "UTC")
		to.wants(version, "old@k1", "", "new@k1")
		to.rest(to.ask(fleet.OperationRotate, fleet.Rotation{Back: true}), fleet.OperationDone, "to remove the other one; nothing was changed")
		id = to.ask(fleet.OperationRotate, fleet.Rotation{})
		if to.step(); to.W.Requests[id].Phase != fleet.OperationSwitching {
			t.Error(to.W.Requests[id].Phase)
		}
		if r := to.rest(id, fleet.OperationDone, clean); kinds.All().Words(r) != "password rollback for group main" || to.secrets["main"].Back {
			t.Errorf("%+v", r)
		}
		to.wants(version+1, "old@k1", "", "")
	}
}

func TestRefused(t *testing.T) {
	t.Parallel()
	next := fleet.Rotation{Sealed: "new@k1"}
	first := func(to *town) {
		r := to.W.Reports["n2"]
		r.Report.Keys = nil
		to.W.Reports["n2"] = r
	}
	adopted := func(goal, report bool) func(*town) {
		return func(to *town) {
			to.OnEachGoal(func(g *fleet.InstanceGoal) { g.Adopted = &fleet.Origin{Moved: goal} }, "n2")
			for i := range to.W.Reports["n2"].Report.Instances {
				to.W.Reports["n2"].Report.Instances[i].Moved = report
			}
		}
	}
	open := func(kind fleet.OperationKind, phase fleet.OperationPhase) func(*town) {
		return func(to *town) {
			first(to)
			to.W.Requests["r"] = fleet.Operation{Kind: kind, Phase: phase, Groups: []string{"main"}}
		}
	}
	for name, c := range map[string]struct {
		then func(*town)
		how  fleet.Rotation
		says string
	}{
		"back after the end": {first, fleet.Rotation{Back: true}, "are not stored"},
		"nothing to finish":  {open(fleet.OperationRekey, fleet.OperationRunning), fleet.Rotation{}, "no rotation is in progress"},
		"nothing has begun":  {open(fleet.OperationRotate, fleet.OperationPending), fleet.Rotation{}, "no rotation is in progress"},
		"the last step":      {open(fleet.OperationRotate, fleet.OperationClosing), fleet.Rotation{}, ""},
		"the first release":  {first, next, "has reported from n2;"},
		"which is left out":  {first, fleet.Rotation{Sealed: "new@k1", Without: []string{"n2"}}, ""},
		"which has left": {func(to *town) {
			first(to)
			to.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n2")
		}, next, ""},
		"which has other groups": {func(to *town) { first(to); to.OnEachGoal(func(g *fleet.InstanceGoal) { g.Group = "more" }, "n2") }, next, ""},
		"Redis 6":                {func(to *town) { to.W.Reports["n2"].Report.Instances[1].Sentinel.Version = "6.2.6" }, next, "sentinels on n2 run Redis 6"},
		"shared sentinels":       {func(to *town) { to.W.Groups["main"] = fleet.Group{Adopted: &fleet.Adoption{Shared: &fleet.Shared{}}} }, next, "adopt main --leave-shared"},
		"adopted":                {adopted(false, false), next, "runs on n2 from files"},
		"moved":                  {adopted(true, false), next, ""},
		"moved just now":         {adopted(false, true), next, ""},
	} {
		to := newTown(t)
		c.then(to)
		if got := rotation.Refused(to.W, to.secrets["main"], c.how); !strings.Contains(got, c.says) || (got == "") != (c.says == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestAGroupThatDoesNotServe(t *testing.T) {
	t.Parallel()
	for _, gone := range []func(*town){
		func(to *town) { to.W.Spec.Spec.Groups = nil },
		func(to *town) { to.W.Groups["main"] = fleet.Group{Name: "main", TwoPasswords: true} },
	} {
		to := newTown(t)
		id := to.rotate(0)
		gone(to)
		s, _ := kinds.All().Next(to.W, operation.Options{Secrets: to})
		if to.Take(s); !to.W.Requests[id].Refused {
			t.Errorf("%+v", s)
		}
		if s, due := kinds.All().Next(to.W, operation.Options{Secrets: to}); due {
			t.Errorf("%+v", s)
		}
	}
}

// TestALostOperation checks that a lost rotation is recreated with its phase and grace period.
func TestALostOperation(t *testing.T) {
	t.Parallel()
	for steps, phase := range []fleet.OperationPhase{fleet.OperationAccepting, fleet.OperationSwitching} {
		to := newTown(t)
		to.rotate(time.Hour)
		for range steps + 1 {
			to.step()
		}
		clear(to.W.Requests)
		kept := to.secrets["main"]
		delete(to.secrets, "main")
		if s := to.step(); len(s.Requests) > 0 {
			t.Errorf("without a secret: %+v", s)
		}
		to.secrets["main"] = kept
		if s := to.step(); len(s.Requests) != 1 || s.Requests[0].Phase != phase {
			t.Fatalf("%+v", s)
		}
		to.rest("r0", fleet.OperationGrace, "UTC")
		if to.wants(3, "new@k1", "", "old@k1"); len(to.W.Requests) != 1 {
			t.Error(to.W.Requests)
		}
	}
}

func TestALostSecret(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit  func(*town, *fleet.Secret)
		taken bool
	}{
		"a newer one":      {func(*town, *fleet.Secret) {}, true},
		"the same":         {func(_ *town, s *fleet.Secret) { s.Version = 1 }, false},
		"of another group": {func(_ *town, s *fleet.Secret) { s.GroupID = "other" }, false},
		"for another key":  {func(_ *town, s *fleet.Secret) { s.Sealed = "new@k9" }, false},
		"of who left": {func(to *town, _ *fleet.Secret) {
			to.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n2")
		}, false},
		"of a stranger": {func(to *town, _ *fleet.Secret) {
			to.OnEachGoal(func(g *fleet.InstanceGoal) { g.GroupID = "other" }, "n2")
		}, false},
	} {
		to := newTown(t)
		kept, r := to.secrets["main"], to.W.Reports["n2"]
		kept.Version, kept.Sealed, r.Report.Newer = 4, "new@k1", &kept
		to.W.Reports["n2"] = r
		c.edit(to, &kept)
		if s := to.step(); (len(s.Secrets) == 1) != c.taken || len(s.Events) != len(s.Secrets) {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestKey(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	needed := func(want string, without ...string) {
		t.Helper()
		if got := rotation.Needed(to.W, []fleet.Secret{to.secrets["main"]}, "k2", without); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("the old key: %q, want %q", got, want)
		}
	}
	to.rest(to.rotate(time.Hour), fleet.OperationGrace, "UTC")
	to.W.Requests["a"] = fleet.Operation{ID: "a", Phase: fleet.OperationDone, Marks: &fleet.SpecEntries{}}
	to.W.Requests["b"] = fleet.Operation{ID: "b", Phase: fleet.OperationDone, Rotation: fleet.Rotation{Sealed: "aborted@k1"}}
	to.W.Requests["c"] = fleet.Operation{ID: "c", Phase: fleet.OperationPending, Marks: &fleet.SpecEntries{}, Halted: true, Kind: fleet.OperationRollout}
	to.W.Requests["d"] = fleet.Operation{ID: "d", Phase: fleet.OperationDone}
	to.keys, to.stuck["n2"] = []string{"k1"}, true
	to.edit = func(r *fleet.Report) { r.Keys = r.Keys[:1] }
	id := to.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"})
	to.rest(id, fleet.OperationPending, "no key k2")
	to.keys = []string{"k2"}
	to.rest(id, fleet.OperationPending, "missing on n1, n2, n3; copy the key file there, and restart the agent")
	to.edit = func(*fleet.Report) {}
	to.rest(id, fleet.OperationRunning, "no key k1")
	needed("first run redfleet key rotate")
	to.keys = []string{"k1", "k2"}
	to.rest(id, fleet.OperationRunning, "waiting for n2")
	to.Dead["n2"] = true
	to.rest(id, fleet.OperationRunning, "redfleet key rotate --without n2")
	needed("the disk of n2 may")
	needed("", "n2")
	if to.wants(4, "new@k2", "", "old@k2"); to.secrets["main"].Changed != 3 {
		t.Error("the instances are told of a change")
	}
	second := operation.New("s", "test", to.Now, fleet.OperationRekey, []string{"main", "more"})
	second.Rotation = fleet.Rotation{Recipient: "k2", Without: []string{"n2"}}
	to.W.Requests["s"] = second
	to.step()
	if s := to.step(); len(s.Requests) != 3 || len(s.Events) != 1 || !strings.HasSuffix(kinds.All().Words(second), "k2") {
		t.Errorf("%+v", s)
	}
	to.rest(id, fleet.OperationDone, "took over")
	if r := to.W.Requests; r["s"].Refused || r["a"].Marks != nil || r["b"].Rotation.Sealed != "" || r["c"].Marks == nil {
		t.Errorf("%+v", r)
	}
	to.W.Control.Recipient = "k1"
	needed("first run redfleet key rotate", "n2")
}

// TestAPasswordFromBeforeTheKey checks that a password encrypted for an old key is re-encrypted for
// the secret's key.
func TestAPasswordFromBeforeTheKey(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	to.rest(to.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"}), fleet.OperationDone, "from the file")
	to.keys = []string{"k2"}
	id := to.rotate(0)
	to.rest(id, fleet.OperationPending, "no key k1")
	to.keys = []string{"k1", "k2"}
	to.rest(id, fleet.OperationDone, clean)
	to.wants(5, "new@k2", "", "")
}

func TestTheKeyOfALargeFleet(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	for i := range operation.AtOnce {
		name := fmt.Sprintf("g%d", i)
		to.W.Groups[name], to.secrets[name] = fleet.Group{Name: name}, fleet.Secret{Group: name, Sealed: "x@k1"}
	}
	id := to.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"})
	to.step()
	if first, second := to.step(), to.step(); len(first.Secrets) != operation.AtOnce || len(second.Secrets) != 1 {
		t.Errorf("%d and %d at once", len(first.Secrets), len(second.Secrets))
	}
	delete(to.secrets, "g7")
	to.rest(id, fleet.OperationRunning, "no secret")
	to.stuck["n3"], to.has["n3"] = true, fleet.Secret{Version: 9, Sealed: "old"}
	to.rest(id, fleet.OperationRunning, "Consul has lost")

	to.W.Reports["gone"] = fleet.ReportRecord{}
	var spare []string
	for i := range 11 {
		spare = append(spare, fmt.Sprintf("s%02d", i))
		to.W.Reports[spare[i]] = fleet.ReportRecord{Alive: true}
	}
	if got := rotation.Older(to.W, spare[:1]); !slices.Equal(got, spare[1:]) {
		t.Error(got)
	}
	if ten, more := rotation.Lacking(to.W, "k2", spare[:1]), rotation.Lacking(to.W, "k2", nil); !strings.Contains(ten, "s10;") || !strings.Contains(more, "s09 and others;") {
		t.Error(ten, more)
	}
}

// TestANewcomerInTheGrace checks that the old password stays valid until a new member has the
// current secret.
func TestANewcomerInTheGrace(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	id := to.rotate(40 * time.Second)
	to.rest(id, fleet.OperationGrace, "UTC")
	to.Join("n4")
	rec, nodes := to.W.Groups["main"], []string{"n1", "n2", "n3", "n4"}
	rec.Members = &fleet.Membership{Change: 1, Servers: nodes, Sentinels: nodes, Quorum: 3}
	to.W.Groups["main"], to.stuck["n4"] = rec, true
	to.rest(id, fleet.OperationGrace, "waiting for n4")
	if got := to.W.Goals["n4"].Instances; len(got) != 2 || got[0].SecretVersion != 3 || got[1].SecretVersion != 3 {
		t.Errorf("%+v", got)
	}
	to.stuck["n4"] = false
	to.rest(id, fleet.OperationDone, clean)
}

// TestANewPasswordIsNoWayBack checks that Back is ignored if a new password is given, as it is
// during validation.
func TestANewPasswordIsNoWayBack(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	to.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Back: true})
	to.step()
	to.wants(2, "old@k1", "new@k1", "")
}

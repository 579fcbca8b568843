package removal_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/fleet"
)

// neighbour returns a server of another group, and former a server of an earlier group with the
// same name.
func neighbour() fleet.InstanceGoal {
	return fleet.InstanceGoal{ID: "redis-other-7000", Group: "other", GroupID: "other", Kind: fleet.KindRedis, Assigned: fleet.Running}
}

func former() fleet.InstanceGoal {
	return fleet.InstanceGoal{ID: "redis-main-7000", Group: assesstest.Group, GroupID: "former", Kind: fleet.KindRedis, Assigned: fleet.Held, Removed: true}
}

func TestWhatARemovalStops(t *testing.T) {
	// Each line is an instance's node, ID, role and retained directory.
	all := []string{
		"n1 redis-main-6379 master redis-main-6379", "n1 sentinel-main-26379 sentinel ",
		"n2 redis-main-6379 replica redis-main-6379", "n2 sentinel-main-26379 sentinel ",
		"n3 redis-main-6379 replica redis-main-6379", "n3 sentinel-main-26379 sentinel ",
	}
	down := func(node string) []string {
		out := slices.Clone(all)
		for i := range out {
			if strings.HasPrefix(out[i], node+" redis") {
				out[i] = node + " redis-main-6379 down redis-main-6379"
			}
		}
		return out
	}
	for name, tc := range map[string]struct {
		edit    func(f *operationtest.Fleet)
		group   string
		stops   []string
		refused string
		warns   string
	}{
		"a group that serves":             {edit: func(*operationtest.Fleet) {}, stops: all},
		"one that the spec names no more": {edit: func(f *operationtest.Fleet) { f.W.Spec.Spec.Groups = nil }, stops: all},
		"its record was lost":             {edit: func(f *operationtest.Fleet) { clear(f.W.Groups) }, stops: all},
		"there is no spec any more":       {edit: func(f *operationtest.Fleet) { f.W.Spec = nil }, stops: all},
		"one that was never elected": {edit: func(f *operationtest.Fleet) {
			f.W.Spec.Spec.Groups = append(f.W.Spec.Spec.Groups, fleet.GroupSpec{Name: "new"})
		}, group: "new"},
		"one that is to be made over data": {edit: func(f *operationtest.Fleet) {
			f.W.Spec.Spec.Groups = append(f.W.Spec.Spec.Groups, fleet.GroupSpec{Name: "new"})
			assesstest.Edit(f.W, "n2", func(r *fleet.ReportRecord) {
				r.Report.Instances = append(r.Report.Instances, fleet.InstanceReport{ID: "redis-new-7000", Group: "new", State: fleet.Held, Dataset: &fleet.Dataset{Present: true}})
			})
		}, group: "new", warns: "existing data is kept in the directories redis-new-7000 on n2"},
		"unknown group":                      {edit: func(*operationtest.Fleet) {}, group: "new", refused: `the fleet has no group "new"; it has ["main"]`},
		"it is removed now":                  {edit: func(f *operationtest.Fleet) { f.W.Operations["r0"] = asked(f, fleet.OperationRemove) }, stops: all, refused: "operation r0 is already removing it"},
		"another group shares its nodes":     {edit: func(f *operationtest.Fleet) { f.Besides(neighbour()) }, stops: all},
		"a former group of the name is left": {edit: func(f *operationtest.Fleet) { f.Besides(former()) }, stops: all},
		"a node left it": {edit: func(f *operationtest.Fleet) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n3")
		}, stops: all[:4]},
		"a server does not run": {edit: func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n3").Redis = nil }, stops: down("n3")},
		"a node was never set up": {edit: func(f *operationtest.Fleet) {
			assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Report.Instances = nil })
		}, stops: down("n3")},
		"a node is away": {edit: func(f *operationtest.Fleet) {
			assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Alive = false })
		}, stops: down("n3"),
			warns: "n3 is not reporting; its instances of the group will stop as soon as its agent reaches Consul"},
		"a node that is away left it before": {edit: func(f *operationtest.Fleet) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, "n3")
			assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Alive = false })
		}, stops: all[:4]},
		"the machine of an adopted server is gone": {edit: func(f *operationtest.Fleet) {
			assesstest.Redis(f.W, "n3").Under = "redis-server.service"
			assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Alive = false })
		}, stops: down("n3"), warns: "n3 is not reporting; its instances of the group will stop as soon as its agent reaches Consul"},
		"an adopted server has not moved yet": {edit: func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n3").Under = "redis-server.service" }, stops: all,
			refused: "redis-main-6379 on n3 was adopted and still runs under redis-server.service"},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			tc.edit(f)
			if tc.group == "" {
				tc.group = assesstest.Group
			}
			p := removal.RemoveGroup(f.W, tc.group)
			var stops []string
			for _, s := range p.Instances {
				stops = append(stops, strings.Join([]string{s.Node, string(s.ID), s.Role, s.Folder}, " "))
			}
			if d := cmp.Diff(tc.stops, stops); d != "" {
				t.Errorf("what is stopped (-want +got):\n%s", d)
			}
			if got := strings.Join(p.Refused, "\n"); !strings.HasPrefix(got, tc.refused) || tc.refused == "" && got != "" {
				t.Errorf("refused for %q, want %q", got, tc.refused)
			}
			if got := strings.Join(p.Warnings, "\n"); got != tc.warns {
				t.Errorf("it warns of %q, want %q", got, tc.warns)
			}
		})
	}
}

func TestASpecWithoutAGroup(t *testing.T) {
	full := func(names ...string) fleet.SpecRecord {
		rec := fleet.SpecRecord{Passwords: map[string]string{}, InitialMaster: map[string]string{}, Adopt: map[string]fleet.Adoption{}}
		for _, name := range names {
			rec.Spec.Groups = append(rec.Spec.Groups, fleet.GroupSpec{Name: name})
			rec.Passwords[name], rec.InitialMaster[name], rec.Adopt[name] = "sealed", "n1", fleet.Adoption{}
		}
		return rec
	}
	before := full("main", "other")
	if d := cmp.Diff(full("other"), removal.WithoutGroup(before, "main")); d != "" {
		t.Errorf("the spec without it (-want +got):\n%s", d)
	}
	if d := cmp.Diff(full("main", "other"), before); d != "" {
		t.Errorf("the spec before (-want +got):\n%s", d)
	}
}

func asked(f *operationtest.Fleet, kind fleet.OperationKind) fleet.Operation {
	return operation.New("r0", "test", f.Now, kind, []string{assesstest.Group})
}

// TestARemovalBegins checks that a removal waits for the group's settings change, and that a remake
// is refused once the group is serving.
func TestARemovalBegins(t *testing.T) {
	const removed, remade = "removing group main and keeping its data", "tearing down group main, which never served"
	forming := func(f *operationtest.Fleet) {
		assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Phase = fleet.PhaseStarting })
	}
	other := func(id string, kind fleet.OperationKind, phase fleet.OperationPhase, groups ...string) func(f *operationtest.Fleet) {
		return func(f *operationtest.Fleet) {
			f.W.Operations[id] = fleet.Operation{Format: 1, ID: id, Kind: kind, Node: "n3", Groups: groups, Phase: phase}
		}
	}
	for name, tc := range map[string]struct {
		kind    fleet.OperationKind
		edit    func(f *operationtest.Fleet)
		message string // the event, or the outcome if refused
		waits   string
		stays   bool
	}{
		"it serves":                      {kind: fleet.OperationRemove, edit: func(*operationtest.Fleet) {}, message: removed},
		"it forms":                       {kind: fleet.OperationRemove, edit: forming, message: removed},
		"it was never elected":           {kind: fleet.OperationRemove, edit: func(f *operationtest.Fleet) { clear(f.W.Groups) }},
		"to be recreated, it forms":      {kind: fleet.OperationRemake, edit: forming, message: remade},
		"to be recreated, never elected": {kind: fleet.OperationRemake, edit: func(f *operationtest.Fleet) { clear(f.W.Groups) }},
		"to be recreated, it serves": {kind: fleet.OperationRemake, edit: func(*operationtest.Fleet) {}, stays: true,
			message: "main has since started serving and keeps its original configuration; nothing was changed on the nodes"},
		"those of another group are": {kind: fleet.OperationRemove, edit: other("a", fleet.OperationSettings, fleet.OperationRunning, "other"), message: removed},
		"those of the group are": {kind: fleet.OperationRemove, edit: other("a", fleet.OperationSettings, fleet.OperationRunning, "main"),
			waits: "waiting for a (new settings for main)"},
		// The group's goals are frozen during removal, so the replacement could never finish.
		"a node is being taken out": {kind: fleet.OperationRemove, edit: other("a", fleet.OperationReplace, fleet.OperationForgetting, "main"), message: removed},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			f.W.Operations["r0"] = asked(f, tc.kind)
			tc.edit(f)
			s, due := f.Next(operation.Options{})
			if !due || len(s.Operations) != 1 || s.Operations[0].ID != "r0" || !slices.Equal(s.Operations[0].Groups, []string{assesstest.Group}) || len(s.Remove) > 0 {
				t.Fatalf("the step is %+v", s)
			}
			op := s.Operations[0]
			switch {
			case tc.waits != "":
				if op.Phase != fleet.OperationPending || op.Waits != tc.waits {
					t.Errorf("the request is %+v", op)
				}
			case tc.stays:
				if op.Phase != fleet.OperationDone || !op.Refused || op.Outcome != tc.message {
					t.Errorf("the request is %+v", op)
				}
			default:
				var message string
				for _, e := range s.Events {
					message += e.What
				}
				if op.Phase != fleet.OperationRunning || message != tc.message {
					t.Errorf("the request is %+v, and the events say %q", op, message)
				}
			}
		})
	}
}

// TestOnlyWhatNeverServedIsRecreated checks that a remake skips a group that has started serving,
// and still takes down the other.
func TestOnlyWhatNeverServedIsRecreated(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.W.Groups["other"] = fleet.Group{Format: fleet.Format, ID: "x", Name: "other", Phase: fleet.PhaseStarting}
	f.W.Operations["r0"] = operation.New("r0", "test", f.Now, fleet.OperationRemake, []string{assesstest.Group, "other"})
	s, _ := f.Next(operation.Options{})
	if len(s.Operations) != 1 || s.Operations[0].Refused || !slices.Equal(s.Operations[0].Groups, []string{"other"}) || len(s.Events) != 2 {
		t.Errorf("the step is %+v", s)
	}
}

// TestARemovalEnds checks that a removal completes once all reachable instances have stopped, and
// lists retained data and offline nodes.
func TestARemovalEnds(t *testing.T) {
	away := func(f *operationtest.Fleet) {
		assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Alive = false })
	}
	data := func(f *operationtest.Fleet, nodes ...string) {
		for _, node := range nodes {
			assesstest.Redis(f.W, node).Dataset = &fleet.Dataset{Present: true}
		}
	}
	const notReported = "; n3 did not report: the instances there will stop when the agent returns, and their data is also kept"
	for name, tc := range map[string]struct {
		edit    func(f *operationtest.Fleet)
		waits   string
		outcome string // the text after "taken down"
	}{
		"all is down":                {edit: func(*operationtest.Fleet) {}},
		"a server ran without a key": {edit: func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n1").Dataset = &fleet.Dataset{} }},
		"two hold data": {edit: func(f *operationtest.Fleet) { data(f, "n1", "n2") },
			outcome: "; data is kept in the directories redis-main-6379 on n1, redis-main-6379 on n2"},
		"a directory is gone": {edit: func(f *operationtest.Fleet) {
			assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Report.Instances = nil })
		}},
		"one has not stopped yet":   {edit: func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n2").Retired = false }, waits: "waiting for redis-main-6379 to stop on n2"},
		"one has not been notified": {edit: func(f *operationtest.Fleet) { f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Removed = false }, "n2") }, waits: "waiting for redis-main-6379 to stop on n2"},
		"a node is away":            {edit: func(f *operationtest.Fleet) { data(f, "n3"); away(f) }, outcome: notReported},
		"a node that is away has not been notified": {edit: func(f *operationtest.Fleet) {
			away(f)
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Removed = false }, "n3")
		}, waits: "waiting for redis-main-6379 to stop on n3"},
		"another group shares its nodes":     {edit: func(f *operationtest.Fleet) { f.Besides(neighbour()) }},
		"a former group of the name is left": {edit: func(f *operationtest.Fleet) { f.Besides(former()) }},
		"it was never elected":               {edit: func(f *operationtest.Fleet) { clear(f.W.Groups); clear(f.W.Goals) }},
		"its record was lost":                {edit: func(f *operationtest.Fleet) { clear(f.W.Groups) }},
		"its record was lost, and one has not stopped yet": {edit: func(f *operationtest.Fleet) { clear(f.W.Groups); assesstest.Redis(f.W, "n2").Retired = false },
			waits: "waiting for redis-main-6379 to stop on n2"},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			op := asked(f, fleet.OperationRemove)
			op.Phase = fleet.OperationRunning
			f.W.Operations["r0"] = op
			for range 3 { // the master goes last
				f.Plan()
				f.Report()
			}
			tc.edit(f)
			s, due := f.Next(operation.Options{})
			if !due || len(s.Operations) != 1 {
				t.Fatalf("the step is %+v", s)
			}
			op = s.Operations[0]
			if tc.waits != "" {
				if op.Phase != fleet.OperationRunning || op.Waits != tc.waits || len(s.Remove) > 0 {
					t.Errorf("the step is %+v", s)
				}
				return
			}
			if want := "main stopped" + tc.outcome; op.Phase != fleet.OperationDone || op.Refused || op.Outcome != want {
				t.Errorf("the request is %+v, want the outcome %q", op, want)
			}
			// The password is deleted even if the group record is missing.
			if !slices.Equal(s.Remove, []string{assesstest.Group}) || len(s.Events) != len(f.W.Groups) {
				t.Errorf("the records that go are those of %q, and the events %+v", s.Remove, s.Events)
			}
		})
	}
}

func TestARemovalHaltsIfAnInstanceDoesNotStop(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	op := asked(f, fleet.OperationRemove)
	op.Phase = fleet.OperationRunning
	f.W.Operations["r0"] = op
	f.Plan()
	f.Report()
	// An instance of an earlier group of that name still runs on n1. It must not halt this removal.
	goal := f.W.Goals["n1"]
	goal.Instances = append(goal.Instances, former())
	f.W.Goals["n1"] = goal
	assesstest.Edit(f.W, "n1", func(r *fleet.ReportRecord) {
		r.Report.Instances = append(r.Report.Instances, fleet.InstanceReport{ID: former().ID, State: fleet.Running})
	})
	stuck := assesstest.Redis(f.W, "n2")
	stuck.Retired, stuck.Reason = false, "the disk is full"
	for _, tc := range []struct {
		late  bool
		known time.Duration
		want  string
	}{
		{false, time.Hour, "waiting for"},
		{true, 10*time.Minute - 1, "waiting for"},
		{true, 10 * time.Minute, "halted: redis-main-6379 on n2 has not stopped within 10m0s (the disk is full). Stop it there"},
	} {
		s, _ := removal.Kinds()[0].Next(f.W, op, operation.Options{Late: tc.late, Known: func(string) time.Duration { return tc.known }})
		if !strings.HasPrefix(s.Operations[0].Waits, tc.want) {
			t.Errorf("%+v: %s", tc, s.Operations[0].Waits)
		}
	}
}

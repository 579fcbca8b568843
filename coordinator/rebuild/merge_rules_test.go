package rebuild

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestMergedGoalIsNewerThanBothSides(t *testing.T) {
	t.Parallel()
	m := merger{state: fleet.State{Control: &fleet.Control{Committed: 5}}}
	for offered, want := range map[uint64]uint64{2: 6, 9: 10} {
		if got := m.mergeGoal(fleet.Goal{Epoch: 5}, fleet.Goal{Epoch: offered}).Epoch; got != want {
			t.Errorf("offered epoch %d: got %d, want %d", offered, got, want)
		}
	}
}

func TestMergedGoalKeepsOnlyADrainThatTheOfferMissed(t *testing.T) {
	t.Parallel()
	m := merger{state: fleet.State{Control: &fleet.Control{Committed: 5}}}
	stored := fleet.Goal{Epoch: 5, Signature: "stored", Drained: &fleet.Drain{By: "ann"}}
	offered := fleet.Goal{Epoch: 9, Signature: "offered"}
	if m.mergeGoal(stored, offered).Drained == nil {
		t.Error("a drain made after the restore was dropped")
	}
	offered.Ancestors = fleet.AncestorsOf(stored)
	if m.mergeGoal(stored, offered).Drained != nil {
		t.Error("a drain that ended after the snapshot came back")
	}
}

func TestMergedGoalInstances(t *testing.T) {
	t.Parallel()
	type list = []fleet.InstanceGoal
	inst := func(id fleet.InstanceID, groupID string, settings int) fleet.InstanceGoal {
		return fleet.InstanceGoal{ID: id, Group: "g", GroupID: groupID, Assigned: fleet.Running, Settings: settings}
	}
	older, newer, unrecorded, second := inst("a", "G", 1), inst("a", "G", 2), inst("a", "X", 3), inst("b", "G", 1)
	removed := older
	removed.Assigned, removed.Removed = fleet.Held, true
	for name, tc := range map[string]struct {
		leaving               bool
		stored, offered, want list
	}{
		"the stored one is newer":            {false, list{newer}, list{second, older}, list{second, newer}},
		"the offered one is newer":           {false, list{older}, list{newer}, list{newer}},
		"only stored":                        {false, list{older}, nil, list{older}},
		"only stored, group being removed":   {true, list{older}, nil, list{removed}},
		"on both sides, group being removed": {true, list{older}, list{newer}, list{newer}},
		"the stored group has the record":    {false, list{older}, list{unrecorded}, list{older}},
		"the offered group has the record":   {false, list{unrecorded}, list{older}, list{older}},
	} {
		state := fleet.State{Control: &fleet.Control{}, Groups: map[string]fleet.Group{"g": {Name: "g", ID: "G"}}}
		if tc.leaving {
			state.Operations = map[string]fleet.Operation{"r": {Kind: fleet.OperationRemove, Groups: []string{"g"}, Phase: fleet.OperationRunning}}
		}
		got := merger{state: state}.mergeGoal(fleet.Goal{Instances: tc.stored}, fleet.Goal{Instances: tc.offered})
		if d := cmp.Diff(tc.want, got.Instances); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

func withLayout(change int) fleet.InstanceGoal {
	return fleet.InstanceGoal{Cluster: &fleet.ClusterGoal{Layout: fleet.Layout{Change: change}}}
}

func TestSupersedes(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ newer, older fleet.InstanceGoal }{
		"layout":   {withLayout(2), withLayout(1)},
		"members":  {fleet.InstanceGoal{Change: 1}, fleet.InstanceGoal{}},
		"settings": {fleet.InstanceGoal{Settings: 1}, fleet.InstanceGoal{}},
		"TLS":      {fleet.InstanceGoal{TLS: fleet.TLSMode{Step: 1}}, fleet.InstanceGoal{}},
		"removal":  {fleet.InstanceGoal{Removed: true}, fleet.InstanceGoal{Settings: 1}},
	} {
		got := []bool{supersedes(tc.newer, tc.older), supersedes(tc.older, tc.newer), supersedes(tc.older, tc.older)}
		if !slices.Equal(got, []bool{true, false, false}) {
			t.Errorf("%s: newer over older, older over newer, older over itself: %v", name, got)
		}
	}
}

func TestRemovedGroupEvidence(t *testing.T) {
	t.Parallel()
	live := fleet.InstanceGoal{Group: "g", GroupID: "G"}
	marked := []fleet.InstanceGoal{{Group: "g", GroupID: "G", Removed: true}}
	recreated := []fleet.InstanceGoal{{Group: "g", GroupID: "X"}}
	for name, tc := range map[string]struct {
		phase   fleet.Phase
		offered []fleet.InstanceGoal // by n1
		n2      string               // the group ID that a second member without an offer reports
		want    string
	}{
		"starting, not delivered yet":  {fleet.PhaseStarting, nil, "", "keep"},
		"starting, marked as removed":  {fleet.PhaseStarting, marked, "", "forget"},
		"starting, created again":      {fleet.PhaseStarting, recreated, "", "forget"},
		"marked on every node":         {fleet.PhaseServing, marked, "", "forget"},
		"marked on one node":           {fleet.PhaseServing, marked, "X", "paused removal"},
		"another member still has it":  {fleet.PhaseServing, nil, "G", "keep"},
		"no other member confirms yet": {fleet.PhaseServing, nil, "X", "undecided"},
	} {
		stored := fleet.Goal{Instances: []fleet.InstanceGoal{live}}
		m := merger{
			state:  fleet.State{Goals: map[string]fleet.Goal{"n1": stored}},
			offers: map[string]fleet.Recovery{"n1": {Goal: fleet.Goal{Instances: tc.offered}}}, undecided: map[string]string{}, newID: newID,
		}
		if tc.n2 != "" {
			m.state.Goals["n2"] = stored
			m.state.Reports = map[string]fleet.ReportRecord{"n2": {Alive: true, Report: fleet.Report{Instances: []fleet.InstanceReport{{GroupID: tc.n2}}}}}
		}
		s, due := m.removedGroup(fleet.Group{Name: "g", ID: "G", Phase: tc.phase})
		got := "keep"
		switch {
		case due && len(s.Remove) > 0:
			got = "forget"
		case due && s.Operations[0].Paused != "":
			got = "paused removal"
		case m.undecided["n1"] != "":
			got = "undecided"
		}
		if got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

// withoutRecords returns a merger in which only n1 offers the groups of found, and Consul has none of them.
func withoutRecords() merger {
	return merger{offers: map[string]fleet.Recovery{"n1": found().Offers["n1"]}, undecided: map[string]string{}}
}

func TestAddedGroupIsNotRestoredAfterItsRemoval(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		groupID       string
		removed, want bool
	}{{"Z", true, false}, {"Z", false, true}, {"earlier", true, true}} {
		m := withoutRecords()
		m.state.Goals = map[string]fleet.Goal{"n1": {Instances: []fleet.InstanceGoal{{Group: "zz", GroupID: tc.groupID, Removed: tc.removed}}}}
		if _, due := m.addedGroup("zz"); due != tc.want {
			t.Errorf("%+v: restored: %v", tc, due)
		}
	}
}

func TestAddedGroupDoesNotReplaceAnotherOfItsName(t *testing.T) {
	t.Parallel()
	m := withoutRecords()
	m.state.Groups = map[string]fleet.Group{"zz": {Name: "zz", ID: "other"}}
	if _, due := m.addedGroup("zz"); due || !strings.Contains(m.undecided["n1"], "another group of that name") {
		t.Errorf("restored: %v; undecided: %v", due, m.undecided)
	}
}

func TestAddedGroupEndsRemovalsOfAnEarlierGroup(t *testing.T) {
	t.Parallel()
	for kind, want := range map[fleet.OperationKind]int{fleet.OperationRemake: 1, fleet.OperationRemove: 1, fleet.OperationPurge: 1, fleet.OperationSettings: 0} {
		m := withoutRecords()
		m.state.Operations = map[string]fleet.Operation{"r": {ID: "r", Kind: kind, Groups: []string{"zz"}, Phase: fleet.OperationRunning}}
		if s, due := m.addedGroup("zz"); !due || len(s.Groups) != 1 || len(s.Operations) != want || want > 0 && !s.Operations[0].Refused {
			t.Errorf("%s: restored: %v; the operations are %+v", kind, due, s.Operations)
		}
	}
}

func TestAddedGroupKeepsWhatOnlyTheSpecHas(t *testing.T) {
	t.Parallel()
	m := withoutRecords()
	m.state.Spec = &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{{Name: "zz", Prefer: "n2"}}}}
	if s, due := m.addedGroup("zz"); !due || s.Spec.Spec.Groups[0].Prefer != "n2" {
		t.Errorf("restored: %v; spec: %+v", due, s.Spec)
	}
}

func TestAddedGroupIsRefusedOnlyByAGoalLaterThanAllOffers(t *testing.T) {
	t.Parallel()
	for epoch, want := range map[uint64]bool{7: true, 8: false} {
		m, later := withoutRecords(), found().Offers["n2"]
		later.Goal.Epoch = 7
		m.offers["n2"] = later
		m.state.Reports = map[string]fleet.ReportRecord{"n3": {Alive: true, Report: fleet.Report{Epoch: epoch}}}
		if _, due := m.addedGroup("zz"); due != want {
			t.Errorf("n3 follows epoch %d: restored: %v; undecided: %v", epoch, due, m.undecided)
		}
	}
}

func TestSpecTakesOnlyPasswordsThatCameFromFiles(t *testing.T) {
	t.Parallel()
	file := fleet.PasswordSpec{File: "password"}
	secrets := []fleet.Secret{{Sealed: "group", Users: &fleet.Users{All: []fleet.User{
		{UserSpec: fleet.UserSpec{Name: "given"}, Sealed: "one"}, {UserSpec: fleet.UserSpec{Name: "generated"}, Sealed: "two"},
	}}}}
	g := fleet.GroupSpec{Name: "g", Password: file, Users: []fleet.UserSpec{{Name: "given", Password: file}, {Name: "generated"}, {Name: "unknown", Password: file}}}
	want := map[string]string{"g": "group", fleet.UserPassword("g", "given"): "one"}
	if d := cmp.Diff(want, merger{}.specWith(g, secrets).Passwords); d != "" {
		t.Error(d)
	}
}

func TestOperationContinuesForItsOtherGroups(t *testing.T) {
	t.Parallel()
	state := fleet.State{Operations: map[string]fleet.Operation{"r": {ID: "r", Groups: []string{"a", "b", "c"}, Phase: fleet.OperationRunning}}}
	s := merger{state: state}.endOperations("b", func(fleet.Operation) bool { return true })
	if len(s.Operations) != 1 || !slices.Equal(s.Operations[0].Groups, []string{"a", "c"}) {
		t.Errorf("the operations are %+v", s.Operations)
	}
}

func TestOperationThatMadeTheOfferedLayoutContinues(t *testing.T) {
	t.Parallel()
	state, later := at.HealthyCluster(8, 3, 1), at.HealthyCluster(8, 4, 1)
	commit(state)
	at.Layout(later).Change, at.Layout(later).Request = 1, "scale"
	state.Operations["scale"] = fleet.Operation{ID: "scale", Kind: fleet.OperationScale, Groups: []string{at.Group}, Phase: fleet.OperationRunning}
	if s := Merge(state, lose(later, func(string, *fleet.InstanceGoal) {}), newID); len(s.Groups) != 1 || len(s.Operations) > 0 {
		t.Errorf("groups %+v, operations %+v", s.Groups, s.Operations)
	}
}

func TestOfferOfStoppedInstancesChangesNoRecord(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	offers := lose(state, func(_ string, i *fleet.InstanceGoal) { i.Assigned = fleet.Held })
	if s := Merge(state, offers, newID); len(s.Groups) > 0 || len(s.Goals) != 3 {
		t.Errorf("the step is %+v", s)
	}
}

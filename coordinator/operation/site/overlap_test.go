package site_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// fixtureAt returns a fleet whose group is in a site state, with the given operations.
func fixtureAt(t *testing.T, state fleet.SiteState, open ...fleet.Operation) *operationtest.Fleet {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.W = assesstest.AtSite(stands(state))
	f.W.Operations = map[string]fleet.Operation{}
	f.Plan()
	for _, op := range open {
		op.Groups, op.Since = []string{"main"}, f.W.Now
		f.W.Operations[op.ID] = op
	}
	return f
}

// advance takes steps until none is due, with unchanged reports, and describes an operation.
func advance(t *testing.T, f *operationtest.Fleet, id string) string {
	t.Helper()
	noJob := func(fleet.Operation) (*operation.Done, bool) { return nil, false }
	for range 20 {
		s, due := f.Next(operation.Options{ID: func() string { return "own" }, Job: noJob})
		if !due {
			_, progress, _ := strings.Cut(kinds.All().DescribeProgress(f.W.Operations[id]), ": ")
			return progress
		}
		f.Take(s)
	}
	t.Fatalf("the operations do not come to rest: %+v", f.W.Operations)
	return ""
}

func siteSwitch(id string, from, to fleet.SiteState) fleet.Operation {
	return fleet.Operation{ID: id, Kind: fleet.OperationSite, Phase: fleet.OperationPending,
		Site: fleet.SiteOperation{From: stands(from), To: fleet.Site{Epoch: 3, Turn: 2, State: to}}}
}

// TestSwitchPassesOtherOperations checks that only a removal of the group stops a promotion or demotion, whichever came first.
func TestSwitchPassesOtherOperations(t *testing.T) {
	for _, kind := range kinds.All() {
		if kind.Name.SwitchesSite() {
			continue
		}
		for state, other := range map[string]fleet.Operation{
			"queued":  {Phase: fleet.OperationPending},
			"running": {Phase: kind.Phases[0]},
			"paused":  {Phase: kind.Phases[0], Paused: "me"},
			"halted":  {Phase: kind.Phases[0], Halted: true},
		} {
			for _, op := range []fleet.Operation{
				siteSwitch("0", fleet.SiteStandby, fleet.SiteClaiming), siteSwitch("2", fleet.SiteStandby, fleet.SiteClaiming),
				siteSwitch("0", fleet.SiteFenced, fleet.SiteDemoting), siteSwitch("2", fleet.SiteFenced, fleet.SiteDemoting),
			} {
				other.ID, other.Kind = "1", kind.Name
				all := kinds.All()
				for i := range all { // the other operation never ends
					if all[i].Name != fleet.OperationSite {
						all[i].Next = func(fleet.State, fleet.Operation, operation.Options) (operation.Step, bool) {
							return operation.Step{}, false
						}
						all[i].Gate, all[i].Own = nil, nil
					}
				}
				f := fixtureAt(t, op.Site.From.State, other, op)
				for range 2 {
					s, _ := all.Next(f.W, operation.Options{})
					f.Take(s)
				}
				removes := kind.Name == fleet.OperationRemove || kind.Name == fleet.OperationRemake
				if got := f.W.Operations[op.ID]; operation.Begun(got) == removes || removes && !strings.Contains(got.Outcome, "is removing the group") {
					t.Errorf("with a %s %s: %s", state, kind.Name, all.DescribeProgress(got))
				}
			}
		}
	}
}

// TestOperationsAfterASwitch checks what becomes of the operations at a site that is not active.
func TestOperationsAfterASwitch(t *testing.T) {
	const inactive = "group main is not the active site"
	rollout := fleet.Rollout{Deadline: fleet.Duration(time.Minute), MaxUnavailable: 1}
	for name, tc := range map[string]struct {
		site  fleet.SiteState
		other fleet.Operation
		want  string
	}{
		"a queued rollout":     {fleet.SiteFenced, fleet.Operation{Kind: fleet.OperationRollout, Phase: fleet.OperationPending}, "done; " + inactive},
		"a running rollout":    {fleet.SiteFenced, fleet.Operation{Kind: fleet.OperationRollout, Phase: fleet.OperationWaves, Rollout: rollout}, "waves; main: " + inactive},
		"a resumed rollout":    {fleet.SiteStandby, fleet.Operation{Kind: fleet.OperationRollout, Phase: fleet.OperationWaves, Rollout: rollout, Resumed: true}, "waves; main: " + inactive},
		"an overdue rollout":   {fleet.SiteStandby, fleet.Operation{Kind: fleet.OperationRollout, Phase: fleet.OperationWaves, Rollout: fleet.Rollout{MaxUnavailable: 1}}, "waves; halted: main: timed out after 0s: " + inactive},
		"a queued reshape":     {fleet.SiteClaiming, fleet.Operation{Kind: fleet.OperationReshape, Phase: fleet.OperationPending}, "done; " + inactive},
		"a running reshape":    {fleet.SiteStandby, fleet.Operation{Kind: fleet.OperationReshape, Phase: fleet.OperationRunning}, "running; " + inactive},
		"a queued replacement": {fleet.SiteFenced, fleet.Operation{Kind: fleet.OperationReplace, Phase: fleet.OperationPending}, "done; " + inactive},
		"a fenced replacement": {fleet.SiteFenced, fleet.Operation{Kind: fleet.OperationReplace, Phase: fleet.OperationLeaving, Node: "n4"}, "settling; waiting for group main"},
		"a standby's":          {fleet.SiteStandby, fleet.Operation{Kind: fleet.OperationReplace, Phase: fleet.OperationLeaving, Node: "n4"}, "done; removal of n4 completed"},
		"a running switchover": {fleet.SiteFenced, fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationSteering, To: "n2"}, "done; the group has no known master (this site is fenced"},
		"settings":             {fleet.SiteClaiming, fleet.Operation{Kind: fleet.OperationSettings, Phase: fleet.OperationPending}, "running; waiting for redis-main"},
	} {
		tc.other.ID = "1"
		f := fixtureAt(t, tc.site, tc.other)
		if got := advance(t, f, "1"); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: %s\nwant %s", name, got, tc.want)
		}
	}
	if _, err := datacopy.New(fixtureAt(t, fleet.SiteStandby).W, fleet.Operation{}, "main"); err == nil || !strings.Contains(err.Error(), inactive) {
		t.Errorf("a restore into a standby: %v", err)
	}
}

// TestLostSwitchContinues checks the state that a Consul restore or `recover` leaves: the agents are switching, and no
// operation is open.
func TestLostSwitchContinues(t *testing.T) {
	for name, tc := range map[string]struct {
		site fleet.SiteState
		// reported are the nodes that have reported their data.
		reported []string
		want     string
	}{
		"claiming":           {fleet.SiteClaiming, nil, "claiming; waiting for the other site's master to stop"},
		"a server is silent": {fleet.SiteChoosing, []string{"n1", "n2"}, "choosing; waiting for every server to report"},
		"choosing":           {fleet.SiteChoosing, []string{"n1", "n2", "n3"}, "starting; waiting for n1 to become master"},
		"starting":           {fleet.SiteStarting, nil, "done; n1 is the master"},
		"demoting":           {fleet.SiteDemoting, nil, "done; n1 is replicating from the other site"},
		"active":             {fleet.SiteActive, nil, ""},
		"standby":            {fleet.SiteStandby, nil, ""},
		"fenced":             {fleet.SiteFenced, nil, ""},
	} {
		f := fixtureAt(t, tc.site)
		assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Site = fleet.Site{} })
		for _, node := range tc.reported {
			assesstest.Redis(f.W, node).Site.Holds = &fleet.SiteData{ReplID: "a", Offset: 9}
		}
		advance(t, f, "own")
		f.W.Now = f.W.Now.Add(time.Minute)
		if got := advance(t, f, "own"); !strings.HasPrefix(got, tc.want) || tc.want == "" && len(f.W.Operations) > 0 {
			t.Errorf("%s: %s\nwant %s", name, got, tc.want)
		}
	}
}

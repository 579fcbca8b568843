package site_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

func stands(state fleet.SiteState) fleet.Site { return fleet.Site{Epoch: 2, Turn: 1, State: state} }

// TestPromotion checks that each step follows from the records alone, as it must for a new leader.
func TestPromotion(t *testing.T) {
	type edit func(*fleet.State, *fleet.Operation)
	site := func(state *fleet.State, node string) *fleet.SiteReport { return assesstest.Redis(*state, node).Site }
	holds := func(offsets ...int64) edit {
		return func(state *fleet.State, _ *fleet.Operation) {
			for i, offset := range offsets {
				site(state, fmt.Sprintf("n%d", i+1)).Holds = &fleet.SiteData{ReplID: "a", Offset: offset}
			}
		}
	}
	var (
		late    edit = func(_ *fleet.State, op *fleet.Operation) { op.Since = op.Since.Add(-10 * time.Second) }
		loss    edit = func(_ *fleet.State, op *fleet.Operation) { op.Site.Loss = true }
		created edit = func(_ *fleet.State, op *fleet.Operation) {
			op.Phase, op.Site.To = fleet.OperationPending, fleet.Site{Epoch: 3, Turn: 2, State: fleet.SiteClaiming}
		}
		gone edit = func(state *fleet.State, _ *fleet.Operation) {
			for node := range state.Reports {
				site(state, node).Reached, site(state, node).Link = 0, false
			}
		}
		other edit = func(state *fleet.State, _ *fleet.Operation) {
			state.Operations["00"] = fleet.Operation{ID: "00", Kind: fleet.OperationSettings, Groups: []string{"main"}, Phase: fleet.OperationRunning, Paused: "x", Waits: "paused by x"}
		}
	)
	for name, tc := range map[string]struct {
		state fleet.SiteState
		edits []edit
		want  string
	}{
		"it begins":            {fleet.SiteStandby, []edit{created}, "claiming : claiming"},
		"during another":       {fleet.SiteStandby, []edit{created, other}, "claiming : claiming"},
		"things have changed":  {fleet.SiteStandby, []edit{created, func(_ *fleet.State, op *fleet.Operation) { op.Site.From.Epoch = 1 }}, " : done; the group is now standby at epoch 2"},
		"no loss was agreed":   {fleet.SiteClaiming, []edit{late, gone}, " : claiming; waiting for the other site's master to stop"},
		"all is here":          {fleet.SiteClaiming, []edit{holds(9), func(state *fleet.State, _ *fleet.Operation) { site(state, "n1").Whole = true }}, "choosing : choosing"},
		"home answers":         {fleet.SiteClaiming, []edit{loss}, " : claiming; waiting briefly"},
		"but sends nothing":    {fleet.SiteClaiming, []edit{loss, late}, "choosing : choosing"},
		"home is gone":         {fleet.SiteClaiming, []edit{loss, gone}, "choosing : choosing"},
		"the furthest":         {fleet.SiteChoosing, []edit{holds(8, 9, 9)}, "starting n2: starting"},
		"the preferred":        {fleet.SiteChoosing, []edit{holds(9, 9, 9), func(state *fleet.State, _ *fleet.Operation) { state.Spec.Spec.Groups[0].Prefer = "n3" }}, "starting n3"},
		"one has not reported": {fleet.SiteChoosing, []edit{holds(8, 9)}, " : choosing; waiting for n3 to report"},
		"for long":             {fleet.SiteChoosing, []edit{holds(8, 9), late}, "starting n2"},
		"less than announced":  {fleet.SiteChoosing, []edit{holds(7, 7), late}, " : choosing; no reporting server has the confirmed data"},
		"it serves":            {fleet.SiteStarting, nil, "active : done; n1 is the master, from offset 8; any later writes at the other site"},
		"no master yet":        {fleet.SiteStarting, []edit{late, func(state *fleet.State, _ *fleet.Operation) { site(state, "n1").Detached = true }}, " : starting; waiting for"},
		"too few sentinels": {fleet.SiteStarting, []edit{late, func(state *fleet.State, _ *fleet.Operation) {
			assesstest.SentinelOn(*state, "n1").Sentinel, assesstest.SentinelOn(*state, "n2").Site.Detached = nil, true
		}}, " : starting; waiting for a majority of sentinels to start"},
		"fenced meanwhile": {fleet.SiteFenced, nil, " : done; the group is now fenced"},
		"taken over":       {fleet.SiteClaiming, []edit{func(_ *fleet.State, op *fleet.Operation) { op.Site.To.Turn = 0 }}, " : done; a later promote"},
		"it follows":       {fleet.SiteDemoting, nil, "standby : done"},
		"not yet":          {fleet.SiteDemoting, []edit{gone}, " : demoting; waiting for a server to replicate"},
		"a failover":       {fleet.SiteStandby, []edit{created, func(_ *fleet.State, op *fleet.Operation) { op.Kind = fleet.OperationFailover }}, " : done; group main is not the active site"},
	} {
		state := assesstest.AtSite(stands(tc.state))
		op := operation.New("01", "me", state.Now, fleet.OperationSite, []string{"main"})
		op.Phase, op.Since = fleet.OperationPhase(fleet.SiteClaiming), state.Now
		if tc.state != fleet.SiteFenced {
			op.Phase = fleet.OperationPhase(tc.state)
		}
		op.Site = fleet.SiteOperation{From: stands(tc.state), To: stands(fleet.SiteClaiming), Least: fleet.SiteData{ReplID: "a", Offset: 8}}
		state.Operations = map[string]fleet.Operation{}
		for _, e := range tc.edits {
			e(&state, &op)
		}
		state.Operations[op.ID] = op
		s, due := kinds.All().Next(state, operation.Options{})
		if !due {
			t.Errorf("%s: no step", name)
			continue
		}
		var to fleet.Site
		for _, g := range s.Groups {
			to = g.Site
		}
		_, words, _ := strings.Cut(kinds.All().DescribeProgress(s.Operations[0]), ": ")
		if got := fmt.Sprintf("%s %s: %s", to.State, to.First, words); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: %s\nwant %s", name, got, tc.want)
		}
	}
	if why := drain.Refusals(assesstest.AtSite(stands(fleet.SiteStandby)), "n1", nil); len(why) != 1 || !strings.Contains(why[0], "not the active site") {
		t.Errorf("a drain of a standby's node: %q", why)
	}
}

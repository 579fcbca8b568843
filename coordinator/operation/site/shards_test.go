package site_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestEveryShardCounts checks that a phase of a cluster's promotion does not end while one shard lags.
func TestEveryShardCounts(t *testing.T) {
	for name, tc := range map[string]struct {
		state fleet.SiteState
		// last edits the report of each server of the last shard.
		last func(r *fleet.SiteReport)
		want string
	}{
		"all writes arrived": {fleet.SiteClaiming, func(*fleet.SiteReport) {}, "choosing"},
		"one shard lags":     {fleet.SiteClaiming, func(r *fleet.SiteReport) { r.Shard = nil }, "waiting for the other site's master"},
		"all are ready":      {fleet.SiteChoosing, func(*fleet.SiteReport) {}, "starting n"},
		"less than agreed":   {fleet.SiteChoosing, func(r *fleet.SiteReport) { r.Shard.Holds.Offset-- }, "shard 3: no reporting server has"},
		"slots are missing":  {fleet.SiteChoosing, func(r *fleet.SiteReport) { r.Shard.Slots = "" }, "no shard has the data of slots"},
		"all serve":          {fleet.SiteStarting, func(*fleet.SiteReport) {}, "active"},
		"one has no master":  {fleet.SiteStarting, func(r *fleet.SiteReport) { r.Detached = true }, "shard 3: waiting for"},
		"all follow":         {fleet.SiteDemoting, func(*fleet.SiteReport) {}, "standby"},
		"one has no link":    {fleet.SiteDemoting, func(r *fleet.SiteReport) { r.Link = false }, "shard 3: waiting for a server"},
	} {
		state, is := assesstest.HealthyCluster(3, 3, 1), fleet.Site{Epoch: 2, Turn: 1, State: tc.state}
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Site = is })
		op := operation.New("01", "me", state.Now, fleet.OperationClusterSite, []string{assesstest.Group})
		op.Phase, op.Since, op.Site.To = fleet.OperationPhase(tc.state), state.Now, is
		for _, shard := range assesstest.Layout(state).Shards {
			data := fleet.SiteData{ReplID: fmt.Sprint(shard.Number), Offset: 9}
			op.Site.Shards = append(op.Site.Shards, data)
			for _, member := range shard.Members {
				report := &fleet.SiteReport{Site: is, Link: true, Shard: &fleet.SiteShard{Whole: true, Holds: data, Slots: shard.Begins.String()}}
				if assesstest.At(state, member).Site = report; shard.Number == 3 {
					tc.last(report)
				}
			}
		}
		state.Operations = map[string]fleet.Operation{op.ID: op}
		s, _ := kinds.All().Next(state, operation.Options{})
		got := s.Operations[0].Waits
		for _, g := range s.Groups {
			got = string(g.Site.State) + " " + g.Site.First
		}
		if !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

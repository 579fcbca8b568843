package drain_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestDrainBesideSharedSentinels checks that all other shared sentinels must be able to vote,
// because a node has two of the six votes.
func TestDrainBesideSharedSentinels(t *testing.T) {
	const lost = "main: 3 of 6 dedicated and shared sentinels would be left, and a failover needs 4"
	for name, tc := range map[string]struct {
		edit func(to *town, third *fleet.InstanceReport)
		says string
	}{
		"all watch":           {func(*town, *fleet.InstanceReport) {}, ""},
		"one does not answer": {func(_ *town, third *fleet.InstanceReport) { third.Shared = nil }, lost},
		"one does not watch":  {func(_ *town, third *fleet.InstanceReport) { third.Shared = &fleet.SentinelReport{} }, lost},
		"only another group's does": {func(to *town, third *fleet.InstanceReport) {
			other := fleet.InstanceReport{Group: "other", Shared: third.Shared}
			third.Shared = nil
			assesstest.Edit(to.W, "n3", func(r *fleet.ReportRecord) { r.Report.Instances = append(r.Report.Instances, other) })
		}, lost},
		"an agent is gone": {func(to *town, _ *fleet.InstanceReport) {
			assesstest.Edit(to.W, "n3", func(r *fleet.ReportRecord) { r.Alive = false })
		}, lost},
	} {
		to, shared := newTown(t, fleet.Sentinel, 3, 0), &fleet.Shared{Joined: []string{"n1", "n2", "n3"}}
		for _, node := range shared.Joined {
			shared.Sentinels = append(shared.Sentinels, fleet.Member{Node: node})
			assesstest.SentinelOn(to.W, node).Shared = to.sentinel(node)
		}
		assesstest.EditGroup(to.W, func(g *fleet.Group) { g.Adopted = &fleet.Adoption{Shared: shared} })
		tc.edit(to, assesstest.SentinelOn(to.W, "n3"))
		if got := strings.Join(drain.Refusals(to.W, "n2", nil), ""); got != tc.says {
			t.Errorf("%s: %q, want %q", name, got, tc.says)
		}
	}
}

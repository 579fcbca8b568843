package admin

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestSharing checks that a group leaves shared sentinels only once its own are running, and that
// their clients are listed.
func TestSharing(t *testing.T) {
	state := adopttest.Shared()
	rec := adopt.Record(nil, "shop", adopt.All(state, adopt.Ask{Fleet: "shop"}).Groups[0], "sealed")
	state.Spec, state.Reports["n2"].Report.Foreign[1].Sentinel.Clients = &rec, []string{"192.0.2.50"}
	op := fleet.Operation{ID: "a", Kind: fleet.OperationUnshare, Groups: []string{"mymaster"}, Phase: adoption.Joining}
	state.Operations = map[string]fleet.Operation{"a": op}
	for group, want := range map[string]string{"": "are not all running yet", "mymastr": `"mymaster"`} {
		if _, err := sharedSentinels("shop", state, group); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", group, err, want)
		}
	}
	op.Phase = adoption.Sharing
	state.Operations["a"] = op
	l, err := sharedSentinels("shop", state, "mymaster")
	if err != nil || len(l.Groups) != 1 || l.Groups[0].Own[2] != adopttest.Addr("3", 26380) || len(l.Clients) != 1 {
		t.Errorf("%+v, %v", l, err)
	}
}

// TestLeaderAdopts checks that features unknown to version 0.1.0 are adopted only under a newer
// leader.
func TestLeaderAdopts(t *testing.T) {
	s := newSite(t)
	marked := func(i fleet.AdoptedInstance) []adopt.Finding {
		return []adopt.Finding{{Adoption: fleet.Adoption{Instances: []fleet.AdoptedInstance{i}}}}
	}
	socket := marked(fleet.AdoptedInstance{From: fleet.Origin{Socket: fleet.Socket{Path: "/s"}}})
	keepsGroupRecords(t, s.client, "old", fleet.KeysOf("old").Lease())
	keepsGroupRecords(t, s.client, "new", fleet.KeysOf("new").Lease(), fleet.KeysOf("new").GroupPrefixes())
	for name, tc := range map[string]struct {
		fleet   string
		found   []adopt.Finding
		refused bool
	}{
		"nothing new":      {"old", marked(fleet.AdoptedInstance{}), false},
		"a socket":         {"old", socket, true},
		"a host name":      {"old", marked(fleet.AdoptedInstance{Alias: "kv-1"}), true},
		"shared sentinels": {"old", []adopt.Finding{{Adoption: fleet.Adoption{Shared: &fleet.Shared{}}}}, true},
		"a later one":      {"new", socket, false},
	} {
		if err := requireAdoptionSupport(t.Context(), s.client, tc.fleet, tc.found); (err != nil) != tc.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

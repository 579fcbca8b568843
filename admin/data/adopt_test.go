package data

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

package inspect

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestAboutToServe(t *testing.T) {
	groups := map[string]fleet.Group{"old": {Phase: fleet.PhaseServing}, "new": {Phase: fleet.PhaseVerifying}}
	for _, c := range []struct {
		name   string
		leader *string
		only   []string
		want   bool
	}{
		{"all groups", new("n1"), nil, true},
		{"the new one", new("n1"), []string{"new"}, true},
		{"another one", new("n1"), []string{"old"}, false},
		{"no node would record it", new(""), nil, false},
		{"who leads is not known", nil, nil, false},
	} {
		if got := aboutToServe(fleet.State{Groups: groups, Leader: c.leader}, c.only); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

// TestWaitForAGroupThatGoes checks that a wait fails if its group is removed.
func TestWaitForAGroupThatGoes(t *testing.T) {
	t.Parallel()
	s := admintest.NewSite(t)
	admintest.StoreSpec(s)
	session := s.Session()
	state, err := session.Load(t.Context())
	errtest.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit)
	defer cancel()
	_, err = s.Consul.Txn(ctx, consul.Delete(s.Keys.Spec()))
	errtest.Must(t, err)
	if v, err := AwaitChecks(ctx, session, state, false, "main"); err == nil || !strings.Contains(err.Error(), `no group "main"`) {
		t.Errorf("%v, %+v", err, v)
	}
}

func TestStartupProgressIsBrief(t *testing.T) {
	failed := []fleet.Check{{Name: "roles"}}
	groups := []fleet.Assessment{
		{Name: "a", State: fleet.GroupStarting, Reason: "connection refused", Checks: failed},
		{Name: "b", State: fleet.GroupVerifying, Reason: "no quorum", Checks: failed},
		{Name: "c", State: fleet.GroupForming, Reason: "n3 has not reported", Checks: failed},
	}
	for brief, want := range map[bool][]string{
		true:  {"a: starting its instances", "b: verifying its health", "c: forming: n3 has not reported"},
		false: {"a: starting: connection refused", "b: verifying: no quorum", "c: forming: n3 has not reported"},
	} {
		if got := describeFailures(fleetstatus.Verdict{}, groups, nil, brief); !slices.Equal(got, want) {
			t.Errorf("brief %t: got %q, want %q", brief, got, want)
		}
	}
}

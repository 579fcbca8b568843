package rebuild

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestMergeNodeTimeout(t *testing.T) {
	const raised = fleet.Duration(time.Minute)
	state := at.HealthyCluster(6, 3, 1)
	merge(t, &state, lose(state, func(_ string, i *fleet.InstanceGoal) {
		c := *i.Cluster
		c.Cluster.NodeTimeout, i.Cluster, i.Settings = raised, &c, 1
	}))
	if spec, goal := state.Spec.Spec.Groups[0].Cluster, serverOn(state, "n1").Cluster.Cluster; spec.NodeTimeout != raised || goal.NodeTimeout != raised {
		t.Errorf("the spec has %+v, the goal %+v", spec, goal)
	}
}

func TestMergePolicies(t *testing.T) {
	rewrite := func(node string, epochs uint64) func(fleet.State) {
		return func(state fleet.State) {
			g := state.Goals[node]
			g.Node, g.Epoch = node, state.Goals["n1"].Epoch+epochs
			state.Goals[node] = g
		}
	}
	for name, tc := range map[string]struct {
		afterRestore func(fleet.State)
		taken        bool
	}{
		"nothing has changed":            {func(fleet.State) {}, true},
		"an unrelated goal is newer":     {rewrite("n9", 5), true},
		"another member's goal is newer": {rewrite("n2", 5), false},
		"the node's goal has branched":   {rewrite("n1", 1), false},
		"the spec omits the group":       {func(state fleet.State) { state.Spec.Spec.Groups = nil }, true},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		offers := lose(state, func(_ string, i *fleet.InstanceGoal) {
			i.OnDrift, i.Site = fleet.OnDriftRevert, fleet.SiteSpec{Servers: []string{"10.1.0.1"}}.Begins()
		})
		if tc.afterRestore(state); !tc.taken {
			offers = map[string]fleet.Recovery{"n1": offers["n1"]}
		}
		merge(t, &state, offers)
		if i := serverOn(state, "n1"); (i.OnDrift == fleet.OnDriftRevert) != tc.taken || (len(i.Others()) == 1) != tc.taken {
			t.Errorf("%s: on_drift is %q, the site %+v", name, i.OnDrift, i.Site)
		}
	}
}

func TestMergeSharedSentinels(t *testing.T) {
	joined := &fleet.Shared{Joined: []string{"n1", "n2", "n3"}}
	parting := &fleet.Shared{Joined: joined.Joined, Left: []string{"n1"}}
	for name, tc := range map[string]struct{ stored, offered, want *fleet.Shared }{
		"unchanged":                  {joined, joined, joined},
		"one has left":               {joined, parting, parting},
		"all have left":              {joined, nil, nil},
		"the offer is older":         {parting, joined, parting},
		"finished after the restore": {nil, joined, nil},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		at.EditGroup(state, func(g *fleet.Group) { g.Adopted = &fleet.Adoption{Shared: tc.stored} })
		state.Operations["old"] = fleet.Operation{ID: "old", Kind: fleet.OperationUnshare, Groups: []string{at.Group}, Phase: "sharing"}
		merge(t, &state, lose(state, func(_ string, i *fleet.InstanceGoal) { i.Shared = tc.offered }))
		if d := cmp.Diff(tc.want, serverOn(state, "n1").Shared); d != "" || state.Operations["old"].Refused != (tc.want != tc.stored) {
			t.Errorf("%s: operation %+v; %s", name, state.Operations["old"], d)
		}
	}
}

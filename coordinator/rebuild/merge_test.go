package rebuild

import (
	"maps"
	"slices"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newID() string { return "new" }

// commit writes the next plan's goals.
func commit(state fleet.State) {
	for _, g := range plan.Next(state, newID).Goals {
		g.Signature = "signed"
		state.Goals[g.Node], state.Control.Committed = g, g.Epoch
	}
}

// lose returns the offers of nodes that followed a later goal than state has, with each instance
// changed by edit.
func lose(state fleet.State, edit func(node string, i *fleet.InstanceGoal)) map[string]fleet.Recovery {
	commit(state)
	offers := map[string]fleet.Recovery{}
	for node, g := range state.Goals {
		g.Ancestors, g.Epoch, g.Signature, g.Instances = fleet.AncestorsOf(g), g.Epoch+5, "lost", slices.Clone(g.Instances)
		for i := range g.Instances {
			edit(node, &g.Instances[i])
		}
		g.Instances = slices.DeleteFunc(g.Instances, func(i fleet.InstanceGoal) bool { return i.ID == "" })
		offers[node] = fleet.Recovery{Node: node, FleetID: g.FleetID, Goal: g, Secrets: []fleet.Secret{sealed(at.Group, at.GroupID, 1, "s")}}
	}
	return offers
}

// merge carries out all steps and the plan after them. It returns the events as one text, and the undecided nodes.
func merge(t *testing.T, state *fleet.State, offers map[string]fleet.Recovery) (events string, undecided map[string]string) {
	t.Helper()
	for range 5 {
		s := Merge(*state, offers, newID)
		for _, g := range s.Groups {
			state.Groups[g.Name] = g
		}
		for _, op := range s.Operations {
			state.Operations[op.ID] = op
		}
		for _, name := range s.Remove {
			delete(state.Groups, name)
		}
		if s.Spec != nil {
			state.Spec = s.Spec
		}
		for _, e := range s.Events {
			events += e.What + ": " + e.Why + "\n"
		}
		if len(s.Events) > 0 {
			continue
		}
		maps.Copy(state.Goals, goalsOf(s.Goals))
		commit(*state)
		for node, offer := range offers {
			if omits := state.Goals[node].Omits(offer.Goal); omits != (s.Undecided[node] != "") {
				t.Errorf("the goal of %s omits its offer: %v; undecided: %q", node, omits, s.Undecided[node])
			}
		}
		return events, s.Undecided
	}
	t.Fatalf("the merge does not end:\n%s", events)
	return "", nil
}

func serverOn(state fleet.State, node string) fleet.InstanceGoal {
	return state.Goals[node].Instances[0]
}

func TestMergeScaleOut(t *testing.T) {
	state := at.HealthyCluster(8, 3, 1)
	commit(state)
	later := at.HealthyCluster(8, 4, 1)
	at.Layout(later).Change = 1
	state.Operations["old"] = fleet.Operation{ID: "old", Kind: fleet.OperationReshard, Groups: []string{at.Group}, Phase: fleet.OperationMoving}
	events, _ := merge(t, &state, lose(later, func(string, *fleet.InstanceGoal) {}))
	if len(at.Layout(state).Shards) != 4 || state.Spec.Spec.Groups[0].Shards != 4 || !state.Operations["old"].Refused || !strings.Contains(events, "cluster rebalance main") {
		t.Errorf("layout %+v, operation %+v, events:\n%s", at.Layout(state), state.Operations["old"], events)
	}
	for _, member := range at.Layout(later).Members() {
		if got := plan.Servers(state, state.Groups[at.Group], member.Node); len(got) != 1 || got[0].Cluster.ID != member.ID {
			t.Errorf("%s is to run %+v", member.Name(), got)
		}
	}
}

func TestMergeMembers(t *testing.T) {
	state := at.Healthy(fleet.Sentinel, 4)
	commit(state)
	offers := lose(at.Healthy(fleet.Sentinel, 3), func(_ string, i *fleet.InstanceGoal) { i.Change = 1 })
	merge(t, &state, offers)
	if got := state.Spec.Spec.Groups[0].Nodes; len(got) != 3 || serverOn(state, "n4").Assigned != fleet.Held || len(serverOn(state, "n1").Sentinels) != 3 {
		t.Errorf("the spec has %v, n4 %+v, n1 %+v", got, serverOn(state, "n4"), serverOn(state, "n1"))
	}
}

func TestMergeSettingsEngineAndTLS(t *testing.T) {
	state := at.Healthy(fleet.Sentinel, 3)
	offers := lose(state, func(_ string, i *fleet.InstanceGoal) {
		i.Engine, i.Upgrade, i.Restart, i.TLS = fleet.EngineValkey, 2, 2, fleet.TLSMode{Stage: fleet.TLSOn, Step: 5, Shift: fleet.TLSOffset}
		if i.Kind == fleet.KindRedis {
			i.Settings, i.Config = 2, fleet.Directives{"timeout": {"9"}}
		}
	})
	delete(offers, "n3")
	at.Silence(state, "n3")
	merge(t, &state, offers)
	if g := state.Spec.Spec.Groups[0]; g.Engine != fleet.EngineValkey || g.Config.Value("timeout") != "9" || g.TLS != fleet.TLSOn {
		t.Errorf("the spec is %+v", g)
	}
	for node := range state.Goals {
		if i := serverOn(state, node); i.Engine != fleet.EngineValkey || i.Config.Value("timeout") != "9" || i.TLS.Stage != fleet.TLSOn {
			t.Errorf("%s is to run %+v", node, i)
		}
	}
}

func TestMergeDoesNotSpreadAnUnfinishedRollout(t *testing.T) {
	state := at.Healthy(fleet.Sentinel, 3)
	events, _ := merge(t, &state, lose(state, func(node string, i *fleet.InstanceGoal) {
		if node == "n2" && i.Kind == fleet.KindRedis {
			i.Settings, i.Restart, i.Config = 1, 1, fleet.Directives{"databases": {"1"}}
		}
	}))
	if i := serverOn(state, "n1"); i.Restart != 0 || i.Config.Value("databases") != "" || !strings.Contains(events, "a rollout is unfinished") {
		t.Errorf("n1 is to run %+v; events:\n%s", i, events)
	}
	if i := serverOn(state, "n2"); i.Restart != 1 || i.Settings != 1 || !slices.Equal(i.Unset, []string{"databases"}) {
		t.Errorf("the canary is to run %+v", i)
	}
}

func TestMergeSecret(t *testing.T) {
	state := at.Healthy(fleet.Sentinel, 3)
	offers := lose(state, func(_ string, i *fleet.InstanceGoal) { i.SecretVersion = 4 })
	offers["n2"].Secrets[0] = sealed(at.Group, at.GroupID, 4, "rotated")
	if s := Merge(state, offers, newID); len(s.Secrets) != 1 || s.Secrets[0].Sealed != "rotated" || s.Groups[0].CredentialsVersion != 4 {
		t.Errorf("the step is %+v", s)
	}
}

func TestMergeKeepsWhatChangedAfterTheRestore(t *testing.T) {
	state := at.Healthy(fleet.Sentinel, 3)
	offers := lose(state, func(_ string, i *fleet.InstanceGoal) { i.Settings, i.Config = 1, fleet.Directives{"timeout": {"1"}} })
	at.EditGroup(state, func(g *fleet.Group) {
		g.Settings = &fleet.Settings{Change: 2, Config: fleet.Directives{"timeout": {"2"}}}
	})
	commit(state)
	if events, _ := merge(t, &state, map[string]fleet.Recovery{"n3": offers["n3"]}); events != "" || serverOn(state, "n3").Config.Value("timeout") != "2" {
		t.Errorf("n3 is to run %+v; events:\n%s", serverOn(state, "n3"), events)
	}
}

func TestMergeAddedGroup(t *testing.T) {
	offers := lose(at.Healthy(fleet.Sentinel, 3), func(string, *fleet.InstanceGoal) {})
	state := at.Fresh(fleet.Sentinel, 3)
	state.Control, state.Spec = &fleet.Control{FleetID: at.FleetID}, nil
	at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.Epoch = 99 })
	if _, undecided := merge(t, &state, map[string]fleet.Recovery{"n1": offers["n1"]}); len(state.Groups) > 0 || !strings.Contains(undecided["n1"], "n3 has a newer goal") {
		t.Fatalf("groups %v, undecided %v", state.Groups, undecided)
	}
	merge(t, &state, offers)
	if i := serverOn(state, "n2"); state.Groups[at.Group].ID != at.GroupID || len(state.Spec.Spec.Groups) != 1 || i.Assigned != fleet.Running || i.Seed != nil {
		t.Errorf("groups %v, n2 is to run %+v", state.Groups, i)
	}
}

func TestMergeRemovedGroup(t *testing.T) {
	drop := func(_ string, i *fleet.InstanceGoal) { i.ID = "" }
	t.Run("finished", func(t *testing.T) {
		state := at.Healthy(fleet.Sentinel, 3)
		merge(t, &state, lose(state, drop))
		if len(state.Groups)+len(state.Spec.Spec.Groups) > 0 || len(plan.Servers(state, fleet.Group{ID: at.GroupID, Name: at.Group}, "n1")) > 0 {
			t.Errorf("groups %v, goals %v", state.Groups, state.Goals)
		}
	})
	for _, phase := range []fleet.OperationPhase{fleet.OperationDone, fleet.OperationRunning} {
		t.Run("created again, and the removal is "+string(phase), func(t *testing.T) {
			state := at.Healthy(fleet.Sentinel, 3)
			offers := lose(state, func(_ string, i *fleet.InstanceGoal) { i.GroupID = "second" })
			offers["n1"].Secrets[0].GroupID = "second"
			state.Operations["old"] = fleet.Operation{ID: "old", Kind: fleet.OperationRemove, Groups: []string{at.Group}, Phase: phase}
			merge(t, &state, offers)
			if i := serverOn(state, "n1"); state.Groups[at.Group].ID != "second" || i.GroupID != "second" || i.Assigned != fleet.Running {
				t.Errorf("groups %v, n1 is to run %+v", state.Groups, i)
			}
		})
	}
	t.Run("unconfirmed", func(t *testing.T) {
		state := at.Healthy(fleet.Sentinel, 3)
		offers := lose(state, drop)
		delete(offers, "n3")
		at.Silence(state, "n3")
		if _, undecided := merge(t, &state, offers); len(state.Groups) != 1 || !strings.Contains(undecided["n1"], "redfleet group remove main") {
			t.Errorf("groups %v, undecided %v", state.Groups, undecided)
		}
	})
	t.Run("a cluster of which only the replicas were stopped", func(t *testing.T) {
		state := at.HealthyCluster(3, 3, 1)
		merge(t, &state, lose(state, func(_ string, i *fleet.InstanceGoal) {
			if i.Addr.Port != 6379 {
				i.Assigned, i.Removed = fleet.Held, true
			}
		}))
		if state.Operations["new"].Paused == "" || serverOn(state, "n1").Assigned != fleet.Running {
			t.Errorf("operations %v, goals %v", state.Operations, state.Goals)
		}
	})
	t.Run("unfinished", func(t *testing.T) {
		state := at.Healthy(fleet.Sentinel, 3)
		offers := lose(state, func(node string, i *fleet.InstanceGoal) {
			if node != "n1" {
				i.Assigned, i.Removed = fleet.Held, true
			}
		})
		if p := Make(Found{Offers: offers}); len(p.Unfinished[at.Group]) != 1 || !strings.Contains(p.Unfinished[at.Group][0], "group remove main") {
			t.Errorf("recover reports %v", p.Unfinished)
		}
		merge(t, &state, offers)
		if state.Operations["new"].Paused == "" || serverOn(state, "n1").Assigned != fleet.Running || !serverOn(state, "n2").Removed {
			t.Errorf("operations %v, goals %v", state.Operations, state.Goals)
		}
	})
}

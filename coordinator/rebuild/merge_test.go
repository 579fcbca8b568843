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
func commit(w fleet.State) {
	for _, g := range plan.Next(w, newID).Goals {
		g.Signature = "signed"
		w.Goals[g.Node], w.Control.Committed = g, g.Epoch
	}
}

// lose returns the offers of nodes that followed a later goal than w has, with each instance
// changed by edit.
func lose(w fleet.State, edit func(node string, i *fleet.InstanceGoal)) map[string]fleet.Recovery {
	commit(w)
	offers := map[string]fleet.Recovery{}
	for node, g := range w.Goals {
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
func merge(t *testing.T, w *fleet.State, offers map[string]fleet.Recovery) (events string, undecided map[string]string) {
	t.Helper()
	for range 5 {
		s := Merge(*w, offers, newID)
		for _, g := range s.Groups {
			w.Groups[g.Name] = g
		}
		for _, r := range s.Requests {
			w.Requests[r.ID] = r
		}
		for _, name := range s.Remove {
			delete(w.Groups, name)
		}
		if s.Spec != nil {
			w.Spec = s.Spec
		}
		for _, e := range s.Events {
			events += e.What + ": " + e.Why + "\n"
		}
		if len(s.Events) > 0 {
			continue
		}
		maps.Copy(w.Goals, goalsOf(s.Goals))
		commit(*w)
		for node, o := range offers {
			if omits := w.Goals[node].Omits(o.Goal); omits != (s.Undecided[node] != "") {
				t.Errorf("the goal of %s omits its offer: %v; undecided: %q", node, omits, s.Undecided[node])
			}
		}
		return events, s.Undecided
	}
	t.Fatalf("the merge does not end:\n%s", events)
	return "", nil
}

func serverOn(w fleet.State, node string) fleet.InstanceGoal { return w.Goals[node].Instances[0] }

func TestMergeScaleOut(t *testing.T) {
	w := at.HealthyCluster(8, 3, 1)
	commit(w)
	later := at.HealthyCluster(8, 4, 1)
	at.Layout(later).Change = 1
	w.Requests["old"] = fleet.Operation{ID: "old", Kind: fleet.OperationReshard, Groups: []string{at.Group}, Phase: fleet.OperationMoving}
	events, _ := merge(t, &w, lose(later, func(string, *fleet.InstanceGoal) {}))
	if len(at.Layout(w).Shards) != 4 || w.Spec.Spec.Groups[0].Shards != 4 || !w.Requests["old"].Refused || !strings.Contains(events, "cluster rebalance main") {
		t.Errorf("layout %+v, operation %+v, events:\n%s", at.Layout(w), w.Requests["old"], events)
	}
	for _, seat := range at.Layout(later).Members() {
		if got := plan.Servers(w, w.Groups[at.Group], seat.Node); len(got) != 1 || got[0].Cluster.ID != seat.ID {
			t.Errorf("%s is to run %+v", seat.Name(), got)
		}
	}
}

func TestMergeMembers(t *testing.T) {
	w := at.Healthy(fleet.Sentinel, 4)
	commit(w)
	offers := lose(at.Healthy(fleet.Sentinel, 3), func(_ string, i *fleet.InstanceGoal) { i.Change = 1 })
	merge(t, &w, offers)
	if got := w.Spec.Spec.Groups[0].Nodes; len(got) != 3 || serverOn(w, "n4").Assigned != fleet.Held || len(serverOn(w, "n1").Sentinels) != 3 {
		t.Errorf("the spec has %v, n4 %+v, n1 %+v", got, serverOn(w, "n4"), serverOn(w, "n1"))
	}
}

func TestMergeSettingsEngineAndTLS(t *testing.T) {
	w := at.Healthy(fleet.Sentinel, 3)
	offers := lose(w, func(_ string, i *fleet.InstanceGoal) {
		i.Engine, i.Upgrade, i.Restart, i.TLS = fleet.EngineValkey, 2, 2, fleet.TLSMode{Stage: fleet.TLSOn, Step: 5, Shift: fleet.TLSOffset}
		if i.Kind == fleet.KindRedis {
			i.Settings, i.Config = 2, fleet.Directives{"timeout": {"9"}}
		}
	})
	delete(offers, "n3")
	at.Silence(w, "n3")
	merge(t, &w, offers)
	if g := w.Spec.Spec.Groups[0]; g.Engine != fleet.EngineValkey || g.Config.Value("timeout") != "9" || g.TLS != fleet.TLSOn {
		t.Errorf("the spec is %+v", g)
	}
	for node := range w.Goals {
		if i := serverOn(w, node); i.Engine != fleet.EngineValkey || i.Config.Value("timeout") != "9" || i.TLS.Stage != fleet.TLSOn {
			t.Errorf("%s is to run %+v", node, i)
		}
	}
}

func TestMergeDoesNotSpreadAnUnfinishedRollout(t *testing.T) {
	w := at.Healthy(fleet.Sentinel, 3)
	events, _ := merge(t, &w, lose(w, func(node string, i *fleet.InstanceGoal) {
		if node == "n2" && i.Kind == fleet.KindRedis {
			i.Settings, i.Restart, i.Config = 1, 1, fleet.Directives{"databases": {"1"}}
		}
	}))
	if i := serverOn(w, "n1"); i.Restart != 0 || i.Config.Value("databases") != "" || !strings.Contains(events, "a rollout is unfinished") {
		t.Errorf("n1 is to run %+v; events:\n%s", i, events)
	}
	if i := serverOn(w, "n2"); i.Restart != 1 || i.Settings != 1 || !slices.Equal(i.Unset, []string{"databases"}) {
		t.Errorf("the canary is to run %+v", i)
	}
}

func TestMergeSecret(t *testing.T) {
	w := at.Healthy(fleet.Sentinel, 3)
	offers := lose(w, func(_ string, i *fleet.InstanceGoal) { i.SecretVersion = 4 })
	offers["n2"].Secrets[0] = sealed(at.Group, at.GroupID, 4, "rotated")
	if s := Merge(w, offers, newID); len(s.Secrets) != 1 || s.Secrets[0].Sealed != "rotated" || s.Groups[0].CredentialsVersion != 4 {
		t.Errorf("the step is %+v", s)
	}
}

func TestMergeKeepsWhatChangedAfterTheRestore(t *testing.T) {
	w := at.Healthy(fleet.Sentinel, 3)
	offers := lose(w, func(_ string, i *fleet.InstanceGoal) { i.Settings, i.Config = 1, fleet.Directives{"timeout": {"1"}} })
	at.EditGroup(w, func(g *fleet.Group) {
		g.Settings = &fleet.Settings{Change: 2, Config: fleet.Directives{"timeout": {"2"}}}
	})
	commit(w)
	if events, _ := merge(t, &w, map[string]fleet.Recovery{"n3": offers["n3"]}); events != "" || serverOn(w, "n3").Config.Value("timeout") != "2" {
		t.Errorf("n3 is to run %+v; events:\n%s", serverOn(w, "n3"), events)
	}
}

func TestMergeAddedGroup(t *testing.T) {
	offers := lose(at.Healthy(fleet.Sentinel, 3), func(string, *fleet.InstanceGoal) {})
	w := at.Fresh(fleet.Sentinel, 3)
	w.Control, w.Spec = &fleet.Control{FleetID: at.FleetID}, nil
	at.Edit(w, "n3", func(r *fleet.ReportRecord) { r.Report.Epoch = 99 })
	if _, undecided := merge(t, &w, map[string]fleet.Recovery{"n1": offers["n1"]}); len(w.Groups) > 0 || !strings.Contains(undecided["n1"], "n3 has a newer goal") {
		t.Fatalf("groups %v, undecided %v", w.Groups, undecided)
	}
	merge(t, &w, offers)
	if i := serverOn(w, "n2"); w.Groups[at.Group].ID != at.GroupID || len(w.Spec.Spec.Groups) != 1 || i.Assigned != fleet.Running || i.Seed != nil {
		t.Errorf("groups %v, n2 is to run %+v", w.Groups, i)
	}
}

func TestMergeRemovedGroup(t *testing.T) {
	drop := func(_ string, i *fleet.InstanceGoal) { i.ID = "" }
	t.Run("finished", func(t *testing.T) {
		w := at.Healthy(fleet.Sentinel, 3)
		merge(t, &w, lose(w, drop))
		if len(w.Groups)+len(w.Spec.Spec.Groups) > 0 || len(plan.Servers(w, fleet.Group{ID: at.GroupID, Name: at.Group}, "n1")) > 0 {
			t.Errorf("groups %v, goals %v", w.Groups, w.Goals)
		}
	})
	for _, phase := range []fleet.OperationPhase{fleet.OperationDone, fleet.OperationRunning} {
		t.Run("created again, and the removal is "+string(phase), func(t *testing.T) {
			w := at.Healthy(fleet.Sentinel, 3)
			offers := lose(w, func(_ string, i *fleet.InstanceGoal) { i.GroupID = "second" })
			offers["n1"].Secrets[0].GroupID = "second"
			w.Requests["old"] = fleet.Operation{ID: "old", Kind: fleet.OperationRemove, Groups: []string{at.Group}, Phase: phase}
			merge(t, &w, offers)
			if i := serverOn(w, "n1"); w.Groups[at.Group].ID != "second" || i.GroupID != "second" || i.Assigned != fleet.Running {
				t.Errorf("groups %v, n1 is to run %+v", w.Groups, i)
			}
		})
	}
	t.Run("unconfirmed", func(t *testing.T) {
		w := at.Healthy(fleet.Sentinel, 3)
		offers := lose(w, drop)
		delete(offers, "n3")
		at.Silence(w, "n3")
		if _, undecided := merge(t, &w, offers); len(w.Groups) != 1 || !strings.Contains(undecided["n1"], "redfleet group remove main") {
			t.Errorf("groups %v, undecided %v", w.Groups, undecided)
		}
	})
	t.Run("a cluster of which only the replicas were stopped", func(t *testing.T) {
		w := at.HealthyCluster(3, 3, 1)
		merge(t, &w, lose(w, func(_ string, i *fleet.InstanceGoal) {
			if i.Addr.Port != 6379 {
				i.Assigned, i.Removed = fleet.Held, true
			}
		}))
		if w.Requests["new"].Paused == "" || serverOn(w, "n1").Assigned != fleet.Running {
			t.Errorf("operations %v, goals %v", w.Requests, w.Goals)
		}
	})
	t.Run("unfinished", func(t *testing.T) {
		w := at.Healthy(fleet.Sentinel, 3)
		offers := lose(w, func(node string, i *fleet.InstanceGoal) {
			if node != "n1" {
				i.Assigned, i.Removed = fleet.Held, true
			}
		})
		if p := Make(Found{Offers: offers}); len(p.Unfinished[at.Group]) != 1 || !strings.Contains(p.Unfinished[at.Group][0], "group remove main") {
			t.Errorf("recover reports %v", p.Unfinished)
		}
		merge(t, &w, offers)
		if w.Requests["new"].Paused == "" || serverOn(w, "n1").Assigned != fleet.Running || !serverOn(w, "n2").Removed {
			t.Errorf("operations %v, goals %v", w.Requests, w.Goals)
		}
	})
}

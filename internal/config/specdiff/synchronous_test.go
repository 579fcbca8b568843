package specdiff

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

func withLevel(state fleet.State, level fleet.Durability) fleet.Spec {
	next := state.Spec.Spec.WithDefaults()
	next.Groups[0].Durability = level
	return next.WithDefaults()
}

func proxyOf(group string) fleet.ProxyRecord {
	return fleet.ProxyRecord{Alive: true, Report: fleet.ProxyReport{Groups: []fleet.ProxyGroup{{Group: group}}}}
}

func readyForSynchronous() fleet.State {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	for _, g := range plan.Next(state, nil).Goals {
		state.Goals[g.Node] = g
	}
	state.Proxies = map[string]fleet.ProxyRecord{"app": proxyOf(assesstest.Group), "stopped": {}}
	return state
}

// planLevel plans with an engine that can change every directive live.
func planLevel(t *testing.T, state fleet.State, next fleet.Spec) Plan {
	t.Helper()
	p := Compare(next, state, plan.DeployedSpecs(state))
	p.RefuseSynchronous(state, next, LacksProxy)
	p.ValidateSettings(t.Context(), state, func(_ context.Context, _ string, configs ...fleet.Directives) (all []engine.Verdict, _ error) {
		for _, config := range configs {
			v := engine.Verdict{Settings: map[string]engine.Setting{}}
			for name := range config {
				v.Settings[name] = engine.Setting{Name: name, Value: config.Value(name), Live: true}
			}
			all = append(all, v)
		}
		return all, nil
	}, nil)
	return p
}

// TestSynchronousRefusals checks each reason against turning the level on, and that none applies to keeping or lowering it.
func TestSynchronousRefusals(t *testing.T) {
	t.Parallel()
	adopted := func(a fleet.Adoption) func(fleet.State) {
		return func(s fleet.State) { assesstest.EditGroup(s, func(g *fleet.Group) { g.Adopted = &a }) }
	}
	for want, edit := range map[string]func(fleet.State){
		"needs a proxy":            func(s fleet.State) { delete(s.Proxies, "app") },
		"none is running for this": func(s fleet.State) { s.Proxies["app"] = proxyOf("other") },
		"Redis 6 is on n2":         func(s fleet.State) { assesstest.Redis(s, "n2").Redis.Version = "6.2.6" },
		"n1 is not reporting":      func(s fleet.State) { assesstest.Kill(s, "n1"); assesstest.Silence(s, "n1", "n2") },
		"off on n2":                func(s fleet.State) { s.Goals["n2"].Instances[0].Config = fleet.Directives{"appendonly": {"no"}} },
		"off on n3":                func(s fleet.State) { assesstest.Redis(s, "n3").Redis.Drift = []string{"appendonly"} },
		"change the members first": func(s fleet.State) { delete(s.Goals, "n3") },
		"--leave-shared":           adopted(fleet.Adoption{Shared: &fleet.Shared{}}),
		"to have moved":            adopted(fleet.Adoption{Instances: []fleet.AdoptedInstance{{Node: "n1"}}}),
	} {
		state := readyForSynchronous()
		edit(state)
		on := withLevel(state, fleet.Synchronous)
		if p := planLevel(t, state, on); !strings.Contains(fmt.Sprint(p.Refused), want) {
			t.Errorf("got %q, want %q", p.Refused, want)
		}
		state.Spec.Spec = on
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Settings = &fleet.Settings{Config: on.Groups[0].WithDurability()} })
		kept, lowered := planLevel(t, state, on), planLevel(t, state, withLevel(state, fleet.Acknowledged))
		if len(kept.Refused)+len(lowered.Refused) > 0 || lowered.Set[0].Changes[0].String() != "durability acknowledged, was synchronous" {
			t.Errorf("%s: keeping is refused with %q, lowering with %q; the changes are %+v", want, kept.Refused, lowered.Refused, lowered.Set)
		}
	}
}

func TestPlanNamesSynchronous(t *testing.T) {
	t.Parallel()
	state := readyForSynchronous()
	on := withLevel(state, fleet.Synchronous)
	lines := fmt.Sprint(planLevel(t, state, on).Lines(state, nil))
	if !strings.HasPrefix(lines, "[main n1,n2,n3 durability: fast → synchronous (live)") || strings.Contains(lines, levelMarker) {
		t.Errorf("the plan is %s", lines)
	}
	on.Groups[0] = Folded(on.Groups[0])
	if p := planLevel(t, state, on); !strings.Contains(fmt.Sprint(p.Refused), "is reserved") {
		t.Errorf("with the marker in config: %q", p.Refused)
	}
}

func TestNewSynchronousGroupNeedsOnlyAProxy(t *testing.T) {
	t.Parallel()
	next := withLevel(readyForSynchronous(), fleet.Synchronous)
	for _, alive := range []bool{false, true} {
		state := fleet.State{Proxies: map[string]fleet.ProxyRecord{"app": {Alive: alive}}}
		if p := planLevel(t, state, next); (len(p.Refused) == 0) != alive {
			t.Errorf("proxy alive %t: %q", alive, p.Refused)
		}
	}
}

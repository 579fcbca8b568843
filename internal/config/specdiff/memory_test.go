package specdiff

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// inBytes is a Validator for directives that are sizes or numbers.
func inBytes(_ context.Context, _ string, configs ...fleet.Directives) (verdicts []engine.Verdict, _ error) {
	for _, config := range configs {
		v := engine.Verdict{Settings: map[string]engine.Setting{}}
		for name := range config {
			size, _ := redisconf.Size(config.Value(name))
			v.Settings[name] = engine.Setting{Name: name, Value: fmt.Sprint(size), Live: true}
		}
		verdicts = append(verdicts, v)
	}
	return verdicts, nil
}

func TestMemoryInAPlan(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	limit := func(size string) fleet.Directives { return fleet.Directives{"maxmemory": {size}} }
	hz := fleet.Directives{"hz": {"20"}}
	for name, tc := range map[string]struct {
		chosen                      int64
		was, next                   fleet.Directives
		isNew, oldLeader            bool
		changes, refused, note      string
		warning                     string
		needsConfirmation, noChange bool
	}{
		"the same file":           {chosen: 4 * gib, noChange: true},
		"another directive":       {chosen: 4 * gib, next: hz, changes: "[hz 20]"},
		"a lower limit":           {chosen: 4 * gib, next: limit("1gb"), changes: "[maxmemory 1gb, was 4gb]", needsConfirmation: true},
		"no limit":                {chosen: 4 * gib, next: limit("0"), changes: "[maxmemory 0, was 4gb]"},
		"back to the chosen one":  {chosen: 4 * gib, was: limit("6gb"), changes: "[maxmemory 4gb, was 6gb]", needsConfirmation: true},
		"a smaller node joined":   {chosen: 16 * gib, next: hz, changes: "[hz 20]", warning: `lower it with maxmemory = "4096mb"`},
		"an existing group":       {noChange: true, note: `set maxmemory = "4096mb"`},
		"one that wants none":     {was: limit("0"), next: limit("0"), noChange: true},
		"all of the memory":       {was: limit("1gb"), next: limit("8gb"), changes: "[maxmemory 8gb, was 1gb]"},
		"raised beyond the node":  {was: limit("1gb"), next: limit("9gb"), refused: "does not fit on n1, which has 8.0 GiB"},
		"a first limit beyond it": {next: limit("9gb"), refused: "does not fit"},
		"lowered but beyond it":   {was: limit("20gb"), next: limit("9gb"), changes: "[maxmemory 9gb, was 20gb]", needsConfirmation: true},
		"a new group":             {isNew: true, note: "will be limited to half"},
		"a new group beyond it":   {isNew: true, next: limit("9gb"), refused: "does not fit"},
		"a new group under 0.6.0": {isNew: true, oldLeader: true, warning: "chooses no memory limit"},
		"a change under 0.6.0":    {chosen: 4 * gib, oldLeader: true, next: hz, refused: "would remove the group's chosen memory limit"},
		"the same file, 0.6.0":    {chosen: 4 * gib, oldLeader: true, noChange: true},
		"a limit under 0.6.0":     {chosen: 4 * gib, oldLeader: true, next: limit("5gb"), changes: "[maxmemory 5gb, was 4gb]"},
	} {
		t.Run(name, func(t *testing.T) {
			state := assesstest.Healthy(fleet.Sentinel, 3)
			state.OldLeader = tc.oldLeader
			g := state.Spec.Spec.Groups[0]
			state.Spec.Spec.Groups[0].Config = tc.was
			assesstest.EditGroup(state, func(g *fleet.Group) { g.MemoryLimit = tc.chosen })
			for node, goal := range state.Goals {
				goal.Instances[0].Config = tc.was.WithChosenMemory(tc.chosen)
				assesstest.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.Memory = 8 * gib })
			}
			for node, goal := range state.Goals { // sentinels as deployed
				for i := range goal.Instances {
					goal.Instances[i].Monitor = new(g.Monitor())
				}
				state.Goals[node] = goal
			}
			if tc.isNew {
				state.Spec, state.Groups, state.Goals = nil, nil, nil
				for node := range state.Reports {
					assesstest.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.Instances = nil })
				}
			}
			g.Config = tc.next
			next := fleet.Spec{Fleet: fleet.FleetSpec{Name: assesstest.Fleet}, Groups: []fleet.GroupSpec{g}}
			p := Compare(next, state, plan.DeployedSpecs(state))
			p.ValidateSettings(t.Context(), state, inBytes, nil)
			var changes string
			var evicts bool
			for _, s := range p.Set {
				changes, evicts = fmt.Sprint(s.Changes), s.Evicts != ""
			}
			if changes != tc.changes || evicts != tc.needsConfirmation {
				t.Errorf("the changes are %q, and need confirmation: %t", changes, evicts)
			}
			for want, got := range map[*string][]string{
				&tc.refused: p.Refused, &tc.note: p.MemoryNotes(state, next), &tc.warning: p.MemoryWarnings(state, next),
			} {
				if text := strings.Join(got, "; "); !strings.Contains(text, *want) || *want == "" && text != "" {
					t.Errorf("got %q, want %q", text, *want)
				}
			}
			if _, changed, _ := Record(state.Spec, next, p, nil, nil); tc.refused == "" && changed == tc.noChange {
				t.Errorf("the spec is written: %t", changed)
			}
		})
	}
}

package plan

import (
	"slices"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// rollingChange is the number of the change that a rollingGroup rolls out.
const rollingChange = 2

// rollingGroup is a healthy group on Redis 7.0, with master n1 and replicas n2 and n3, at the start of a rollout.
type rollingGroup struct {
	fleet.State
	settings *fleet.Settings
}

// rollingStep is something that has happened to a rollingGroup.
type rollingStep func(rollingGroup)

func newRollingGroup(steps ...rollingStep) rollingGroup {
	g := rollingGroup{at.Healthy(fleet.Sentinel, 3), &fleet.Settings{
		Change: rollingChange, Request: "rollout", Config: fleet.Directives{"hz": {"20"}}, Rolling: &fleet.Rolling{},
	}}
	at.EditGroup(g.State, func(rec *fleet.Group) { rec.Settings = g.settings })
	for node := range g.Reports {
		at.Edit(g.State, node, func(r *fleet.ReportRecord) {
			r.Report.Engines = []fleet.EngineReport{{Name: fleet.EngineRedis, Version: "7.0.15"}}
		})
		g.server(node).Version, g.server(node).ReplicaPriority = "7.0.15", 100
	}
	for _, step := range steps {
		step(g)
	}
	return g
}

func (g rollingGroup) goal(node string) *fleet.InstanceGoal  { return &g.Goals[node].Instances[0] }
func (g rollingGroup) server(node string) *fleet.RedisReport { return at.Redis(g.State, node).Redis }

// nodesWhere lists the nodes whose server's next goal satisfies such.
func (g rollingGroup) nodesWhere(such func(node string, next fleet.InstanceGoal) bool) string {
	var found []string
	for _, node := range nodes(g.Goals) {
		next := fleet.InstanceGoal{ID: at.ServerID()}
		withSettings(&next, g.State, fleet.GroupSpec{}, g.Groups[at.Group], node)
		if such(node, next) {
			found = append(found, node)
		}
	}
	return strings.Join(found, " ")
}

func addsModule(g rollingGroup) {
	g.settings.Config, g.settings.Rolling.Modules = fleet.Directives{fleet.LoadModule: {"bloom"}}, true
}

// toldToRestart puts the change into a server's goal.
func toldToRestart(node string) rollingStep {
	return func(g rollingGroup) {
		goal := g.goal(node)
		goal.Config, goal.Settings, goal.Restart = g.settings.Config, rollingChange, rollingChange
	}
}

func restartedWithChange(node string) rollingStep {
	return func(g rollingGroup) { toldToRestart(node)(g); g.server(node).Settings = rollingChange }
}

func serverStopped(node string) rollingStep {
	return func(g rollingGroup) { at.Redis(g.State, node).Redis = nil }
}

func agentOffline(node string) rollingStep {
	return func(g rollingGroup) { at.Edit(g.State, node, func(r *fleet.ReportRecord) { r.Alive = false }) }
}

// TestRolloutOutOfTurn checks which replica gets a change early: one that the rollout would otherwise wait for, and
// only one at a time (promise one-at-a-time).
func TestRolloutOutOfTurn(t *testing.T) {
	t.Parallel()
	type steps = []rollingStep
	var (
		n2Skipped   = func(g rollingGroup) { g.server("n2").Skipped = true }
		n3Skipped   = func(g rollingGroup) { g.server("n3").Skipped = true }
		paused      = func(g rollingGroup) { g.Operations["rollout"] = fleet.Operation{Paused: "by an operator"} }
		halted      = func(g rollingGroup) { g.Operations["rollout"] = fleet.Operation{Halted: true} }
		n2sTurn     = func(g rollingGroup) { g.settings.Rolling.Given = []string{"n2"} }
		n2Syncs     = func(g rollingGroup) { g.server("n2").Link = "down" }
		n3Syncs     = func(g rollingGroup) { g.server("n3").Link, g.server("n3").ReplicaPriority = "down", 0 }
		newImage    = func(g rollingGroup) { g.server("n1").Version = "7.4.7" }
		synchronous = func(g rollingGroup) { g.goal("n3").Synchronous = 1 }

		n1Done, n2Done = restartedWithChange("n1"), restartedWithChange("n2")
		n2Told, n3Down = toldToRestart("n2"), serverStopped("n3")
	)
	for name, tc := range map[string]struct {
		steps steps
		early string
	}{
		"all are healthy":               {nil, ""},
		"a replica has skipped a write": {steps{n3Skipped}, "n3"},

		"the rollout is paused":                   {steps{n3Skipped, paused}, ""},
		"the rollout is halted":                   {steps{n3Skipped, halted}, ""},
		"paused, but it adds a module":            {steps{n3Skipped, paused, addsModule}, "n3"},
		"halted, but the master has a new engine": {steps{n3Skipped, halted, n1Done, newImage}, "n3"},

		"two have skipped a write":        {steps{n3Skipped, n2Skipped}, "n2"},
		"it is a peer's turn":             {steps{n3Skipped, n2sTurn}, ""},
		"a peer is about to restart":      {steps{n3Skipped, n2Told}, ""},
		"a peer is down for its restart":  {steps{n3Skipped, n2Told, serverStopped("n2")}, ""},
		"a peer syncs after its restart":  {steps{n3Skipped, n2Done, n2Syncs}, ""},
		"a peer is back in sync":          {steps{n3Skipped, n2Done}, "n3"},
		"a peer's agent has gone offline": {steps{n3Skipped, n2Told, agentOffline("n2")}, "n3"},

		"no server has the module":           {steps{addsModule}, ""},
		"only the master has it":             {steps{addsModule, n1Done}, "n2"},
		"the master has a successor with it": {steps{addsModule, n1Done, n2Done}, ""},
		"stopped, and its master has it":     {steps{addsModule, n1Done, n2Done, n3Down}, "n3"},
		"not synced, and its master has it":  {steps{addsModule, n1Done, n2Done, n3Syncs}, "n3"},
		"stopped, and its master lacks it":   {steps{addsModule, n2Done, n3Down}, ""},
		"stopped, and there is no master":    {steps{addsModule, n1Done, serverStopped("n1"), n3Down}, ""},

		"stopped, and the master has a newer image": {steps{n3Down, n1Done, newImage}, "n3"},
		"that image is not from the rollout":        {steps{n3Down, newImage}, ""},
		"synchronous, with the master's image":      {steps{n3Down, n1Done, synchronous}, ""},
	} {
		g := newRollingGroup(tc.steps...)
		got := g.nodesWhere(func(node string, next fleet.InstanceGoal) bool {
			hasTurn := slices.Contains(g.settings.Rolling.Given, node)
			return next.Settings > g.goal(node).Settings && !hasTurn
		})
		if got != tc.early {
			t.Errorf("%s: the change goes early to %q, want %q", name, got, tc.early)
		}
	}
}

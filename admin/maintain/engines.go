package maintain

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Engine is the engine version that a group uses on a node.
type Engine struct {
	Group   string `json:"group"`
	Version string `json:"version"`
}

// EnginesOn returns the version that each group's server runs on node. For a node that has only a sentinel, which
// reports none, it returns the installed one.
func EnginesOn(state fleet.State, node string) (engines []Engine) {
	report := state.Reports[node].Report
	for _, goal := range assigned(state, node) {
		version, _ := report.Engine(goal.EngineSpec())
		if running, known := state.RunningEngine(node, goal.Group); known && running.Version != "" {
			version = running.Version
		}
		engines = append(engines, Engine{goal.Group, version})
	}
	return engines
}

// assigned returns one goal for each group that runs on node.
func assigned(state fleet.State, node string) (goals []fleet.InstanceGoal) {
	for _, goal := range state.Goals[node].Instances {
		listed := slices.ContainsFunc(goals, func(other fleet.InstanceGoal) bool { return other.Group == goal.Group })
		if goal.Assigned == fleet.Running && !listed {
			goals = append(goals, goal)
		}
	}
	return goals
}

// CheckEngines returns an error if a restart would leave a group on node without its engine, or start another series
// than before. Only the engines of installed are used.
func CheckEngines(state fleet.State, node string, before []Engine, installed fleet.Report) error {
	var problems []error
	for _, goal := range assigned(state, node) {
		spec, was := goal.EngineSpec(), ""
		if i := slices.IndexFunc(before, func(e Engine) bool { return e.Group == goal.Group }); i >= 0 {
			was = before[i].Version
		}
		switch version, problem := installed.Engine(spec); {
		case problem != "":
			problems = append(problems, fmt.Errorf("group %s could not start again: %s", goal.Group, problem))
		case was != "" && fleet.SeriesNumber(version) != fleet.SeriesNumber(was):
			problems = append(problems, fmt.Errorf("group %s runs %s %s, but would restart with %s, which is another series",
				goal.Group, spec.Name, was, version))
		}
	}
	return errors.Join(problems...)
}

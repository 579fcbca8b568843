package fleet

import "fmt"

// StepName is an action that advances an instance by one state.
type StepName string

// The steps of the transition table.
const (
	// StepKeep does nothing.
	StepKeep StepName = "keep"
	// StepInstall writes the directory, identity and configuration.
	StepInstall StepName = "install"
	// StepStart performs the first start, with the role from the seed or the sentinels.
	StepStart StepName = "start"
	// StepReturn starts an instance that ran before, as the fence allows.
	StepReturn StepName = "return"
	// StepRetire stops an instance whose node left the group, and keeps anything
	// from starting it again; its files stay.
	StepRetire StepName = "retire"
)

// Transition is one row of the table: from Current towards Assigned by Step.
type Transition struct {
	Current, Assigned InstanceState
	Step              StepName
	Next              InstanceState
	Reason            string
}

// Transitions returns the transition table. For a pair of states that is not listed, the agent
// reports an error and leaves the instance alone.
func Transitions() []Transition {
	return []Transition{
		{Absent, Running, StepInstall, Prepared, "the instance is not installed on this node"},
		{Prepared, Running, StepStart, Running, "the instance is installed but has never started"},
		{Running, Running, StepKeep, Running, "the process is running"},
		{Held, Running, StepReturn, Running, "the process had stopped"},
		{Running, Held, StepRetire, Held, "the node left the group"},
		{Held, Held, StepRetire, Held, "the node left the group, so the process must not restart"},
		{Prepared, Held, StepKeep, Prepared, "the node left the group before the process was ever started"},
		{Absent, Held, StepKeep, Absent, "the node left the group and the instance is not installed"},
	}
}

// TransitionFor finds the row for a pair of states.
func TransitionFor(current, assigned InstanceState) (Transition, error) {
	for _, t := range Transitions() {
		if t.Current == current && t.Assigned == assigned {
			return t, nil
		}
	}
	return Transition{}, fmt.Errorf("no transition from state %q to the assigned state %q; the instance was not changed", current, assigned)
}

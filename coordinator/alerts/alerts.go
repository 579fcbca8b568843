// Package alerts decides which alerts are firing. Package assess finds the problems, and the Prometheus rules say how long
// each must last, how severe it is, and what to do. The leader runs a Tracker and records its result, which others show
// with Firing.
package alerts

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/packaging/prometheus"
)

// identity distinguishes an alert from all others.
type identity struct {
	name    string
	subject fleet.Subject
}

func identityOf(a fleet.Alert) identity { return identity{a.Name, a.Subject} }

// alertFor returns the alert that a problem raises, without its start and texts.
func alertFor(p assess.Problem) fleet.Alert {
	name := "Redfleet" + string(p.Kind)
	return fleet.Alert{Name: name, Severity: prometheus.Rules()[name].Severity,
		Subject: fleet.Subject{Group: p.Group, Node: p.Node, Unit: p.Unit, Operation: p.Operation, Proxy: p.Proxy}}
}

// Firing returns a fleet's alerts with their texts, the most urgent first. groups are the assessments of state, including
// proxies. While no leader maintains the record, it returns the current problems, however recent.
func Firing(fleetName string, state fleet.State, groups []fleet.Assessment) []fleet.Alert {
	firing := slices.Clone(state.Alerts)
	leaderless := state.Leader != nil && *state.Leader == ""
	if leaderless || state.OldLeader || fleetstatus.WhyHalted(state) != "" {
		recorded := map[identity]fleet.Alert{}
		for _, a := range firing {
			recorded[identityOf(a)] = a
		}
		firing = nil
		for _, p := range assess.Problems(state, groups) {
			a := alertFor(p)
			firing = append(firing, cmp.Or(recorded[identityOf(a)], a))
		}
	}
	for i, a := range firing {
		firing[i] = prometheus.Describe(fleetName, a)
	}
	slices.SortStableFunc(firing, byUrgency)
	return firing
}

// FirstSteps returns the first step for the most severe problem of each group, whether or not its alert fires yet.
func FirstSteps(fleetName string, state fleet.State, groups []fleet.Assessment) map[string]string {
	var all []fleet.Alert
	for _, p := range assess.Faults(state, groups) {
		all = append(all, alertFor(p))
	}
	slices.SortStableFunc(all, byUrgency)
	steps := map[string]string{}
	for _, a := range all {
		if steps[a.Group] == "" {
			steps[a.Group] = prometheus.Describe(fleetName, a).FirstStep
		}
	}
	return steps
}

func byUrgency(a, b fleet.Alert) int {
	return cmp.Or(cmp.Compare(b.Severity.Rank(), a.Severity.Rank()), a.Since.Compare(b.Since))
}

// Merge combines the alerts that one node or proxy causes in several groups, and that need the same remedy. It adds the texts.
func Merge(fleetName string, all []fleet.Alert) (merged []fleet.Alert) {
	type cause struct {
		identity
		firstStep string
	}
	position := map[cause]int{}
	for _, a := range all {
		key := cause{identityOf(a), prometheus.Describe(fleetName, a).FirstStep}
		if a.Node != "" || a.Proxy != "" {
			key.subject.Group = ""
		}
		i, found := position[key]
		if !found {
			position[key], merged = len(merged), append(merged, a)
			continue
		}
		merged[i].Group += "," + a.Group
		if a.Since.Before(merged[i].Since) {
			merged[i].Since = a.Since
		}
	}
	for i, a := range merged {
		merged[i] = prometheus.Describe(fleetName, a)
	}
	return merged
}

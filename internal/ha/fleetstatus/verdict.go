// Package fleetstatus defines the machine-readable output of `redfleet status` and `redfleet verify`
// (docs/reference/json.md). It combines group assessments with fleet-wide problems, such as a
// missing spec or unreadable records.
package fleetstatus

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
)

// Names of the fleet-wide checks.
const (
	// CheckSpec passes when Consul has a spec with at least one group.
	// See: docs/operations/troubleshooting.md#records-are-missing-or-belong-to-another-fleet
	CheckSpec = "spec"
	// CheckRecords passes when all records are readable, and all agents belong to this fleet.
	// Listed only on failure.
	// See: docs/operations/troubleshooting.md#records-are-missing-or-belong-to-another-fleet
	CheckRecords = "records"
	// CheckDrained always passes, because a drain is intentional. Listed as a reminder for each
	// drained node.
	CheckDrained = "drained"
)

// Status is the output of `status -o json`.
type Status struct {
	Fleet  string             `json:"fleet"`
	Groups []fleet.Assessment `json:"groups"`
	// Alerts lists the alerts that are firing, the most urgent first.
	Alerts []fleet.Alert `json:"alerts,omitempty"`
	// Operations lists the unfinished operations, oldest first.
	Operations []Operation `json:"requests"`
	// Interrupted lists the restores and imports that left a group with partial data.
	Interrupted []Operation `json:"interrupted,omitempty"`
	// Replacements lists the offline nodes of groups with `replace_after`. Omitted for a group's token.
	Replacements []Replacement `json:"replacements,omitempty"`
	// Advice names a command for cluster nodes that are offline and will not be replaced automatically, or that have
	// returned after their replacement. Omitted for a group's token.
	Advice []Advice `json:"advice,omitempty"`
	// Stats holds the statistics of the groups whose agents respond within 0.3 seconds. Omitted with --watch, and if the
	// groups have servers on more than 100 nodes.
	Stats []stats.Group `json:"stats,omitempty"`
	// Leader is the leading coordinator, or empty if there is none. Omitted if the token cannot read the lease.
	Leader *string `json:"leader,omitempty"`
	// Halted is why the coordinators have stopped writing.
	Halted string `json:"halted,omitempty"`
	// Consul is the health of the store's servers. Omitted by `top`, for a group's token, and with other stores.
	Consul *fleet.ConsulHealth `json:"consul,omitempty"`
}

// Replacement is the pending automatic replacement of a node.
type Replacement struct {
	// Node is the offline node. With is the spare that would take over, or empty.
	Node string `json:"node"`
	With string `json:"with"`
	// Onto lists the surviving nodes that would get its servers, if no spare takes over.
	Onto []string `json:"onto,omitempty"`
	// Due is when `replace_after` elapses, if the countdown is running. Blocked is why no node can take over, or empty.
	Due     time.Time `json:"due,omitzero"`
	Blocked string    `json:"blocked"`
	// Skipped lists why other spares were not chosen.
	Skipped []string `json:"skipped,omitempty"`
}

// Advice is what an operator can do about a node.
type Advice struct {
	// Node is the node. Text describes its situation, and ends with a command.
	Node string `json:"node"`
	Text string `json:"text"`
}

// Operation is the progress of an operation.
type Operation struct {
	ID   string              `json:"id"`
	Kind fleet.OperationKind `json:"kind"`
	// Node is the replaced or drained node, or the previous master. With is the replacement node, or empty. To is the
	// target of a switchover. Into is the target group of a restore or import.
	Node   string               `json:"node"`
	With   string               `json:"with"`
	To     string               `json:"to,omitempty"`
	Into   string               `json:"into,omitempty"`
	Groups []string             `json:"groups"`
	Phase  fleet.OperationPhase `json:"phase"`
	Waits  string               `json:"waits"`
	// Record is used only for text output.
	Record fleet.Operation `json:"-"`
}

// WithFleet adds the unfinished operations and the coordinator state.
func (s Status) WithFleet(state fleet.State) Status {
	s.Leader, s.Halted = state.Leader, WhyHalted(state)
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		if op := state.Operations[id]; op.Phase != fleet.OperationDone {
			s.Operations = append(s.Operations, requestOf(op))
		}
	}
	for _, a := range s.Groups {
		op, found := InterruptedCopy(state, a.Name)
		if found && !slices.ContainsFunc(s.Operations, func(open Operation) bool { return open.Into == a.Name && open.ID > op.ID }) {
			s.Interrupted = append(s.Interrupted, requestOf(op))
		}
	}
	return s
}

func requestOf(op fleet.Operation) Operation {
	return Operation{ID: op.ID, Kind: op.Kind, Node: op.Node, With: op.With, To: op.To, Into: op.Into,
		Groups: append([]string{}, op.Groups...), Phase: op.Phase, Waits: op.Waits, Record: op}
}

// NewStatus gathers the assessments of one fleet. Lists in it are never null.
func NewStatus(name string, groups []fleet.Assessment) Status {
	s := Status{Fleet: name, Groups: slices.Clone(groups), Operations: []Operation{}}
	if s.Groups == nil {
		s.Groups = []fleet.Assessment{}
	}
	for i := range s.Groups {
		if s.Groups[i].Replicas == nil {
			s.Groups[i].Replicas = []fleet.ReplicaStatus{}
		}
		if s.Groups[i].Sentinels == nil {
			s.Groups[i].Sentinels = []fleet.SentinelStatus{}
		}
	}
	return s
}

// Verdict is the output of `verify -o json`.
type Verdict struct {
	OK     bool          `json:"ok"`
	Checks []fleet.Check `json:"checks"`
}

// New collects the fleet-wide checks and those of the groups in only, or of all groups if only is
// empty. The verdict is OK if the spec has a group and every check passes.
func New(state fleet.State, groups []fleet.Assessment, only ...string) Verdict {
	v := Verdict{Checks: fleetChecks(state)}
	for _, a := range groups {
		if len(only) > 0 && !slices.Contains(only, a.Name) {
			continue
		}
		v.Checks = append(v.Checks, a.Checks...)
	}
	v.OK = !slices.ContainsFunc(v.Checks, func(c fleet.Check) bool { return !c.OK })
	return v
}

// Failed returns the failed checks.
func (v Verdict) Failed() []fleet.Check {
	failed := v.Checks[:0:0] // nil only if Checks is
	for _, c := range v.Checks {
		if !c.OK {
			failed = append(failed, c)
		}
	}
	return failed
}

// fleetChecks returns the fleet-wide checks, which keep an empty fleet from passing trivially.
func fleetChecks(state fleet.State) []fleet.Check {
	spec := fleet.Check{Name: CheckSpec, Want: "a spec with at least one group"}
	switch {
	case state.Spec == nil && WhyHalted(state) != "":
		spec.Seen = "no spec in Consul, but the agents already belong to a fleet: do not apply a spec until Consul's records are restored"
	case state.Spec == nil:
		spec.Seen = "no spec in Consul; write one with: redfleet apply FILE"
	case len(state.Spec.Spec.Groups) == 0:
		spec.Seen = "a spec without groups"
	default:
		spec.OK, spec.Seen = true, groupNames(state.Spec.Spec)
	}
	checks := []fleet.Check{spec}
	for _, key := range slices.Sorted(maps.Keys(state.Problems)) {
		checks = append(checks, fleet.Check{
			Name: CheckRecords, Seen: state.Problems[key], Want: "all records are readable",
		})
	}
	if halt := WhyHalted(state); halt != "" {
		checks = append(checks, fleet.Check{Name: CheckRecords, Seen: halt, Want: "all agents belong to this fleet"})
	}
	return append(checks, drained(state)...)
}

func drained(state fleet.State) (checks []fleet.Check) {
	for node, goal := range state.Goals {
		if d := goal.Drained; d != nil {
			checks = append(checks, fleet.Check{Name: CheckDrained, OK: true, Want: "redfleet undrain " + node + " when maintenance is complete",
				Seen: fmt.Sprintf("%s was drained by %s at %s", node, d.By, d.At.UTC().Format("2006-01-02 15:04 MST"))})
		}
	}
	slices.SortFunc(checks, func(a, b fleet.Check) int { return strings.Compare(a.Seen, b.Seen) })
	return checks
}

func groupNames(s fleet.Spec) string {
	names := make([]string, len(s.Groups))
	for i, g := range s.Groups {
		names[i] = g.Name
	}
	return "a spec with " + strings.Join(names, ", ")
}

// Package plan derives new group records, goals and events from a fleet's records. It performs no
// I/O; package coordinator writes each Plan under the lease.
//
// When a node's new address is accepted, sentinels restart with updated files and running replicas
// receive REPLICAOF. Instances at new addresses start once all live members have updated and the
// remaining sentinels cannot form a majority.
package plan

import (
	"sort"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// Plan is a set of records to write. Groups in Create are elections: they are written first,
// create-only, each with its secret.
type Plan struct {
	// Halt, if set, is why nothing may be written.
	Halt string
	// FleetID is the identity to write when Consul has none yet.
	FleetID string
	Create  []fleet.Group
	Update  []fleet.Group
	// Goals are the goals to write, all with Epoch, which is then committed.
	Goals []fleet.Goal
	Epoch uint64
	// Events describe the changes.
	Events []fleet.Event
}

// Empty reports whether there is nothing to write.
func (p Plan) Empty() bool {
	return p.Halt != "" || len(p.Create)+len(p.Update)+len(p.Goals) == 0
}

// Mint generates unique IDs and probe values.
type Mint func() string

// Next returns the next plan for the whole fleet.
func Next(state fleet.State, mint Mint) Plan { return Renewing(state, mint, nil) }

// Renewing is Next, but also gives the listed nodes a new epoch if their goals are unchanged, which makes them report.
func Renewing(state fleet.State, mint Mint, renew []string) Plan {
	return Options{Renew: renew}.Next(state, mint)
}

// Options holds the inputs of a plan that are not in the records.
type Options struct {
	// Renew lists the nodes that get a new epoch even if their goals are unchanged.
	Renew []string
	// Ephemeral is set if the nodes have no volumes, so that missing files cannot return.
	Ephemeral bool
}

// Next returns the next plan for the whole fleet.
func (o Options) Next(state fleet.State, mint Mint) Plan {
	var p Plan
	if reason := whyUnsafe(state); reason != "" {
		return Plan{Halt: reason}
	}
	if state.Spec == nil {
		return p
	}
	fleetID := newFleetID(state, mint, &p)
	spec := state.Spec.Spec.WithDefaults()
	goals := map[string]*fleet.Goal{}
	leaving, parts := Leaving(state), state.Parts()
	for _, g := range spec.Groups {
		if _, leaves := leaving[g.Name]; leaves {
			continue
		}
		own := parts.Of(g.Name)
		rec, ok := advance(state, own, g, mint, &p)
		if !ok || !addGroup(goals, own, DeployedSpec(own, g, rec), rec) {
			keepGroup(goals, own, g.Name)
			continue
		}
		allowEmptyStart(goals, own, rec, o.Ephemeral && rec.Phase == fleet.PhaseServing)
		keepRemoved(goals, own, g.Name)
	}
	p.keepOthers(goals, state, parts, leaving)
	setFlags(goals, state)
	holdAtNewAddress(goals, state)
	recertify(goals, state)
	requestSpareChecks(goals, state)
	measureSurvivors(goals, state)
	p.Goals, p.Epoch = changed(state, fleetID, goals, o.Renew)
	return p
}

// whyUnsafe returns why planning is unsafe: a record is unreadable and must not count as missing
// (promise one-election), or agents belong to an unknown fleet (hazards K5, K8).
func whyUnsafe(state fleet.State) string {
	for _, key := range nodes(state.Problems) {
		if !isIn(key, "goal") && !isIn(key, "request") { // the plan rewrites bad goals and skips bad requests
			return state.Problems[key]
		}
	}
	return fleetstatus.WhyHalted(state)
}

// isIn checks only the parent segment of a key such as redfleet/<fleet>/goal/<node>, since a fleet
// can be named "goal".
func isIn(key, dir string) bool {
	parts := strings.Split(key, "/")
	return len(parts) > 3 && parts[len(parts)-2] == dir
}

func newFleetID(state fleet.State, mint Mint, p *Plan) string {
	if state.Control != nil {
		return state.Control.FleetID
	}
	p.FleetID = mint()
	return p.FleetID
}

// advance returns a group's record, creating it or advancing its phase if due. own is the group's
// part of state; elections need all of state.
func advance(state, own fleet.State, g fleet.GroupSpec, mint Mint, p *Plan) (fleet.Group, bool) {
	rec, ok := state.Groups[g.Name]
	if marks, adopted := state.Spec.Adopt[g.Name]; !ok && adopted {
		return adoptGroup(own, g, marks, mint, p)
	}
	if !ok && g.Topology == fleet.Cluster {
		return placeGroup(state, g, mint, p)
	}
	if !ok {
		return electGroup(state, g, mint, p)
	}
	if rec.Phase == fleet.PhaseServing {
		rec = withEngineBugs(own, withWritten(own, withTLS(own, g, withMoved(own, rec, p), p), p), p)
		return withMasterReturn(own, g, rec, p), true
	}
	if own.Site(g.Name).Dormant() { // a dormant site has no master and must get no seed
		rec.Phase, rec.Since, rec.WhyWaiting, rec.Probe = fleet.PhaseServing, state.Now, "", ""
		p.Update = append(p.Update, rec)
		return rec, true
	}
	if settled, moved := confirmElection(state, g, rec, p); moved || settled.WhyWaiting != "" {
		return settled, true
	}
	a := assess.Group(own, g.Name)
	next, written := rec.Phase, rec.Written || wroteSinceElection(own, rec)
	switch {
	case assess.Verified(a):
		next = fleet.PhaseServing
	case rec.Phase == fleet.PhaseStarting && a.State == fleet.GroupVerifying:
		next = fleet.PhaseVerifying
	}
	if next == rec.Phase && written == rec.Written {
		return rec, true
	}
	rec.Written = written
	if next != rec.Phase {
		rec.Phase, rec.Since = next, state.Now
	}
	if next == fleet.PhaseServing {
		rec.WriteProved, rec.Probe = true, ""
	}
	p.Update = append(p.Update, rec)
	return rec, true
}

// wroteSinceElection reports whether clients wrote to an initially empty group. While it is
// forming, the goals must record that, so that a node that then loses its disk is known to have
// lost data (promise no-empty-master). redfleet's probe does not count, so an unused group needs no
// extra goal.
func wroteSinceElection(state fleet.State, rec fleet.Group) bool {
	if !rec.Fresh {
		return false // the seed already treats an empty server as data loss
	}
	for _, r := range state.Reports {
		for _, i := range r.Report.Instances {
			if i.GroupID == rec.ID && (i.Dataset != nil && i.Dataset.Present || i.Code == fleet.CodeDataLost) {
				return true
			}
		}
	}
	return false
}

func electGroup(state fleet.State, g fleet.GroupSpec, mint Mint, p *Plan) (fleet.Group, bool) {
	candidates := elect.Candidates(g, elect.Reports(state, g))
	p.rankCandidates(state, g, candidates)
	d, err := elect.Initial(g, candidates, state.Spec.Override(g.Name))
	if err != nil {
		return fleet.Group{}, false
	}
	rec := fleet.Group{
		Format: fleet.Format, ID: mint(), Name: g.Name, Topology: g.Topology,
		Decision: d, Phase: fleet.PhaseStarting, Since: state.Now, CredentialsVersion: 1, Probe: mint(),
		Fresh: noData(candidates), WhyWaiting: recheckReason, TLS: g.InitialTLSMode(), MemoryLimit: chooseMemory(state, g, nil),
	}
	p.Create = append(p.Create, rec)
	e := fleet.Event{At: state.Now, Group: g.Name, Node: d.Node, What: "initial master is " + d.Node, Why: d.Reason}
	if g.Site != nil && g.Site.Standby {
		e = fleet.Event{At: state.Now, Group: g.Name, What: "group " + g.Name + " was created as a standby", Why: "the spec sets standby = true"}
	}
	p.Events = append(p.Events, e)
	return rec, true
}

func nodes[V any](m map[string]V) []string {
	out := make([]string, 0, len(m))
	for n := range m {
		out = append(out, n)
	}
	sort.Strings(out)
	return out
}

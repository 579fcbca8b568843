// Package elect chooses the initial master of a group.
//
// The choice is a pure function of the spec, the agents' reports and the operator's override. It
// takes effect when a create-only write stores the group's record in Consul (promise one-election).
// After bootstrap, only Sentinel chooses the master (promise sentinel-owns-master).
//
// The rules apply in this order:
//
//	operator        the node that the operator named
//	running-master  runs as master, and the newest sentinel state names it
//	sentinel-state  has data, and the newest sentinel state names it
//	most-advanced   has data: highest offset, then newest file
//	preferred       the spec's prefer key, or else its preferred_master
//	priority        the lowest node priority
//	zone            is in the zone with the most voters
//	spread          has the fewest masters of other groups
//	name            the first by name
//
// An empty node is never chosen while another has data. If nodes have unrelated replication
// histories, the election stops until an operator picks one (promise data-wins).
package elect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// The names of the rules, as a decision records them.
const (
	RuleOperator      = "operator"
	RuleRunningMaster = "running-master"
	RuleSentinelState = "sentinel-state"
	RuleMostAdvanced  = "most-advanced"
	RulePreferred     = "preferred"
	RulePriority      = "priority"
	RuleZone          = "zone"
	RuleSpread        = "spread"
	RuleName          = "name"
)

// Initial chooses the initial master of g, regardless of the order of candidates. override is the
// node given to `apply --initial-master`, or empty.
//
// Every error is a *StopError. ErrMissing clears when the nodes report; the others need an
// operator.
func Initial(g fleet.GroupSpec, candidates []Candidate, override string) (fleet.Decision, error) {
	e := newElection(g, candidates)
	if err := e.checkPreconditions(override); err != nil {
		return fleet.Decision{}, err
	}
	if override != "" {
		d, err := e.byOperator(override)
		if err != nil {
			return d, err
		}
		return e.checkMemory(d)
	}
	if len(e.data) > 0 {
		if err := e.checkLineages(); err != nil {
			return fleet.Decision{}, err
		}
	}
	for _, rule := range []func() (fleet.Decision, bool){
		e.runningMaster, e.sentinelState, e.mostAdvanced, e.preferred,
	} {
		if d, ok := rule(); ok {
			return e.checkMemory(d)
		}
	}
	return e.byOrder(), nil
}

// IsPredictable reports whether d holds for candidates that were not ranked. The other rules depend on preferred_master,
// and on the elections of the other groups, which may be under way.
func IsPredictable(d fleet.Decision) bool {
	return !slices.Contains([]string{RulePriority, RuleZone, RuleSpread, RuleName}, d.Rule)
}

// election holds the input of the rules.
type election struct {
	g fleet.GroupSpec
	// all is sorted by name. servers is the subset that will run a server, and data the servers
	// with data.
	all, servers, data []Candidate
	// choice is the newest sentinel state.
	choice sentinelChoice
}

func newElection(g fleet.GroupSpec, candidates []Candidate) *election {
	e := &election{g: g, all: slices.Clone(candidates)}
	slices.SortFunc(e.all, func(a, b Candidate) int { return strings.Compare(a.Node, b.Node) })
	for _, c := range e.all {
		if !slices.Contains(g.Nodes, c.Node) || c.Out != "" {
			continue
		}
		e.servers = append(e.servers, c)
		if c.Dataset.Present {
			e.data = append(e.data, c)
		}
	}
	e.choice = newestState(g, e.all)
	return e
}

// eligible returns the servers with data, or all if none has any (promise data-wins).
func (e *election) eligible() []Candidate {
	if len(e.data) > 0 {
		return e.data
	}
	return e.servers
}

func (e *election) byOperator(node string) (fleet.Decision, error) {
	i := slices.IndexFunc(e.servers, func(c Candidate) bool { return c.Node == node })
	chosen := e.servers[i]
	if len(e.data) > 0 && !chosen.Dataset.Present {
		return fleet.Decision{}, emptyOverride(e.g.Name, chosen, e.data)
	}
	reason := "The operator named " + node + " as the initial master"
	if others := describeOthers(e.data, node); others != "" {
		reason += "; it replaces the data of " + others
	}
	return decide(chosen, RuleOperator, reason+"."), nil
}

// runningMaster chooses a running master if the sentinel state with the highest epoch names it. Any
// other master may have missed a failover.
func (e *election) runningMaster() (fleet.Decision, bool) {
	for _, c := range e.eligible() {
		if c.RunsMaster && e.choice.names(c) {
			return decide(c, RuleRunningMaster, fmt.Sprintf(
				"%s is running as master, and %s confirms it.", c.Node, e.choice)), true
		}
	}
	return fleet.Decision{}, false
}

func (e *election) sentinelState() (fleet.Decision, bool) {
	for _, c := range e.data {
		if e.choice.names(c) {
			return decide(c, RuleSentinelState, fmt.Sprintf(
				"%s has data, and %s names it as master.", c.Node, e.choice)), true
		}
	}
	return fleet.Decision{}, false
}

func (e *election) mostAdvanced() (fleet.Decision, bool) {
	if len(e.data) == 0 {
		return fleet.Decision{}, false
	}
	best := e.data[0]
	offsets := allOffsetsKnown(e.data)
	for _, c := range e.data[1:] {
		if moreAdvanced(c, best, offsets) {
			best = c
		}
	}
	if len(e.data) == 1 {
		return decide(best, RuleMostAdvanced, best.Node+" is the only node with data."), true
	}
	reason := fmt.Sprintf("%s is the most advanced of the %d nodes with this data: %s.",
		best.Node, len(e.data), describe(best))
	return decide(best, RuleMostAdvanced, reason), true
}

// allOffsetsKnown reports whether offsets can be compared. An unreadable offset must not count as a
// low one.
func allOffsetsKnown(data []Candidate) bool {
	return !slices.ContainsFunc(data, func(c Candidate) bool { return c.Dataset.Offset <= 0 })
}

// moreAdvanced reports whether a is ahead of b by offset, then file time. If offsets is false, file
// time comes first.
func moreAdvanced(a, b Candidate, offsets bool) bool {
	newer := a.Dataset.Newest.Compare(b.Dataset.Newest)
	further := cmp.Compare(a.Dataset.Offset, b.Dataset.Offset)
	if offsets {
		return further > 0 || further == 0 && newer > 0
	}
	return newer > 0 || newer == 0 && further > 0
}

func (e *election) preferred() (fleet.Decision, bool) {
	for _, c := range e.servers {
		if c.Node == e.g.Prefer {
			return decide(c, RulePreferred, fmt.Sprintf(
				"No node has data, and the spec prefers %s.", c.Node)), true
		}
	}
	if preferred := filter(e.servers, func(c Candidate) bool { return c.Preferred }); len(preferred) > 0 {
		c := leastLoaded(preferred)[0]
		return decide(c, RulePreferred, fmt.Sprintf("No node has data, and preferred_master includes %s.", c.Node)), true
	}
	return fleet.Decision{}, false
}

func decide(c Candidate, rule, reason string) fleet.Decision {
	return fleet.Decision{Master: c.Addr, Node: c.Node, Rule: rule, Reason: reason}
}

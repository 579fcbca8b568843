package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Coverage counts the faults, labels, transitions and rules that runs reached.
type Coverage struct {
	mu     sync.Mutex
	Faults map[Kind]int
	Labels map[string]int
	States map[string]int
	// Rows counts the rows of the transition table by name.
	Rows  map[string]int
	Rules map[string]int
	// Safe counts the acknowledged writes that were read at the end, and Lost those whose loss is allowed, by reason.
	Safe int
	Lost map[loss]int
	// Undone counts the confirmed writes that a synchronous group lost, which is never allowed.
	Undone int
}

// NewCoverage returns an empty Coverage.
func NewCoverage() *Coverage {
	return &Coverage{
		Faults: map[Kind]int{}, Labels: map[string]int{}, States: map[string]int{}, Rows: map[string]int{}, Rules: map[string]int{},
		Lost: map[loss]int{},
	}
}

func (c *Coverage) fault(k Kind) { c.mu.Lock(); c.Faults[k]++; c.mu.Unlock() }

func (c *Coverage) rule(name string) { c.mu.Lock(); c.Rules[name]++; c.mu.Unlock() }

func (c *Coverage) safe(n int) { c.mu.Lock(); c.Safe += n; c.mu.Unlock() }

func (c *Coverage) undone(n int) { c.mu.Lock(); c.Undone += n; c.mu.Unlock() }

func (c *Coverage) lost(why loss, n int) { c.mu.Lock(); c.Lost[why] += n; c.mu.Unlock() }

func (c *Coverage) state(from, to fleet.InstanceState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.States[string(from)+" to "+string(to)]++
}

// row returns the name of a transition table row.
func row(t fleet.Transition) string {
	return "transition " + string(t.Current) + " to " + string(t.Assigned) + " by " + string(t.Step)
}

// transition counts the row that an instance went through.
func (c *Coverage) transition(from, assigned, to fleet.InstanceState) {
	t, err := fleet.TransitionFor(from, assigned)
	if err != nil || t.Next != to {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Rows[row(t)]++
}

func (c *Coverage) label(l effect.Label, at effect.Point, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Labels[string(at)+" "+string(l)] += n
}

// Add adds the counts of o to c.
func (c *Coverage) Add(o *Coverage) {
	add(c.Faults, o.Faults)
	add(c.Labels, o.Labels)
	add(c.States, o.States)
	add(c.Rows, o.Rows)
	add(c.Rules, o.Rules)
	add(c.Lost, o.Lost)
	c.Safe += o.Safe
	c.Undone += o.Undone
}

func add[K comparable](to, from map[K]int) {
	for k, n := range from {
		to[k] += n
	}
}

// Missing returns the faults, label points and transitions that should have occurred in that many
// seeds but did not. It excludes Unreached, and also Rare if there are too few seeds.
func (c *Coverage) Missing(seeds int) []string {
	if seeds < seedsForMost {
		return nil
	}
	out, never, rare := c.zero(), Unreached(), Rare()
	return slices.DeleteFunc(out, func(name string) bool {
		return never[name] != "" || seeds < seedsForAll && rare[name] != ""
	})
}

func (c *Coverage) zero() []string {
	var out []string
	for _, k := range Kinds() {
		if c.Faults[k] == 0 {
			out = append(out, "fault "+string(k))
		}
	}
	for _, l := range Labels() {
		for _, at := range []effect.Point{effect.Before, effect.After} {
			if c.Labels[string(at)+" "+string(l)] == 0 {
				out = append(out, "label "+string(at)+" "+string(l))
			}
		}
	}
	for _, t := range fleet.Transitions() {
		if c.Rows[row(t)] == 0 {
			out = append(out, row(t))
		}
	}
	for _, rule := range []string{
		lostNodeReplaced, cutOffMasterPaused, proxiesMoved, proxiesLead, "through a proxy: INDOUBT", "through a proxy: MASTERDOWN",
	} {
		if c.Rules[rule] == 0 {
			out = append(out, rule)
		}
	}
	return out
}

// Unreached maps the labels and transitions that no run reaches to the reason. Package and machine
// tests cover them.
func Unreached() map[string]string {
	out := map[string]string{}
	both := func(l effect.Label, why string) {
		out["label before "+string(l)], out["label after "+string(l)] = why, why
	}
	both(coordinator.LabelPrune, "the history has room for more events and requests than a run makes")
	both(coordinator.LabelGoals, "the goals of so small a fleet fit into the transaction that commits them")
	return out
}

// Kinds returns the event kinds that coverage expects.
func Kinds() []Kind {
	all := slices.Concat(drawn, atLabels, retriedKinds, groupKinds(), drawnSecurity(), outageKinds(),
		[]Kind{Apply, RollOut, DrainNode, MoveMaster, LeaveMaster, RecoverFleet, KillRestart, StopAbort, RestoreDump, EndInSync,
			RestartRedis})
	slices.Sort(all)
	return slices.Compact(all)
}

// String formats the counts as tables.
func (c *Coverage) String() string {
	var b strings.Builder
	table(&b, "faults", c.Faults)
	table(&b, "labels", c.Labels)
	table(&b, "states, as reported", c.States)
	table(&b, "rows of the table of transitions", c.Rows)
	table(&b, "rules of the fence", c.Rules)
	fmt.Fprintf(&b, "acknowledged writes: kept=%d, lost as allowed:", c.Safe)
	for _, why := range allowedLosses() {
		fmt.Fprintf(&b, " %s=%d", why, c.Lost[why])
	}
	fmt.Fprintln(&b)
	return b.String()
}

func table[K ~string](b *strings.Builder, title string, counts map[K]int) {
	fmt.Fprintln(b, title)
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(b, "  %-52s %d\n", k, counts[k])
	}
}

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// The states in which the first operation of a cell meets the second.
const (
	Running = "running"
	Paused  = "paused"
	Halted  = "halted"
)

// The results of a cell. The last two are failures.
const (
	Both    = "both"
	Waits   = "waits"
	Refused = "refused"
	Stuck   = "stuck"
	Silent  = "silent"
)

// Cell is one cell of the overlap table: an operation in some state meets another one, or an interruption.
type Cell struct {
	Topology             fleet.Topology
	First, State, Second string

	Result string
	// Reason explains the wait, refusal or failure.
	Reason string
	// Lost counts the acknowledged writes that are missing at the end.
	Lost int
}

// String names the cell.
func (c Cell) String() string {
	return fmt.Sprintf("topology=%s first=%s state=%s second=%s", c.Topology, c.First, c.State, c.Second)
}

// Cells returns all cells of the overlap table. A cell's position is its seed, so new rows go last.
func Cells() []Cell {
	columns := slices.DeleteFunc(actions(), func(a action) bool { return a.createsGroup })
	return append(cellsOf(columns, columns), cellsOf([]action{actionNamed(adoptAction)}, columns)...)
}

func cellsOf(rows, columns []action) (all []Cell) {
	for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Cluster} {
		for _, first := range rows {
			for _, state := range []string{Running, Paused, Halted} {
				for _, second := range columns {
					if cmp.Or(first.only, topology) == topology && cmp.Or(second.only, topology) == topology && first.canBe(state) && first.excludes[second.name] == "" {
						all = append(all, Cell{Topology: topology, First: first.name, State: state, Second: second.name})
					}
				}
			}
		}
	}
	return all
}

// canBe reports whether the action has a row for that state.
func (a action) canBe(state string) bool {
	return !a.interrupts && (state != Halted || a.halt != nil) && (state != Paused || !a.copies)
}

// NewOverlapSchedule returns the schedule of a cell, numbered from 1. Higher numbers repeat the
// table with different timing.
func NewOverlapSchedule(number uint64) Schedule {
	all := Cells()
	c := all[(number-1)%uint64(len(all))]
	s := Schedule{Seed: number, Persist: true, Evidence: true, Overlap: &c, Events: []Event{{At: time.Second, Kind: Apply}}}
	if c.Topology == fleet.Cluster {
		s.Cluster = nodeCount
	}
	for _, name := range []string{c.First, c.Second} {
		s.Events = append(s.Events, Event{Kind: actionNamed(name).kind})
	}
	return s
}

// spares is how many unused nodes a cell needs.
func (c Cell) spares() int { return actionNamed(c.First).spares + actionNamed(c.Second).spares }

// removes reports whether a cell removes the group; false without a cell.
func (c *Cell) removes() bool { return c.includes(removeAction) }

func (c *Cell) includes(action string) bool {
	return c != nil && (c.First == action || c.Second == action)
}

// Failed reports whether the cell is stuck, silent or has lost writes. A nil cell has not failed.
func (c *Cell) Failed() bool {
	return c != nil && (c.Result == Stuck || c.Result == Silent || c.Lost > 0)
}

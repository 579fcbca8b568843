// Package replay lays the marks that a group's events carry on one time line for each failover: who saw what and when,
// who decided, and what clients felt. It is pure, and says what the marks do not tell.
package replay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Failover is one move of a master, by the event that tells of it.
type Failover struct {
	Event string    `json:"event"`
	At    time.Time `json:"at"`
	fleet.Move
	Why string `json:"why"`
	// also are other events of the same move.
	also []string
}

// Is tells whether the event with this id is of the failover.
func (f Failover) Is(id string) bool { return f.Event == id || slices.Contains(f.also, id) }

// Replay is the document of one failover; docs/reference/json.md describes it.
type Replay struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	Failover
	// Began is where the time line does.
	Began   time.Time `json:"began"`
	Decided *Decision `json:"decided"`
	Clients Clients   `json:"clients"`
	// Summary says all that in words, and Unknown what cannot be said.
	Summary []Fact   `json:"summary"`
	Lanes   []string `json:"lanes"`
	Steps   []Step   `json:"steps"`
	Unknown []string `json:"unknown"`
}

// Decision is which sentinel led the failover.
type Decision struct {
	Sentinel string   `json:"sentinel"`
	Epoch    uint64   `json:"epoch"`
	Votes    []string `json:"votes"`
	// Asked: it was told to by SENTINEL FAILOVER, and needed no votes.
	Asked bool `json:"asked"`
}

// Fact is one line of the summary.
type Fact struct {
	About string `json:"about"`
	Text  string `json:"text"`
}

// Step is one moment of the time line.
type Step struct {
	At time.Time `json:"at"`
	// MS is how long after Began it was.
	MS   int64  `json:"ms"`
	Lane string `json:"lane"`
	Word string `json:"word"`
	Of   string `json:"of,omitempty"`
	Text string `json:"text"`
}

// The lanes that are no machine's. No node can have these names.
const (
	LaneClients  = "(clients)"
	LaneOperator = "(operator)"
)

// toldTwice is how far apart an agent and a coordinator can tell of one move.
const toldTwice = time.Minute

// List gives the failovers among a group's events, the oldest first.
func List(events map[string]fleet.Event) []Failover {
	all := []Failover{}
	for _, id := range slices.Sorted(maps.Keys(events)) {
		if m, moved := moveOf(events[id]); moved {
			all = append(all, Failover{Event: id, At: events[id].At, Move: m, Why: events[id].Why})
		}
	}
	slices.SortStableFunc(all, func(a, b Failover) int { return a.At.Compare(b.At) })
	list, last := all[:0], map[int]int{}
	for _, f := range all {
		if i, ok := last[f.Shard]; ok && list[i].To == f.To && f.At.Sub(list[i].At) < toldTwice {
			list[i].also = append(list[i].also, f.Event)
			continue
		}
		last[f.Shard], list = len(list), append(list, f)
	}
	return list
}

// moveOf reads the words of an older release's event too.
func moveOf(e fleet.Event) (m fleet.Move, moved bool) {
	if e.Move != nil {
		return *e.Move, e.Kind == fleet.EventFailover
	}
	if n, _ := fmt.Sscanf(e.What, "master is %s was %s", &m.To, &m.From); n == 2 {
		m.To = m.To[:len(m.To)-1]
	}
	return m, e.What == fleet.Moved(m.To, m.From)
}

// Nearest is the failover of a list, which is not empty, that is nearest to a time.
func Nearest(list []Failover, at time.Time) Failover {
	return slices.MinFunc(list, func(a, b Failover) int { return cmp.Compare(a.At.Sub(at).Abs(), b.At.Sub(at).Abs()) })
}

// toldIn is how long the marks of a failover may take to be in the history.
const toldIn = 10 * time.Second

// Build gives the replay of a failover that List has found in these events.
func Build(fleetName, group string, events map[string]fleet.Event, f Failover, now time.Time) Replay {
	s := sceneOf(group, events, f)
	r := Replay{Fleet: fleetName, Group: group, Failover: f, Began: s.began, Decided: s.decision(), Clients: s.clients()}
	r.Steps = s.steps()
	r.Lanes = lanes(r)
	r.Summary, r.Unknown = s.summary(r), s.unknown(r)
	if now.Sub(f.At) < toldIn {
		r.Unknown = slices.Insert(r.Unknown, 0, "It was a moment ago, and some machines may not have told their part yet.")
	}
	return r
}

// lanes are the clients', the machines' in the order of their names, n2 before n10, and an operator's.
func lanes(r Replay) []string {
	all := []string{machine(r.To)}
	if r.From != "" {
		all = append(all, machine(r.From))
	}
	var operator []string
	for _, s := range r.Steps {
		if s.Lane == LaneOperator {
			operator = []string{LaneOperator}
		} else if s.Lane != LaneClients {
			all = append(all, s.Lane)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	return slices.Concat([]string{LaneClients}, slices.Compact(all), operator)
}

// Title names the failover.
func (r Replay) Title() string {
	of := "the master"
	if r.Shard > 0 {
		of = fmt.Sprintf("shard %d", r.Shard)
	}
	if r.From == "" {
		return fmt.Sprintf("%s/%s: %s moved to %s", r.Fleet, r.Group, of, r.To)
	}
	return fmt.Sprintf("%s/%s: %s moved from %s to %s", r.Fleet, r.Group, of, r.From, r.To)
}

// Offset is the step's place on the time line, for people.
func (s Step) Offset() string {
	if d := time.Duration(s.MS) * time.Millisecond; d >= 100*time.Second {
		return "+" + length(d)
	}
	return fmt.Sprintf("+%.3f s", float64(s.MS)/1000)
}

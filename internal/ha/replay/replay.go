// Package replay builds a timeline of each failover from the marks in a group's events:
// observations, the decision and the client impact. It also lists the group's outages. It performs no I/O, and
// reports what is unknown.
package replay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Failover is a change of master, identified by its event.
type Failover struct {
	// Event is the ID of the failover event.
	Event string    `json:"event"`
	At    time.Time `json:"at"`
	fleet.Move
	Why string `json:"why"`
	// also lists duplicate events.
	also []string
	// planned and held are the marks of the switchover that caused it, if any.
	planned, held mark
}

// Is reports whether event id belongs to the failover.
func (f Failover) Is(id string) bool { return f.Event == id || slices.Contains(f.also, id) }

// Replay is the document of one failover; docs/reference/json.md describes it.
type Replay struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	Failover
	// Began is the start of the timeline.
	Began   time.Time `json:"began"`
	Decided *Decision `json:"decided"`
	Clients Clients   `json:"clients"`
	// Summary describes the failover in prose. Lanes lists the timeline's rows: the nodes, `(clients)` and, for a
	// switchover, `(operator)`. Unknown describes what could not be determined.
	Summary []Fact   `json:"summary"`
	Lanes   []string `json:"lanes"`
	Steps   []Step   `json:"steps"`
	Unknown []string `json:"unknown"`
}

// Decision identifies the sentinel that led the failover.
type Decision struct {
	Sentinel string   `json:"sentinel"`
	Epoch    uint64   `json:"epoch"`
	Votes    []string `json:"votes"`
	// Asked is true if `SENTINEL FAILOVER` forced the failover without a vote. Sentinel is the leading sentinel.
	Asked bool `json:"asked"`
}

// Fact is one line of the summary.
type Fact struct {
	About string `json:"about"`
	Text  string `json:"text"`
}

// AboutRestore is the About of a Fact that has a command.
const AboutRestore = "restore"

// Step is one timeline entry.
type Step struct {
	At time.Time `json:"at"`
	// MS is the milliseconds since the start of the timeline.
	MS   int64  `json:"ms"`
	Lane string `json:"lane"`
	Word string `json:"word"`
	Of   string `json:"of,omitempty"`
	Text string `json:"text"`
}

// Lanes that are not nodes. These are invalid node names.
const (
	LaneClients  = "(clients)"
	LaneOperator = "(operator)"
)

// mergeWindow is the window for merging agent and coordinator events of one failover.
const mergeWindow = time.Minute

// List returns the failovers in a group's events, oldest first.
func List(events map[string]fleet.Event) []Failover {
	all := []Failover{}
	for _, id := range slices.Sorted(maps.Keys(events)) {
		e := events[id]
		if m, moved := e.MasterChange(); moved {
			all = append(all, Failover{Event: id, At: e.At, Move: m, Why: e.Why})
		}
	}
	slices.SortStableFunc(all, func(a, b Failover) int { return a.At.Compare(b.At) })
	list, last := all[:0], map[int]int{}
	for _, f := range all {
		if i, ok := last[f.Shard]; ok && list[i].isRepeatedBy(f) {
			list[i].also = append(list[i].also, f.Event)
			if list[i].ReplID == "" && f.ReplID != "" { // the agent knows more than the coordinator
				list[i].ReplID, list[i].Why = f.ReplID, f.Why
			}
			continue
		}
		last[f.Shard], list = len(list), append(list, f)
	}
	byShard, previous := map[int]marks{}, map[int]time.Time{}
	for i, f := range list {
		if _, read := byShard[f.Shard]; !read {
			byShard[f.Shard] = marksOf(events[f.Event].Group, events, f.Shard)
		}
		list[i].attribute(byShard[f.Shard], previous[f.Shard])
		previous[f.Shard] = f.At
	}
	return list
}

// isRepeatedBy reports whether the shard's next event records the same promotion.
func (f Failover) isRepeatedBy(next Failover) bool {
	if f.ReplID != "" && next.ReplID != "" {
		return f.ReplID == next.ReplID
	}
	return f.To == next.To && next.At.Sub(f.At) < mergeWindow
}

// Nearest returns the failover closest to at. list must not be empty.
func Nearest(list []Failover, at time.Time) Failover {
	return slices.MinFunc(list, func(a, b Failover) int { return cmp.Compare(a.At.Sub(at).Abs(), b.At.Sub(at).Abs()) })
}

// markDelay is how long marks may take to reach the history.
const markDelay = 10 * time.Second

// Build returns the replay of f, which must come from List(events).
func Build(fleetName, group string, events map[string]fleet.Event, f Failover, now time.Time) Replay {
	all := timelinesOf(group, events)
	t := all[slices.IndexFunc(all, func(t timeline) bool { return t.Event == f.Event })]
	r := Replay{Fleet: fleetName, Group: group, Failover: f, Began: t.began, Decided: t.decision(), Clients: t.clients()}
	r.Steps = t.steps()
	r.Lanes = lanes(r)
	r.Summary, r.Unknown = t.withGuarantee(t.summary(r)), t.unknown(r)
	if now.Sub(f.At) < markDelay {
		r.Unknown = slices.Insert(r.Unknown, 0, "The failover has just happened, so some nodes may not have reported yet.")
	}
	return r
}

// lanes returns the lanes in order: clients, nodes (n2 before n10), operator.
func lanes(r Replay) []string {
	all := []string{nodeOf(r.To)}
	if r.From != "" {
		all = append(all, nodeOf(r.From))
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

// Offset formats the step's time since the start.
func (s Step) Offset() string {
	if d := time.Duration(s.MS) * time.Millisecond; d >= 100*time.Second {
		return "+" + formatDuration(d)
	}
	return fmt.Sprintf("+%.3f s", float64(s.MS)/1000)
}

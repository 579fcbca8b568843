package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/recovery"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Event is a fault or operator action, triggered at a time or at the Nth occurrence of a label.
type Event struct {
	At time.Duration
	// Label, if set, triggers the event instead of At.
	Label effect.Label
	Point effect.Point
	Nth   int

	Kind Kind
	// Target is a node, coordinator or group, or "self" for the process that reached the label.
	// Other is the other side of a partition.
	Target, Other string
	// For is the duration, or 0 for an instantaneous event.
	For time.Duration
}

// Kind is a kind of event.
type Kind string

// The kinds of events.
const (
	KillAgent       Kind = "kill-agent"
	KillCoordinator Kind = "kill-coordinator"
	KillSelf        Kind = "kill-self"
	KillRedis       Kind = "kill-redis"
	KillSentinel    Kind = "kill-sentinel"
	StopRedis       Kind = "stop-redis"
	FreezeAgent     Kind = "freeze-agent"
	FreezeLeader    Kind = "freeze-coordinator"
	FreezeSelf      Kind = "freeze-self"
	FreezeRedis     Kind = "freeze-redis"
	FreezeHost      Kind = "freeze-host"
	PowerOff        Kind = "power-off"
	PowerOffAll     Kind = "power-off-all"
	Cut             Kind = "cut"
	CutOneWay       Kind = "cut-one-way"
	Isolate         Kind = "isolate"
	Slow            Kind = "slow-network"
	ConsulRefused   Kind = "consul-refused"
	ConsulNoLeader  Kind = "consul-no-leader"
	ConsulLost      Kind = "consul-requests-lost"
	ConsulMute      Kind = "consul-answers-lost"
	ConsulLate      Kind = "consul-late"
	ConsulAll       Kind = "consul-out-for-all"
	ExpireAgent     Kind = "expire-agent-session"
	ExpireLease     Kind = "expire-lease"
	Rollback        Kind = "consul-rollback"
	LoseConsul      Kind = "consul-loss"
	LoseData        Kind = "lose-data"
	LoseDisk        Kind = "lose-disk"
	ReadOnly        Kind = "read-only"
	Duplicate       Kind = "duplicate-node"
	Apply           Kind = "apply"
	ApplyMore       Kind = "apply-second-group"
	ApplyAgain      Kind = "apply-again"
)

// Schedule describes one run.
type Schedule struct {
	Seed uint64
	// Plain runs instances as plain processes instead of systemd units.
	Plain bool
	// Persist enables the AOF.
	Persist bool
	// SaveEvery, if set, is the save point of a group without an AOF. Its servers also save when they shut down.
	SaveEvery time.Duration
	// SaveTime, if set, replaces the random duration of background saves, which changes with the moment at which each starts.
	SaveTime time.Duration
	// LoadTime is how long a load and the save at shutdown take, and ForkTime how long a fork blocks a server.
	LoadTime, ForkTime time.Duration
	// SocketBuffer, if set, is how many bytes of the replication stream can reach a paused replica.
	SocketBuffer int
	// Latency is the longest extra delay of a Redis message. The shortest is half of it.
	Latency time.Duration
	// Until, if set, allows a second series of faults after the usual end.
	Until time.Duration
	// Evidence makes down-after long enough for a failover on evidence.
	Evidence bool
	// LostAfter is the groups' lost_after.
	LostAfter time.Duration
	// Cluster is the number of cluster nodes, or 0 for Sentinel. Evidence selects the longer node
	// timeout.
	Cluster int
	// Zones puts the nodes of a cluster into three zones.
	Zones bool
	// ReplaceAfter and PromoteAfter are a cluster's replace_after, with replace_onto_survivors, and promote_after.
	ReplaceAfter, PromoteAfter time.Duration
	// Preferred is the node where the master of group main belongs, if any. ReturnAfter is its return_after.
	Preferred   string
	ReturnAfter time.Duration
	// Synchronous is the number of servers if the group is synchronous, or becomes so with RaiseLevel.
	Synchronous int
	// Proxy places the first of two proxies on a node, or "apart" like the second. Empty means no
	// proxies.
	Proxy string
	// Durable replaces Consul with the durable store. Its faults replace those that expire sessions or lose data.
	Durable bool
	// Overlap is the cell of the overlap table that is played instead of the events.
	Overlap *Cell
	Events  []Event
}

// Sizes and time limits of a run.
const (
	nodeCount        = 3
	coordinatorCount = 2
	// faultsEnd is when all faults are undone.
	faultsEnd = 30 * time.Second
	// settleTimeout is how long the fleet may then take to recover.
	settleTimeout = 150 * time.Second
)

// Labels returns the effect labels that a run can reach.
func Labels() []effect.Label {
	all := slices.Concat(agent.Labels(), boot.Labels(), coordinator.Labels(), recovery.Labels())
	slices.Sort(all)
	return slices.Compact(all)
}

// NewSchedule generates the schedule for a seed. Each optional scenario uses its own random stream.
func NewSchedule(seed uint64) Schedule {
	r := seededRand(seed).source("schedule")
	s := Schedule{Seed: seed, Plain: r.IntN(4) == 0, Persist: r.IntN(4) != 0, Evidence: seededRand(seed).source("evidence").IntN(2) == 0}
	s.Events = append(s.Events, Event{At: 500*time.Millisecond + random(r, time.Second), Kind: Apply, Target: "main"})
	for range 1 + r.IntN(7) {
		s.Events = append(s.Events, draw(r))
	}
	for range 1 + r.IntN(4) {
		s.Events = append(s.Events, drawAtLabel(r))
	}
	s.addMembershipChanges()
	s.addRecovery()
	s.addCrashes()
	s.addAnnouncementFaults()
	s.addRestore()
	s.addResync()
	s.addSwitchovers()
	s.addPreferredMaster()
	s.addGroupCommands()
	s.addMaintenance()
	s.addSecurityChange()
	s.addProxies()
	s.addUnansweredElection()
	s.addNodeLoss()
	s.addOutage()
	s.addLargeDataset()
	s.addRestarts()
	s.sort()
	return s
}

// addUnansweredElection makes some schedules lose the answer to the write that records the first election.
func (s *Schedule) addUnansweredElection() {
	if r := seededRand(s.Seed).source("election"); r.IntN(25) == 0 {
		s.Events = append(s.Events, Event{Label: coordinator.LabelDecision, Point: effect.Before, Nth: 1, Kind: ConsulMute,
			Target: "self", For: 200*time.Millisecond + random(r, 10*time.Second)})
	}
}

// hasDisk reports whether the servers persist their data in any way.
func (s Schedule) hasDisk() bool { return s.Persist || s.SaveEvery > 0 }

// persistence returns the directives for Persist and SaveEvery.
func (s Schedule) persistence() fleet.Directives {
	switch {
	case s.Persist:
		return fleet.Directives{"appendonly": {"yes"}}
	case s.SaveEvery > 0:
		return fleet.Directives{"appendonly": {"no"}, "save": {fmt.Sprintf("%d 1", s.SaveEvery/time.Second)}}
	}
	return fleet.Directives{"appendonly": {"no"}, "save": {""}}
}

func (s *Schedule) sort() {
	slices.SortStableFunc(s.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
}

func random(r *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(most)))
}

// when returns a random time during or after bootstrap.
func when(r *rand.Rand) time.Duration {
	if r.IntN(3) == 0 {
		return time.Second + random(r, 4*time.Second)
	}
	return 4*time.Second + random(r, faultsEnd-12*time.Second)
}

// drawn lists the timed events, weighted by repetition.
var drawn = []Kind{
	KillAgent, KillAgent, KillCoordinator, KillRedis, KillRedis, KillRedis, KillSentinel, StopRedis, FreezeAgent, FreezeLeader,
	FreezeLeader, FreezeRedis, FreezeHost, PowerOff, PowerOff, PowerOffAll, Cut, CutOneWay, Isolate, Slow, ConsulRefused, ConsulNoLeader,
	ConsulLost, ConsulMute, ConsulLate, ConsulAll, ExpireAgent, ExpireLease, ExpireLease, Rollback, LoseConsul, LoseData, LoseDisk,
	ReadOnly, Duplicate, ApplyMore, ApplyAgain,
}

func draw(r *rand.Rand) Event {
	e := Event{At: when(r), Kind: drawn[r.IntN(len(drawn))], For: 200*time.Millisecond + random(r, 12*time.Second)}
	e.Target = "n" + strconv.Itoa(1+r.IntN(nodeCount))
	e.Other = "n" + strconv.Itoa(1+r.IntN(nodeCount))
	switch e.Kind {
	case KillRedis, StopRedis, StopAbort, FreezeRedis, PowerOff, Isolate, LoseData:
		if r.IntN(2) == 0 {
			e.Target = "master" // resolved when the event fires
		}
	case FreezeLeader, KillCoordinator:
		e.Target = "c" + strconv.Itoa(1+r.IntN(coordinatorCount))
		if e.Kind == FreezeLeader { // often longer than its lease
			e.For = 5*time.Second + random(r, 40*time.Second)
		}
	case ConsulRefused, ConsulNoLeader, ConsulLost, ConsulMute, ConsulLate:
		if r.IntN(3) == 0 {
			e.Target = "c" + strconv.Itoa(1+r.IntN(coordinatorCount))
		}
	case KillAgent, KillSentinel, ExpireAgent, ExpireLease, LoseConsul, ApplyMore, ApplyAgain:
		e.For = 0
	}
	if e.Other == e.Target {
		e.Other = "n" + strconv.Itoa(1+int(e.Target[len(e.Target)-1]-'0')%nodeCount)
	}
	return e
}

// atLabels lists the faults injected at labels.
var atLabels = []Kind{KillSelf, KillSelf, KillSelf, FreezeSelf, FreezeSelf, ExpireLease, PowerOff, ConsulMute, ConsulLate, Rollback, LoseConsul, KillRedis}

func drawAtLabel(r *rand.Rand) Event {
	all := Labels()
	e := Event{Label: all[r.IntN(len(all))], Point: effect.Before, Nth: 1 + r.IntN(3), Kind: atLabels[r.IntN(len(atLabels))], Target: "self"}
	if r.IntN(2) == 0 {
		e.Point = effect.After
	}
	switch e.Kind {
	case FreezeSelf:
		e.For = 300*time.Millisecond + random(r, 35*time.Second)
	case KillSelf, ExpireLease, LoseConsul:
	case Rollback:
		e.For = time.Second + random(r, 10*time.Second)
	default:
		e.For = 200*time.Millisecond + random(r, 10*time.Second)
	}
	return e
}

// String formats the schedule for ParseSchedule.
func (s Schedule) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d plain=%t persist=%t evidence=%t\n", s.Seed, s.Plain, s.Persist, s.Evidence)
	if s.Cluster > 0 {
		fmt.Fprintf(&b, "cluster nodes=%d\n", s.Cluster)
	}
	if s.Zones {
		fmt.Fprintln(&b, "three zones")
	}
	if s.Synchronous > 0 {
		fmt.Fprintf(&b, "synchronous servers=%d\n", s.Synchronous)
	}
	if s.Preferred != "" {
		fmt.Fprintf(&b, "preferred node=%s\n", s.Preferred)
	}
	if s.Proxy != "" {
		fmt.Fprintf(&b, "proxies first=%s\n", s.Proxy)
	}
	for _, o := range s.durations() {
		if *o.value > 0 {
			fmt.Fprintf(&b, "%s=%v\n", o.name, *o.value)
		}
	}
	if s.SocketBuffer > 0 {
		fmt.Fprintf(&b, "socket buffer=%d\n", s.SocketBuffer)
	}
	if s.Durable {
		fmt.Fprintln(&b, "store durable")
	}
	for _, e := range s.Events {
		fmt.Fprintln(&b, e)
	}
	return b.String()
}

// String formats the event as one schedule line.
func (e Event) String() string {
	at := "at " + e.At.String()
	if e.Label != "" {
		at = fmt.Sprintf("on %q %s %d", string(e.Label), e.Point, e.Nth)
	}
	return fmt.Sprintf("%s: %s target=%s other=%s for=%s", at, e.Kind, e.Target, e.Other, e.For)
}

// ParseSchedule parses the output of Schedule.String, skipping blank lines and # comments.
func ParseSchedule(text string) (Schedule, error) {
	var s Schedule
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if strings.HasPrefix(line, "seed ") {
			if _, err := fmt.Sscanf(line, "seed %d plain=%t persist=%t evidence=%t", &s.Seed, &s.Plain, &s.Persist, &s.Evidence); err != nil {
				return s, fmt.Errorf("%q: %w", line, err)
			}
			continue
		}
		if _, err := fmt.Sscanf(line, "cluster nodes=%d", &s.Cluster); err == nil {
			continue
		}
		if _, err := fmt.Sscanf(line, "synchronous servers=%d", &s.Synchronous); err == nil {
			continue
		}
		if _, err := fmt.Sscanf(line, "preferred node=%s", &s.Preferred); err == nil {
			continue
		}
		if _, err := fmt.Sscanf(line, "proxies first=%s", &s.Proxy); err == nil {
			continue
		}
		if _, err := fmt.Sscanf(line, "socket buffer=%d", &s.SocketBuffer); err == nil || s.parseDuration(line) {
			continue
		}
		if line == "store durable" {
			s.Durable = true
			continue
		}
		if line == "three zones" {
			s.Zones = true
			continue
		}
		e, err := parseEvent(line)
		if err != nil {
			return s, fmt.Errorf("%q: %w", line, err)
		}
		s.Events = append(s.Events, e)
	}
	return s, nil
}

// durationOption is a line of the form "name=duration".
type durationOption struct {
	name  string
	value *time.Duration
}

func (s *Schedule) durations() []durationOption {
	return []durationOption{
		{"lost after", &s.LostAfter}, {"save every", &s.SaveEvery}, {"saves take", &s.SaveTime}, {"faults until", &s.Until},
		{"latency", &s.Latency}, {"loads take", &s.LoadTime}, {"forks take", &s.ForkTime},
		{"replace after", &s.ReplaceAfter}, {"promote after", &s.PromoteAfter}, {"return after", &s.ReturnAfter},
	}
}

// parseDuration sets the durationOption in line, and reports whether it is one.
func (s *Schedule) parseDuration(line string) bool {
	name, text, _ := strings.Cut(line, "=")
	d, err := time.ParseDuration(text)
	for _, o := range s.durations() {
		if o.name == name && err == nil {
			*o.value = d
			return true
		}
	}
	return false
}

func parseEvent(line string) (Event, error) {
	var e Event
	at := strings.LastIndex(line, ": ")
	if at < 0 {
		return e, fmt.Errorf("want a time or a label, a colon and what happens")
	}
	head, tail := line[:at], line[at+2:]
	var err error
	if text, isTime := strings.CutPrefix(head, "at "); isTime {
		e.At, err = time.ParseDuration(text)
	} else {
		var label, point string
		_, err = fmt.Sscanf(head, "on %q %s %d", &label, &point, &e.Nth)
		e.Label, e.Point = effect.Label(label), effect.Point(point)
	}
	if err != nil {
		return e, err
	}
	for i, word := range strings.Fields(tail) {
		name, value, _ := strings.Cut(word, "=")
		switch {
		case i == 0:
			e.Kind = Kind(word)
		case name == "target":
			e.Target = value
		case name == "other":
			e.Other = value
		case name == "for":
			e.For, err = time.ParseDuration(value)
		}
	}
	return e, err
}

//go:build long

package alerts

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// alertTimeout is the deadline for a fault's alert.
	alertTimeout = 30 * time.Second

	// Nodes 1 to 4 are shared and stay up. Tests that stop a node use their own, from 6 up.
	spare   = 5
	proxies = 2
)

// stage is a scenario and the groups that it needs.
type stage struct {
	name   string
	groups []*group
	play   func(*testing.T, *site)
}

// TestAlertsLong checks that planned operations raise no alert, that each fault raises only its
// own, in time, in Prometheus and at a receiver, and that the suggested remedy clears it. By default the stages run in parallel on
// separate fleets; with REDFLEET_FULL they share one fleet of 100 groups.
func TestAlertsLong(t *testing.T) {
	nets, score := &fleettest.Nets{}, &score{t: t, seen: map[string]bool{}}
	stages := []stage{planned(), fleetFaults(), groupFaults()}
	if !fleettest.Full() {
		all := map[string]func(*testing.T){}
		for _, st := range stages {
			all[st.name] = func(t *testing.T) { st.play(t, newSite(t, nets, score, st.groups)) }
		}
		runConcurrently(t, all)
	} else {
		s, count := newSite(t, nets, score, padTo100Groups(stages)), map[fleet.Topology]int{}
		for _, g := range s.groups {
			count[g.topology]++
		}
		t.Logf("alerts nodes=%d groups=%v", len(s.nodes), count)
		for _, st := range stages {
			t.Run(st.name, func(t *testing.T) { st.play(t, s) })
		}
	}
	t.Logf("alerts faults=%d right=%d false=%d", score.faults, score.right, len(score.seen))
}

// padTo100Groups pads the stages' groups to 100. Every ninth added group has three servers and sentinels,
// and the rest one server. More idle processes would saturate the two cores shared with Consul and
// Prometheus.
func padTo100Groups(stages []stage) (groups []*group) {
	for _, st := range stages {
		groups = append(groups, st.groups...)
	}
	for i := 0; len(groups) < 100; i++ {
		g := &group{name: fmt.Sprint("g", i), topology: fleet.Replication, nodes: []int{20 + i%5}}
		if i%9 == 0 {
			g.topology, g.nodes = fleet.Sentinel, append(g.nodes, 20+(i+1)%5, 20+(i+2)%5)
		}
		groups = append(groups, g)
	}
	return groups
}

func sentinelGroup(name string, nodes ...int) *group {
	return &group{name: name, topology: fleet.Sentinel, nodes: nodes}
}

func clusterGroup(name string, nodes ...int) *group {
	return &group{name: name, topology: fleet.Cluster, nodes: nodes, more: "shards = 3\nreplicas = 1\ninstances = 2"}
}

// runConcurrently runs subtests concurrently regardless of -parallel, because they mostly wait.
func runConcurrently(t *testing.T, tests map[string]func(*testing.T)) {
	var all sync.WaitGroup
	for name, test := range tests {
		all.Go(func() { t.Run(name, test) })
	}
	all.Wait()
}

type score struct {
	t             *testing.T
	mu            sync.Mutex
	faults, right int
	// seen is the set of false alerts.
	seen map[string]bool
}

func (s *score) wrong(a alert) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key := fmt.Sprint(a.Labels, a.ActiveAt); !s.seen[key] {
		s.seen[key] = true
		s.t.Errorf("a false alert, pending since %s: %v", a.ActiveAt.Format(time.TimeOnly), a.Labels)
	}
}

func (s *score) count(right bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faults++; right {
		s.right++
	}
}

// fault is a failure and the alert that it must raise.
type fault struct {
	name, alert string
	// group is nil for a fault of the whole fleet.
	group *group
	// prepare runs before timing starts.
	prepare func(*testing.T, *site, *group)
	// inject causes the fault and returns the nodes or proxies that the alert must name, and the
	// remedy.
	inject func(*testing.T, *site, *group) ([]string, remedy)
}

// remedy fixes the fault behind an alert and describes what it did.
type remedy func(alert) string

func (f fault) try(t *testing.T, s *site) {
	right := false
	defer func() { s.score.count(right && !t.Failed()) }()
	want := wanted{name: "Redfleet" + f.alert}
	if f.group != nil {
		want.group = f.group.name
	}
	if f.prepare != nil {
		f.prepare(t, s, f.group)
	}
	s.want(want, true)
	if f.alert == "MemoryFull" { // it never hides its warning
		s.want(wanted{"RedfleetMemoryHigh", want.group}, true)
	}
	where, repair := f.inject(t, s, f.group)
	began := time.Now()
	found := s.await(t, want, true)
	fired := time.Since(began)
	if fired > alertTimeout {
		t.Errorf("%s took %s", want.name, fired)
	}
	for _, a := range found {
		at := a.Labels["node"] + a.Labels["proxy"]
		if len(where) > 0 && !slices.Contains(where, at) {
			t.Errorf("the alert is not of %v: %v", where, a.Labels)
		}
		for _, word := range []string{s.Name, want.group, at} {
			if !strings.Contains(a.Annotations["summary"], word) {
				t.Errorf("%q does not name %s", a.Annotations["summary"], word)
			}
		}
	}
	needsLeader := f.alert == "NoLeader" || f.alert == "NoMetrics" // to send a message
	if !needsLeader {
		s.receiver.awaitAlert(t, want, fleet.CodeAlertStarted)
	} else if !s.lists(t, "RedfleetNoLeader") && f.alert == "NoLeader" {
		t.Error("redfleet alerts does not list the missing leader")
	}
	began = time.Now()
	did := repair(found[0])
	s.await(t, want, false)
	s.want(want, false)
	if !needsLeader {
		s.receiver.awaitAlert(t, want, fleet.CodeAlertEnded)
	}
	t.Logf("alerts fault=%s alert=%s fired_s=%.0f ended_s=%.0f %s", f.name, want.name, fired.Seconds(), time.Since(began).Seconds(), did)
	right = true
}

// runSuggested returns a remedy that runs the command in an alert's annotation, with yes appended to skip
// the prompt.
func (s *site) runSuggested(t *testing.T, annotation, yes string, env ...string) remedy {
	return func(a alert) string {
		s.changes.Lock()
		defer s.changes.Unlock()
		s.submit(t, a.Annotations[annotation]+yes, env...)
		return fmt.Sprintf("command=%q", a.Annotations[annotation]+yes)
	}
}

// manualRemedy returns a manual remedy. The alert's advice, or its output if it is a redfleet command,
// must contain message.
func (s *site) manualRemedy(t *testing.T, message, what string, repair func(alert)) remedy {
	return func(a alert) string {
		do := a.Annotations["do"]
		if strings.HasPrefix(do, "redfleet ") {
			r := s.shell(t.Context(), do) // exits nonzero because the group is unhealthy
			do = strings.Join(strings.Fields(r.Stdout+r.Stderr), " ")
		}
		if !strings.Contains(do, message) {
			t.Errorf("%q is missing in: %s", message, do)
		}
		repair(a)
		return fmt.Sprintf("command=%q by_hand=%q", a.Annotations["do"], what)
	}
}

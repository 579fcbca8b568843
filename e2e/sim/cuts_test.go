//go:build cuts

package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/effect"
)

// TestOperationsUnderCuts checks that operations survive a kill before or after each step of a
// fault-free run. It covers every coordinator step, and the first and last occurrence of each agent
// step.
func TestOperationsUnderCuts(t *testing.T) {
	const at = 10 * time.Second
	for _, asked := range []Event{
		{Kind: ChangeSettings}, {Kind: RemoveGroup}, {Kind: RemakeGroup}, {Kind: MoveMaster, Target: "master"}, {Kind: ReplaceNode, Target: "n3", Other: spare},
		{Kind: AdoptGroup}, {Kind: RollOut},
	} {
		t.Run(string(asked.Kind), func(t *testing.T) {
			asked.At, asked.For = at, 15*time.Second
			s := Schedule{Seed: 1, Persist: true, Evidence: true, Events: []Event{{At: time.Second, Kind: Apply}}}
			switch asked.Kind {
			case RemoveGroup:
				s.Events = append(s.Events, Event{At: 4 * time.Second, Kind: ApplyMore})
			case AdoptGroup:
				s.Events = nil // the group exists, but the fleet has no spec yet
			}
			s.Events = append(s.Events, asked)
			cuts := cutsOf(run(t, s, true).Trace, at, s.end())
			if len(cuts) < 10 {
				t.Fatalf("only %d steps", len(cuts))
			}
			for _, cut := range cuts {
				one := s
				one.Events = append(slices.Clone(s.Events), cut)
				r := run(t, one, asked.Kind == RollOut)
				if starts := startsOf(r.Trace, at); asked.Kind == RollOut && !maps.Equal(starts, map[string]int{"n1": 1, "n2": 1, "n3": 1}) {
					t.Errorf("the servers were started so often: %v\n%s", starts, one)
				}
				if len(r.Violations) > 0 || r.Coverage.Faults[KillSelf] != 1 || r.Coverage.Faults[asked.Kind] != 1 {
					t.Errorf("%q, with the faults %v\n%s", r.Violations, r.Coverage.Faults, one)
				}
			}
			fmt.Printf("sim-cuts kind=%s cuts=%d failed=%t\n", asked.Kind, len(cuts), t.Failed())
		})
	}
	t.Run("adopt-group with other faults", adoptionUnderFaults)
}

// cutsOf returns kill events for the labels traced in [from, to).
func cutsOf(trace []string, from, to time.Duration) (cuts []Event) {
	count, within := map[string]int{}, map[string][]int{}
	for _, line := range trace {
		words := strings.Fields(line)
		if len(words) < 5 || words[2] != "label" {
			continue
		}
		name := strings.Join(words[3:], " ")
		count[name]++
		if at, _ := time.ParseDuration(words[0] + "s"); at >= from && at < to {
			within[name] = append(within[name], count[name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(within)) {
		point, label, _ := strings.Cut(name, " ")
		for i, nth := range within[name] {
			if i == 0 || i == len(within[name])-1 || strings.HasPrefix(label, "coordinator:") {
				cuts = append(cuts, Event{Label: effect.Label(label), Point: effect.Point(point), Nth: nth, Kind: KillSelf, Target: "self"})
			}
		}
	}
	return cuts
}

// startsOf counts the starts of main's server on each node since from.
func startsOf(trace []string, from time.Duration) map[string]int {
	starts := map[string]int{}
	for _, line := range trace {
		words := strings.Fields(line)
		if len(words) != 4 || words[2]+" "+words[3] != "redis-main-6379 runs" {
			continue
		}
		if at, _ := time.ParseDuration(words[0] + "s"); at >= from {
			starts[strings.TrimSuffix(words[1], "/systemd")]++
		}
	}
	return starts
}

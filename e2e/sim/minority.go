package sim

import (
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
)

// seats notes whose sentinel has lost what it knew with its disk and has not run since, and
// whose is new in the group and has not run yet.
// The zero value is ready; the judge guards it.
type seats struct {
	ran, blank map[string]bool
	// minority: at some time those that still knew were no majority.
	minority bool
}

// runs: a sentinel of group "main" runs on a node; it was told who the master is.
func (s *seats) runs(node string) {
	if s.ran == nil {
		s.ran, s.blank = map[string]bool{}, map[string]bool{}
	}
	s.ran[node] = true
	delete(s.blank, node)
}

// wiped: a node's disk went. members are the group's, and behind are those of them whose
// sentinels have not heard of the last failover.
func (s *seats) wiped(node string, members, behind []string) {
	if !s.ran[node] {
		return // there was nothing that it could lose
	}
	s.unknowing(node, members, behind...)
}

// joins: a node is a member from now on; it may have been one before.
func (s *seats) joins(node string, members []string) {
	if s.blank != nil && !s.ran[node] {
		s.unknowing(node, members)
	}
}

func (s *seats) unknowing(node string, members []string, behind ...string) {
	s.blank[node] = true
	knowing := len(slices.DeleteFunc(slices.Clone(members), func(m string) bool { return s.blank[m] || slices.Contains(behind, m) }))
	s.minority = s.minority || knowing < fleet.Majority(len(members))
}

// sentinelRuns: a sentinel was started.
func (j *judge) sentinelRuns(n *node) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.seats.runs(n.name)
}

// joins: a change of nodes made a node a member of group "main".
func (j *judge) joins(n *node, members []*node) {
	var names []string
	for _, m := range members {
		names = append(names, m.name)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.seats.joins(n.name, names)
}

// behind are the members whose sentinels have not heard of the last failover of group "main",
// by what they keep on their disks.
func behind(members []*node) (names []string) {
	named, last := map[string]redisconf.MonitoredMaster{}, redisconf.MonitoredMaster{}
	for _, n := range members {
		kept, err := readSentinel(filepath.Join(n.folder("sentinel-main-26379"), "sentinel.conf"))
		if err != nil {
			continue // it never ran, or its disk went
		}
		for _, m := range kept.Masters {
			named[n.name] = m
			if m.ConfigEpoch >= last.ConfigEpoch {
				last = m
			}
		}
	}
	for name, m := range named { // the epoch alone is not written at once
		if m.ConfigEpoch < last.ConfigEpoch && m.Addr != last.Addr {
			names = append(names, name)
		}
	}
	return names
}

// minority: the disks of so many members went at once, or of one while another was
// replaced or had been off during a failover, that those whose
// sentinels still knew the master were no majority. A new one believes no fewer, so that nothing brings the others back
// (docs/operations/guarantees.md).
func (j *judge) minority() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.seats.minority
}

package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// pollInterval is the polling interval for awaited reports that may not update a news key.
	pollInterval = 10 * time.Second
	// Every auditInterval, 1/auditParts of the reports are reread to detect missing news keys and
	// manual edits.
	auditInterval = time.Minute
	auditParts    = 10
)

// audit is the state of the periodic reads.
type audit struct {
	polled, audited time.Time
	part            int
	// silent lists the nodes that do not answer Consul's checks. Any new report clears that state.
	silent []string
	// missing is set if a node has yet to report. An agent with an older token would write no news key.
	missing bool
}

// Expect determines from state which reports must be polled.
func (m *Mirror) Expect(state fleet.State) {
	m.audit.silent, m.audit.missing = nil, false
	for node, r := range state.Reports {
		if r.Alive && state.WhyUnresponsive(node) != "" {
			m.audit.silent = append(m.audit.silent, node)
		}
	}
	if state.Spec == nil {
		return
	}
	for _, g := range state.Spec.Spec.Groups {
		for _, node := range elect.Nodes(g) {
			_, reported := state.Reports[node]
			m.audit.missing = m.audit.missing || !reported
		}
	}
}

// reportsDue returns the nodes whose reports are due for a periodic read.
func (m *Mirror) reportsDue(ctx context.Context, now time.Time) (nodes []string, err error) {
	a, compare := &m.audit, ""
	if now.Sub(a.polled) >= pollInterval {
		a.polled, nodes = now, slices.Clone(a.silent)
		if a.missing {
			compare = m.keys.Reports()
		}
	}
	if now.Sub(a.audited) >= auditInterval {
		a.audited, a.part = now, (a.part+1)%auditParts
		part, err := m.auditNodes(ctx, a.part, now)
		if err != nil {
			return nil, err
		}
		if nodes = append(nodes, part...); a.part == 0 {
			compare = m.keys.Prefix()
			m.forceReread(now)
		}
	}
	if compare == "" {
		return nodes, nil
	}
	newcomers, err := m.compareNames(ctx, compare)
	return append(nodes, newcomers...), err
}

// auditNodes returns the nodes in one audit partition. Reports without a news key are read directly
// instead.
func (m *Mirror) auditNodes(ctx context.Context, part int, now time.Time) (nodes []string, err error) {
	for i, key := range slices.Sorted(maps.Keys(m.read)) {
		if i%auditParts != part {
			continue
		}
		if _, reported := m.entries[m.keys.News(fleet.Base(key))]; reported {
			nodes = append(nodes, fleet.Base(key))
			continue
		}
		entries, err := m.client.Read(ctx, []string{key}, nil)
		if err != nil {
			return nil, err
		}
		m.storeEntries(entries, now)
	}
	return nodes, nil
}

// forceReread forces a reread of prefixes whose last change was not observed. A watch shows only the
// last write, so the leader's write can mask a manual one.
func (m *Mirror) forceReread(now time.Time) {
	for _, p := range m.partitions {
		if now.Sub(p.wroteAt) >= CatchUp {
			p.has, p.wrote = p.seen, 0
		}
	}
}

// compareNames compares the unwatched keys under prefix with the cache. It returns newly reporting
// nodes; any other difference is an error.
func (m *Mirror) compareNames(ctx context.Context, prefix string) (newcomers []string, err error) {
	names, err := m.client.Keys(ctx, prefix)
	if err != nil {
		return nil, err
	}
	unwatched := partition{prefixes: []string{m.keys.Reports(), m.keys.Claims(), m.keys.Recoveries()}}
	there := make(map[string]bool, len(names))
	for _, key := range names {
		there[key] = true
		switch _, known := m.entries[key]; {
		case known, key == m.keys.InSync(strings.Split(fleet.Base(key), ".")[0]): // agents create it, and only they read it
		case strings.HasPrefix(key, m.keys.Reports()):
			newcomers = append(newcomers, fleet.Base(key))
		case unwatched.contains(key):
			return nil, fmt.Errorf("%s is new", key)
		}
	}
	for key := range m.entries {
		if !there[key] && strings.HasPrefix(key, prefix) && unwatched.contains(key) {
			return nil, fmt.Errorf("%s was deleted", key)
		}
	}
	return newcomers, nil
}

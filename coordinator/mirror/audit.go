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
	// pollEvery is how often nodes are looked for whose next report matters and may be no news.
	pollEvery = 10 * time.Second
	// Each auditEvery one of auditParts of the reports is read, for what changes without news: an
	// agent went back to an older release, or somebody wrote by hand.
	auditEvery = time.Minute
	auditParts = 10
)

// audit is what is read by time, and not upon a change.
type audit struct {
	polled, audited time.Time
	part            int
	// silent are the nodes whose agents Consul's checks miss, which their next sign of life ends.
	silent []string
	// missing: a node of the spec has not reported yet, and may do so with an older release.
	missing bool
}

// Expect notes, from the records as they are, whom the next looks have to ask for.
func (m *Mirror) Expect(w fleet.World) {
	m.audit.silent, m.audit.missing = nil, false
	for node, r := range w.Reports {
		if r.Alive && w.Silence(node) != "" {
			m.audit.silent = append(m.audit.silent, node)
		}
	}
	if w.Spec == nil {
		return
	}
	for _, g := range w.Spec.Spec.Groups {
		for _, node := range elect.Nodes(g) {
			_, reported := w.Reports[node]
			m.audit.missing = m.audit.missing || !reported
		}
	}
}

// unannounced are the nodes whose reports are to be read now, news or not.
func (m *Mirror) unannounced(ctx context.Context, now time.Time) (nodes []string, err error) {
	a, compare := &m.audit, ""
	if now.Sub(a.polled) >= pollEvery {
		a.polled, nodes = now, slices.Clone(a.silent)
		if a.missing {
			compare = m.keys.Reports()
		}
	}
	if now.Sub(a.audited) >= auditEvery {
		a.audited, a.part = now, (a.part+1)%auditParts
		part, err := m.part(ctx, a.part, now)
		if err != nil {
			return nil, err
		}
		if nodes = append(nodes, part...); a.part == 0 {
			compare = m.keys.Prefix()
			m.distrust(now)
		}
	}
	if compare == "" {
		return nodes, nil
	}
	newcomers, err := m.compareNames(ctx, compare)
	return append(nodes, newcomers...), err
}

// part are the nodes whose turn it is. The report of one that never told news it reads itself.
func (m *Mirror) part(ctx context.Context, part int, now time.Time) (nodes []string, err error) {
	for i, key := range slices.Sorted(maps.Keys(m.read)) {
		if i%auditParts != part {
			continue
		}
		if _, told := m.entries[m.keys.News(fleet.Base(key))]; told {
			nodes = append(nodes, fleet.Base(key))
			continue
		}
		entries, err := m.client.Read(ctx, []string{key}, nil)
		if err != nil {
			return nil, err
		}
		m.take(entries, now)
	}
	return nodes, nil
}

// distrust has the next look read the folders whose last change was not seen. A watch tells of the
// last write alone, and one by hand may have come right before the lease holder's.
func (m *Mirror) distrust(now time.Time) {
	for _, s := range m.shelves {
		if now.Sub(s.wroteAt) >= CatchUp {
			s.has, s.wrote = s.seen, 0
		}
	}
}

// compareNames finds, below a prefix, the keys that came or went where nobody watches. It gives the
// nodes that are new; any other difference is an error.
func (m *Mirror) compareNames(ctx context.Context, prefix string) (newcomers []string, err error) {
	names, err := m.client.Keys(ctx, prefix)
	if err != nil {
		return nil, err
	}
	unwatched := shelf{folders: []string{m.keys.Reports(), m.keys.Claims(), m.keys.Recoveries()}}
	there := make(map[string]bool, len(names))
	for _, key := range names {
		there[key] = true
		switch _, known := m.entries[key]; {
		case known:
		case strings.HasPrefix(key, m.keys.Reports()):
			newcomers = append(newcomers, fleet.Base(key))
		case unwatched.holds(key):
			return nil, fmt.Errorf("%s is new", key)
		}
	}
	for key := range m.entries {
		if !there[key] && strings.HasPrefix(key, prefix) && unwatched.holds(key) {
			return nil, fmt.Errorf("%s is gone", key)
		}
	}
	return newcomers, nil
}

// Package mirror keeps a copy of a fleet's records, and reads only what changes. Consul has no
// such thing: a watch on a folder gives all that is in it after each write, which in a large fleet
// is megabytes, many times a second.
//
// The copy can be a moment old, so whoever decides by it checks when he writes. Where the mirror
// cannot be sure of it, it says so, and the caller reads everything anew.
package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// CatchUp is how long a watch may take to show a write.
const CatchUp = 2 * time.Second

// Mirror is one goroutine's, but for its Watches.
type Mirror struct {
	keys    fleet.Keys
	client  *consul.Client
	entries map[string]consul.Entry
	// read is when each report was read.
	read    map[string]time.Time
	shelves []*shelf
	// spec is what the spec's watch had heard of when it was read.
	spec  uint64
	inbox inbox
	audit audit
}

// shelf are folders that are read together, so that they are of one moment.
type shelf struct {
	folders []string
	// own: the lease holder alone writes there, and need not read what it wrote.
	own bool
	// seen is the newest index that was read, has the one up to which it counts as read, which a
	// deleted key makes higher, and wrote that of the last own write, at wroteAt.
	seen, has, wrote uint64
	wroteAt          time.Time
}

func shelves(k fleet.Keys) []*shelf {
	return []*shelf{
		{folders: []string{k.Control(), k.Groups(), k.Secret(""), k.Goals()}, own: true},
		{folders: []string{k.Spec(), k.Requests()}},
		{folders: []string{k.Events()}},
	}
}

func (s *shelf) holds(key string) bool {
	return slices.ContainsFunc(s.folders, func(folder string) bool { return strings.HasPrefix(key, folder) })
}

func (s *shelf) newest(entries []consul.Entry) (index uint64) {
	for _, folder := range s.folders {
		index = max(index, consul.Newest(entries, folder))
	}
	return index
}

// goneFor is how long an agent that never told news must be gone until it is not expected back.
const goneFor = time.Hour

// Fits tells whether a fleet can be mirrored. It cannot where an agent does not tell its news,
// since it is of an older release or may not, nor where a folder is empty: its watch would wake
// with every write to Consul (hazard K4).
func Fits(k fleet.Keys, entries []consul.Entry, w fleet.World) bool {
	for _, r := range w.Reports {
		if r.Alive && r.Said == 0 || r.Report.News == 0 && w.Now.Sub(r.Report.At) < goneFor {
			return false
		}
	}
	folders := []string{k.Newsroom()}
	for _, s := range shelves(k) {
		folders = append(folders, s.folders...)
	}
	return !slices.ContainsFunc(folders, func(folder string) bool { return consul.Newest(entries, folder) == 0 })
}

// New begins with all records of a fleet, as they were at one moment.
func New(client *consul.Client, keys fleet.Keys, entries []consul.Entry, now time.Time) *Mirror {
	m := &Mirror{keys: keys, client: client, entries: map[string]consul.Entry{}, read: map[string]time.Time{}, shelves: shelves(keys),
		inbox: inbox{wake: make(chan struct{}, 1), heard: heard{index: map[string]uint64{}}}, audit: audit{polled: now, audited: now}}
	m.take(entries, now)
	m.spec = consul.Newest(entries, keys.Spec())
	for _, s := range m.shelves {
		s.seen = s.newest(entries)
		s.has = s.seen
		for _, folder := range s.folders {
			m.inbox.index[folder] = consul.Newest(entries, folder)
		}
	}
	return m
}

// checkNotOlder fails if an entry is older than its copy, which means that Consul was restored. Restored records
// mixed with current ones can show an outage that never happened.
func (m *Mirror) checkNotOlder(entries []consul.Entry) error {
	for _, e := range entries {
		if e.Index < m.entries[e.Key].Index {
			return fmt.Errorf("Consul returned an older version of %s than before", e.Key)
		}
	}
	return nil
}

func (m *Mirror) take(entries []consul.Entry, now time.Time) {
	for _, e := range entries {
		if strings.HasPrefix(e.Key, m.keys.Reports()) {
			m.read[e.Key] = now
		}
		m.entries[e.Key] = e
	}
}

// Look reads what changed, and gives all records in the order of their names. After an error the
// mirror is of no more use.
func (m *Mirror) Look(ctx context.Context, now time.Time) ([]consul.Entry, error) {
	h := m.inbox.empty()
	if h.back {
		return nil, errors.New("Consul went back in time")
	}
	for _, s := range m.shelves {
		if err := m.readShelf(ctx, s, h, now); err != nil {
			return nil, err
		}
	}
	unannounced, err := m.unannounced(ctx, now)
	if err != nil {
		return nil, err
	}
	if err := m.readReports(ctx, h.news, unannounced, now); err != nil {
		return nil, err
	}
	out := make([]consul.Entry, 0, len(m.entries))
	for _, key := range slices.Sorted(maps.Keys(m.entries)) {
		out = append(out, m.entries[key])
	}
	return out, nil
}

// readShelf reads its folders where their watches have heard of more than it has.
func (m *Mirror) readShelf(ctx context.Context, s *shelf, h heard, now time.Time) error {
	heard := h.of(s)
	switch {
	case heard < s.wrote && now.Sub(s.wroteAt) >= CatchUp:
		return fmt.Errorf("Consul does not show what was written at index %d", s.wrote)
	case heard <= s.has || s.own && heard <= s.wrote:
		return nil
	}
	entries, err := m.fetch(ctx, s, h)
	if err == nil {
		err = m.checkNotOlder(entries)
	}
	if err != nil {
		return err
	}
	maps.DeleteFunc(m.entries, func(key string, _ consul.Entry) bool { return s.holds(key) })
	m.take(entries, now)
	s.seen = s.newest(entries)
	s.has = max(heard, s.seen)
	if s.holds(m.keys.Spec()) {
		m.spec = h.index[m.keys.Spec()]
	}
	return nil
}

// fetch gives what is on a shelf now. The spec is large, and each step of an operation changes its
// shelf: where its watch has heard of nothing it is checked, and not read.
func (m *Mirror) fetch(ctx context.Context, s *shelf, h heard) ([]consul.Entry, error) {
	// What agents offered to an emptied Consul is mostly not there, and cannot be watched (K4).
	folders, spec := append([]string{m.keys.Recoveries()}, s.folders...), m.keys.Spec()
	if s.holds(spec) && h.index[spec] == m.spec {
		others := slices.DeleteFunc(slices.Clone(folders), func(folder string) bool { return folder == spec })
		entries, err := m.client.Read(ctx, nil, others, consul.CheckIndex(spec, m.entries[spec].Index))
		if !errors.Is(err, consul.ErrConflict) {
			for key, e := range m.entries {
				if strings.HasPrefix(key, spec) {
					entries = append(entries, e)
				}
			}
			return entries, err
		}
	}
	return m.client.Read(ctx, nil, folders)
}

// readReports reads those whose news changed, and those of more nodes, each with its news.
func (m *Mirror) readReports(ctx context.Context, news []consul.Entry, nodes []string, now time.Time) error {
	for _, e := range news {
		if m.entries[e.Key].Index != e.Index {
			nodes = append(nodes, fleet.Base(e.Key))
		}
	}
	slices.Sort(nodes)
	for some := range slices.Chunk(slices.Compact(nodes), consul.MaxTxnOps/2) {
		var keys []string
		for _, node := range some {
			keys = append(keys, m.keys.News(node), m.keys.Report(node))
		}
		entries, err := m.client.Read(ctx, keys, nil)
		if err == nil {
			err = m.checkNotOlder(entries)
		}
		if err != nil {
			return err
		}
		m.take(entries, now)
	}
	for _, e := range news {
		if m.entries[e.Key].Index < e.Index {
			return fmt.Errorf("Consul answers with an older %s than it told of", e.Key)
		}
	}
	return nil
}

// Wrote takes over a transaction of the lease holder's, with Consul's answers to its steps.
func (m *Mirror) Wrote(ops []consul.Op, answers []consul.Entry, now time.Time) {
	for i, answer := range answers {
		e, wrote, gone := ops[i].After(answer)
		if gone {
			delete(m.entries, e.Key)
		}
		if !wrote {
			continue
		}
		m.entries[e.Key] = e
		for _, s := range m.shelves {
			if s.holds(e.Key) && e.Index > s.wrote {
				s.wrote, s.wroteAt = e.Index, now
			}
		}
	}
}

// Unsure tells that it is to look again soon, whether or not anything changes.
func (m *Mirror) Unsure() bool {
	m.inbox.mu.Lock()
	defer m.inbox.mu.Unlock()
	return slices.ContainsFunc(m.shelves, func(s *shelf) bool { return m.inbox.of(s) < s.wrote })
}

// Sign gives the reports the age that they have in Consul, where each agent writes its own anew
// all the time.
func (m *Mirror) Sign(w fleet.World) {
	for node, rec := range w.Reports {
		if since := w.Now.Sub(m.read[m.keys.Report(node)]); rec.Alive && since > fleet.SignEvery {
			rec.Report.At = rec.Report.At.Add(since - fleet.SignEvery)
			w.Reports[node] = rec
		}
	}
}

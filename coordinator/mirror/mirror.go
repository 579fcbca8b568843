// Package mirror caches a fleet's records and fetches only changes. A Consul prefix watch returns
// every key after each write, which in a large fleet means megabytes many times a second.
//
// The cache can be slightly stale, so writes based on it must use check-and-set. If it may be
// inconsistent, the mirror returns an error and the caller must reload all records.
//
// The leader watches everything instead before the first group has goals, while planning is blocked,
// after a Consul restore, and while any agent writes no news key.
package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// CatchUp is how long a watch may take to show a write.
const CatchUp = 2 * time.Second

// Mirror caches a fleet's records. Only the functions from Watches may run concurrently.
type Mirror struct {
	keys    fleet.Keys
	client  *consul.Client
	entries map[string]consul.Entry
	// read is when each report was read.
	read       map[string]time.Time
	partitions []*partition
	// spec is the spec's watch index at its last read.
	spec  uint64
	inbox inbox
	audit audit
}

// partition is a set of key prefixes that are read in one transaction.
type partition struct {
	prefixes []string
	// leaderOnly is set if only the leader writes here, so its writes need no reread.
	leaderOnly bool
	// seen is the newest index read. has is the index that the cache covers, which is higher after
	// a deletion. wrote is the index of the leader's last write, made at wroteAt.
	seen, has, wrote uint64
	wroteAt          time.Time
}

func partitions(k fleet.Keys) []*partition {
	return []*partition{
		{prefixes: []string{k.Control(), k.Groups(), k.Secret(""), k.Goals()}, leaderOnly: true},
		{prefixes: []string{k.Spec(), k.Operations()}},
		{prefixes: []string{k.Events()}},
	}
}

func (p *partition) contains(key string) bool {
	return slices.ContainsFunc(p.prefixes, func(dir string) bool { return strings.HasPrefix(key, dir) })
}

func (p *partition) newest(entries []consul.Entry) (index uint64) {
	for _, dir := range p.prefixes {
		index = max(index, consul.Newest(entries, dir))
	}
	return index
}

// offlineAgentGrace is how long an offline agent that writes no news key prevents mirroring.
const offlineAgentGrace = time.Hour

// Fits reports whether a fleet can be mirrored. Every agent must write a news key, which a token with
// an older policy cannot. No watched prefix may be empty, since its watch would wake on every
// Consul write (hazard K4).
func Fits(k fleet.Keys, entries []consul.Entry, state fleet.State) bool {
	for _, r := range state.Reports {
		if r.Alive && r.ChangeIndex == 0 || r.Report.News == 0 && state.Now.Sub(r.Report.At) < offlineAgentGrace {
			return false
		}
	}
	dirs := []string{k.NewsPrefix()}
	for _, p := range partitions(k) {
		dirs = append(dirs, p.prefixes...)
	}
	return !slices.ContainsFunc(dirs, func(dir string) bool { return consul.Newest(entries, dir) == 0 })
}

// New returns a Mirror initialized from a consistent snapshot of all records.
func New(client *consul.Client, keys fleet.Keys, entries []consul.Entry, now time.Time) *Mirror {
	m := &Mirror{keys: keys, client: client, entries: map[string]consul.Entry{}, read: map[string]time.Time{}, partitions: partitions(keys),
		inbox: inbox{wake: make(chan struct{}, 1), watchResults: watchResults{index: map[string]uint64{}}}, audit: audit{polled: now, audited: now}}
	m.storeEntries(entries, now)
	m.spec = consul.Newest(entries, keys.Spec())
	for _, p := range m.partitions {
		p.seen = p.newest(entries)
		p.has = p.seen
		for _, dir := range p.prefixes {
			m.inbox.index[dir] = consul.Newest(entries, dir)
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

func (m *Mirror) storeEntries(entries []consul.Entry, now time.Time) {
	for _, e := range entries {
		if strings.HasPrefix(e.Key, m.keys.Reports()) {
			m.read[e.Key] = now
		}
		m.entries[e.Key] = e
	}
}

// Fetch fetches changes and returns all records, sorted by key. After an error, the mirror must be
// discarded.
func (m *Mirror) Fetch(ctx context.Context, now time.Time) ([]consul.Entry, error) {
	r := m.inbox.drain()
	if r.wentBack {
		return nil, errors.New("Consul's index went backwards")
	}
	for _, p := range m.partitions {
		if err := m.readPartition(ctx, p, r, now); err != nil {
			return nil, err
		}
	}
	unannounced, err := m.reportsDue(ctx, now)
	if err != nil {
		return nil, err
	}
	if err := m.readReports(ctx, r.news, unannounced, now); err != nil {
		return nil, err
	}
	out := make([]consul.Entry, 0, len(m.entries))
	for _, key := range slices.Sorted(maps.Keys(m.entries)) {
		out = append(out, m.entries[key])
	}
	return out, nil
}

// readPartition rereads p if its watches report a newer index.
func (m *Mirror) readPartition(ctx context.Context, p *partition, r watchResults, now time.Time) error {
	watchedIndex := r.indexOf(p)
	switch {
	case watchedIndex < p.wrote && now.Sub(p.wroteAt) >= CatchUp:
		return fmt.Errorf("Consul has not returned the write at index %d", p.wrote)
	case watchedIndex <= p.has || p.leaderOnly && watchedIndex <= p.wrote:
		return nil
	}
	entries, err := m.fetch(ctx, p, r)
	if err == nil {
		err = m.checkNotOlder(entries)
	}
	if err != nil {
		return err
	}
	maps.DeleteFunc(m.entries, func(key string, _ consul.Entry) bool { return p.contains(key) })
	m.storeEntries(entries, now)
	p.seen = p.newest(entries)
	p.has = max(watchedIndex, p.seen)
	if p.contains(m.keys.Spec()) {
		m.spec = r.index[m.keys.Spec()]
	}
	return nil
}

// fetch returns a partition's current entries. The large spec shares a partition with the frequently
// updated operations, so only its index is checked unless its watch fired.
func (m *Mirror) fetch(ctx context.Context, p *partition, r watchResults) ([]consul.Entry, error) {
	// The recovery prefix is usually empty and so cannot be watched (hazard K4).
	dirs, spec := append([]string{m.keys.Recoveries()}, p.prefixes...), m.keys.Spec()
	if p.contains(spec) && r.index[spec] == m.spec {
		others := slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return dir == spec })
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
	return m.client.Read(ctx, nil, dirs)
}

// readReports fetches the report and news key of the given nodes and of those whose news changed.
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
		m.storeEntries(entries, now)
	}
	for _, e := range news {
		if m.entries[e.Key].Index < e.Index {
			return fmt.Errorf("Consul returned an older version of %s than its watch reported", e.Key)
		}
	}
	return nil
}

// Wrote applies the leader's own transaction and its results to the cache.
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
		for _, p := range m.partitions {
			if p.contains(e.Key) && e.Index > p.wrote {
				p.wrote, p.wroteAt = e.Index, now
			}
		}
	}
}

// Unsure reports whether the watches have yet to show one of the leader's writes. If so, call Fetch
// again soon.
func (m *Mirror) Unsure() bool {
	m.inbox.mu.Lock()
	defer m.inbox.mu.Unlock()
	return slices.ContainsFunc(m.partitions, func(p *partition) bool { return m.inbox.indexOf(p) < p.wrote })
}

// Sign advances the timestamps of live reports in state to account for periodic rewrites, which the
// mirror does not fetch.
func (m *Mirror) Sign(state fleet.State) {
	for node, rec := range state.Reports {
		if since := state.Now.Sub(m.read[m.keys.Report(node)]); rec.Alive && since > fleet.HeartbeatInterval {
			rec.Report.At = rec.Report.At.Add(since - fleet.HeartbeatInterval)
			state.Reports[node] = rec
		}
	}
}

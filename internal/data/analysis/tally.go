package analysis

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

const (
	// maxPrefixes is how many prefixes a Tally counts at a time.
	maxPrefixes = 1 << 13
	// maxPrefixLength is how much of a name is searched for separators.
	maxPrefixLength = 256
)

// Options selects what a report shows.
type Options struct {
	// A prefix ends after Depth separators, or after the last one if a name has fewer.
	Separator string
	Depth     int
	// Count is the length of the lists of prefixes, keys and growth. It must be positive.
	Count int
}

// Tally counts keys in bounded memory.
type Tally struct {
	Summary
	options Options
	types   []Type
	largest []Key
	// index locates prefixes by a 64-bit hash, which is much faster than by Scope if each key has a new prefix.
	prefixes []Prefix
	index    map[uint64]int
	seed     maphash.Seed
}

func newTally(o Options) *Tally {
	return &Tally{options: o, types: []Type{}, largest: []Key{},
		prefixes: make([]Prefix, 0, maxPrefixes), index: map[uint64]int{}, seed: maphash.MakeSeed()}
}

func (t *Tally) hash(s Scope) uint64 { return maphash.String(t.seed, string(s.Prefix)) + uint64(s.DB) }

// prefix returns the counters of a prefix, and adds them if it is new.
func (t *Tally) prefix(s Scope) *Prefix {
	hash := t.hash(s)
	at, known := t.index[hash]
	if !known {
		if len(t.prefixes) == maxPrefixes {
			t.dropSmallPrefixes()
		}
		at, s.Prefix = len(t.prefixes), Name(strings.Clone(string(s.Prefix)))
		t.index[hash], t.prefixes = at, t.prefixes[:at+1]
		t.prefixes[at] = Prefix{Scope: s, Types: t.prefixes[at].Types[:0], missed: t.Undercount}
	}
	return &t.prefixes[at]
}

func (o Options) prefixOf(name string) string {
	name, end := name[:min(len(name), maxPrefixLength)], 0
	for range o.Depth {
		at := strings.Index(name[end:], o.Separator)
		if at < 0 {
			break
		}
		end += at + len(o.Separator)
	}
	return name[:end]
}

func (t *Tally) addKey(key rdb.Usage) {
	u := Usage{Keys: 1, Bytes: key.Bytes}
	if !key.Expires {
		u.NoExpiryKeys, u.NoExpiryBytes = 1, key.Bytes
	}
	p := t.prefix(Scope{key.DB, Name(t.options.prefixOf(key.Name))})
	t.add(u, 1)
	p.add(u, 1)
	t.types, p.Types = addToType(t.types, key.Type, u), addToType(p.Types, key.Type, u)

	if n := len(t.largest); n < t.options.Count || key.Bytes > t.largest[n-1].Bytes {
		at, _ := slices.BinarySearchFunc(t.largest, key.Bytes, func(k Key, bytes int64) int { return cmp.Compare(bytes, k.Bytes) })
		t.largest = slices.Insert(t.largest, at, Key{key.DB, Name(strings.Clone(key.Name)), key.Type, key.Bytes, key.Expires})
		t.largest = t.largest[:min(n+1, t.options.Count)]
	}
}

func addToType(types []Type, name string, u Usage) []Type {
	at := slices.IndexFunc(types, func(t Type) bool { return t.Type == name })
	if at < 0 {
		return append(types, Type{name, u})
	}
	types[at].add(u, 1)
	return types
}

// dropSmallPrefixes forgets the smaller half of the prefixes. As in lossy counting, each is ranked by the most that it
// can have, so a large prefix is kept even if its keys are small and come late. Undercount stays below the total
// memory divided by maxPrefixes/2.
func (t *Tally) dropSmallPrefixes() {
	sizes := make([]int64, 0, len(t.prefixes))
	for _, p := range t.prefixes {
		sizes = append(sizes, p.Bytes+p.missed)
	}
	slices.Sort(sizes)
	t.Undercount = sizes[len(sizes)/2]
	clear(t.index)
	for i := range t.prefixes {
		if p, kept := &t.prefixes[i], len(t.index); p.Bytes+p.missed > t.Undercount {
			t.index[t.hash(p.Scope)] = kept
			t.prefixes[kept], *p = *p, t.prefixes[kept] // a dropped one keeps its slice of types, for reuse
		}
	}
	t.prefixes = t.prefixes[:len(t.index)]
}

// Report returns the results, with the growth since earlier unless that is nil. It omits prefixes and changes that are
// too small to be told from the undercount.
func (t *Tally) Report(earlier *Tally) Report {
	r := Report{Summary: t.Summary, Types: sortTypes(t.types), Prefixes: []Prefix{}, Other: t.Usage, Largest: t.largest, Growth: []Growth{}}
	if earlier != nil {
		r.Since = &earlier.Summary
	}
	for _, p := range slices.SortedFunc(slices.Values(t.prefixes), func(a, b Prefix) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.DB, b.DB), cmp.Compare(a.Prefix, b.Prefix))
	}) {
		if len(r.Prefixes) < t.options.Count && p.Bytes > p.missed {
			sortTypes(p.Types)
			r.Prefixes = append(r.Prefixes, p)
			r.Other.add(p.Usage, -1)
		}
		if earlier == nil {
			continue
		}
		before := Prefix{missed: earlier.Undercount}
		if at, known := earlier.index[earlier.hash(p.Scope)]; known {
			before = earlier.prefixes[at]
		}
		if added := p.Bytes - before.Bytes; added > p.missed+before.missed {
			r.Growth = append(r.Growth, Growth{p.Scope, p.Keys - before.Keys, added, before.Bytes})
		}
	}
	slices.SortStableFunc(r.Growth, func(a, b Growth) int { return cmp.Compare(b.AddedBytes, a.AddedBytes) })
	r.Growth = r.Growth[:min(len(r.Growth), t.options.Count)]
	return r
}

func sortTypes(types []Type) []Type {
	slices.SortFunc(types, func(a, b Type) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Type, b.Type)) })
	return types
}

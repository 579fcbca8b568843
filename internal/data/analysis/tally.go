package analysis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// maxNameLength is how much of a name is used for its prefix and pattern, and as an example.
const maxNameLength = 256

// Options selects what a report shows.
type Options struct {
	// A prefix ends after Depth separators, or after the last one if a name has fewer.
	Separator string
	Depth     int
	// Count is the length of the lists of prefixes, keys and growth. It must be positive.
	Count int
	// Patterns finds the patterns from the IDs in the names. Otherwise they are the prefixes.
	Patterns bool
}

// Tally counts keys in bounded memory.
type Tally struct {
	Summary
	options Options
	types   []Type
	largest []Key
	// patterns is nil without Options.Patterns.
	prefixes, patterns *table
	// key and name are buffers of addKey.
	key  row
	name []byte
}

func newTally(o Options) *Tally {
	t := &Tally{options: o, types: []Type{}, largest: []Key{}, prefixes: newTable(maxPrefixes, nil)}
	if o.Patterns {
		t.patterns = newTable(maxPatterns, newTable(maxPatterns, newTable(maxPatterns, nil)))
	}
	return t
}

func (o Options) prefixOf(name string) string {
	name, end := name[:min(len(name), maxNameLength)], 0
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
	t.add(u, 1)
	t.types = addToType(t.types, key.Type, u)

	name, k := key.Name[:min(len(key.Name), maxNameLength)], &t.key
	k.db, k.Usage, k.types = key.DB, u, append(k.types[:0], Type{key.Type, u})
	k.example, k.exampleBytes = append(k.example[:0], name...), key.Bytes
	t.prefixes.count(k.example[:len(t.options.prefixOf(name))], k)
	t.Undercount = t.prefixes.undercount
	if t.patterns != nil {
		t.name = appendPattern(t.name[:0], name)
		if len(name) < len(key.Name) && t.name[len(t.name)-1] != '*' {
			t.name = append(t.name, '*')
		}
		t.patterns.count(t.name, k)
	}

	if n := len(t.largest); n < t.options.Count || key.Bytes > t.largest[n-1].Bytes {
		at, _ := slices.BinarySearchFunc(t.largest, key.Bytes, func(k Key, bytes int64) int { return cmp.Compare(bytes, k.Bytes) })
		t.largest = slices.Insert(t.largest, at, Key{key.DB, Name(strings.Clone(key.Name)), key.Type, key.Bytes, key.Expires})
		t.largest = t.largest[:min(n+1, t.options.Count)]
	}
}

// Report returns the results, with the growth since earlier unless that is nil. It omits prefixes and changes that are
// too small to be told from the undercount.
func (t *Tally) Report(earlier *Tally) Report {
	r := Report{Summary: t.Summary, Types: sortTypes(t.types), Prefixes: []Prefix{}, Other: t.Usage, Largest: t.largest, Growth: []Growth{}}
	if earlier != nil {
		r.Since = &earlier.Summary
	}
	t.reportPatterns(&r, earlier)
	for _, p := range slices.SortedFunc(slices.Values(t.prefixes.rows), func(a, b row) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.db, b.db), slices.Compare(a.name, b.name))
	}) {
		scope := Scope{p.db, Name(p.name)}
		if len(r.Prefixes) < t.options.Count && p.Bytes > p.missed {
			r.Prefixes = append(r.Prefixes, Prefix{scope, p.Usage, sortTypes(p.types)})
			r.Other.add(p.Usage, -1)
		}
		if earlier == nil {
			continue
		}
		before := row{missed: earlier.Undercount}
		if at := *earlier.prefixes.entry(earlier.prefixes.hash(p.db, p.name)); at != 0 {
			before = earlier.prefixes.rows[at-1]
		}
		if added := p.Bytes - before.Bytes; added > p.missed+before.missed {
			r.Growth = append(r.Growth, Growth{scope, p.Keys - before.Keys, added, before.Bytes})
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

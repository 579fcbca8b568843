package analysis

import (
	"hash/maphash"
	"slices"
)

// The number of rows that a table counts at a time. A key can pass through several tables of patterns, which together
// should fit in the CPU's cache.
const maxPrefixes, maxPatterns = 1 << 13, 1 << 11

// row counts the keys that have a prefix or pattern.
type row struct {
	db   int
	name []byte
	Usage
	types []Type
	// example is the name of the largest key, and exampleBytes its memory.
	example      []byte
	exampleBytes int64
	// missed is the most memory that was counted for this name and then dropped.
	missed int64
}

// merge adds the keys of other.
func (r *row) merge(other *row) {
	if other.Keys > 0 && (r.Keys == 0 || other.exampleBytes > r.exampleBytes) {
		r.example, r.exampleBytes = append(r.example[:0], other.example...), other.exampleBytes
	}
	r.add(other.Usage, 1)
	for _, t := range other.types {
		r.types = addToType(r.types, t.Type, t.Usage)
	}
}

func addToType(types []Type, name string, u Usage) []Type {
	for i := range types {
		if types[i].Type == name {
			types[i].add(u, 1)
			return types
		}
	}
	return append(types, Type{name, u})
}

// table counts rows in bounded memory. It reuses the buffers of dropped rows, since each key can have a new name.
type table struct {
	rows   []row
	hashes []uint64
	// index has 1 + the position of each row, at or after the row's hash. A map is much slower if each key has a new name.
	index []uint16
	seed  maphash.Seed
	// undercount is the most memory that a row may lack.
	undercount int64
	// wider, if set, receives the rows that are dropped, under wider patterns.
	wider *table
}

// newTable returns a table for a number of rows, which must be a power of two.
func newTable(rows int, wider *table) *table {
	return &table{rows: make([]row, 0, rows), hashes: make([]uint64, rows), index: make([]uint16, 4*rows),
		seed: maphash.MakeSeed(), wider: wider}
}

func (t *table) hash(db int, name []byte) uint64 { return maphash.Bytes(t.seed, name) + uint64(db) }

// entry returns the element of the index that has a hash, or the unused one for it. Rows with equal hashes count as one.
func (t *table) entry(hash uint64) *uint16 {
	for i := hash; ; i++ {
		if at := &t.index[i&uint64(len(t.index)-1)]; *at == 0 || t.hashes[*at-1] == hash {
			return at
		}
	}
}

// count adds keys to the row with a name.
func (t *table) count(name []byte, keys *row) {
	hash := t.hash(keys.db, name)
	at := t.entry(hash)
	if *at == 0 {
		if len(t.rows) == cap(t.rows) {
			t.dropSmallRows()
			at = t.entry(hash)
		}
		n := len(t.rows)
		t.rows, t.hashes[n], *at = t.rows[:n+1], hash, uint16(n+1)
		r := &t.rows[n]
		r.db, r.name = keys.db, append(r.name[:0], name...)
		r.Usage, r.types, r.missed = Usage{}, r.types[:0], t.undercount
	}
	t.rows[*at-1].merge(keys)
}

// dropSmallRows forgets about the smaller half of the rows. As in lossy counting, each is ranked by the most that it can
// have, so a large row is kept even if its keys are small and come late. undercount stays below about the total memory
// divided by half the number of rows.
func (t *table) dropSmallRows() {
	var sizes [64]int64 // sorting all would take longer than counting the keys
	every := len(t.rows) / len(sizes)
	for i := range sizes {
		sizes[i] = t.rows[i*every].Bytes + t.rows[i*every].missed
	}
	slices.Sort(sizes[:])
	t.undercount = sizes[len(sizes)/2]
	clear(t.index)
	var name []byte
	kept := 0
	for i := range t.rows {
		if r := &t.rows[i]; r.Bytes+r.missed > t.undercount {
			t.rows[kept], *r, t.hashes[kept] = *r, t.rows[kept], t.hashes[i]
			*t.entry(t.hashes[kept]) = uint16(kept + 1)
			kept++
		} else if t.wider != nil {
			name = appendWider(name[:0], r.name)
			t.wider.count(name, r)
		}
	}
	t.rows = t.rows[:kept]
}

package rdb

import (
	"math/bits"

	"github.com/redfleet/redfleet/internal/fleet"
)

// fieldTTL is the memory of the expiry of a hash field in Redis.
const fieldTTL = 20

// layout holds the bytes that MEMORY USAGE counts for the structures of a 64-bit engine. They were measured on the
// engines of .ci/engines.
type layout struct {
	// entry is the overhead of a key. If embedded is set, it shares an allocation with the name and a short string.
	// If overlaid is set, that string takes the place of the pointer to it.
	entry              int64
	embedded, overlaid bool
	// dict is the overhead of a hash table, and skiplist that of a large sorted set.
	dict, skiplist int64
	// member, field and scored are the overheads of an element in a large set, hash and sorted set, without the table.
	member, field, scored int64
	// stream is the overhead of a stream, treeNode that of a node in its radix trees, and pending that of a pending entry.
	stream, treeNode, pending int64
	// exact means that a listpack counts with its length, and not with its allocation.
	exact bool
	// buckets means that a hash table has buckets of seven elements, and that a short field shares an allocation with its value.
	buckets bool
	// quicklists means that even a short list has a quicklist.
	quicklists bool
	// plainListNodes is how many nodes of a list are not compressed, or 0 for all.
	plainListNodes int64
}

func layoutOf(engine fleet.EngineReport) layout {
	series := fleet.SeriesNumber(engine.Version) // an unknown version gets the oldest layout
	l := layout{entry: 40, dict: 72, skiplist: 680, member: 24, field: 24, scored: 72, stream: 80, treeNode: 250, pending: 50}
	switch valkey := engine.Name == fleet.EngineValkey; {
	case valkey && series >= 801:
		l = layout{entry: 17, embedded: true, dict: 80, skiplist: 680, scored: 47, stream: 100, treeNode: 25, pending: 26, buckets: true}
		if series >= 901 {
			l.overlaid, l.skiplist, l.scored = true, 600, 38
		}
	case !valkey && series >= 806:
		l = layout{entry: 17, embedded: true, dict: 56, skiplist: 680, member: 21, field: 18, scored: 62, stream: 170, treeNode: 29,
			pending: 100, exact: true}
	case !valkey && series >= 802:
		l.entry, l.embedded = 17, true
	default:
		l.exact, l.quicklists = series < 700, series < 702
	}
	return l
}

// key returns the type and the memory of a key.
func (l layout) key(nameLength int64, expires bool, kind byte, s *shape) (string, int64) {
	const maxEmbedded, pointer, expiry, embeddedHeader = 64, 8, 8, 4
	name, bytes := l.value(kind, s)
	if !l.embedded {
		return name, l.entry + allocation(withHeader(nameLength)) + bytes
	}
	object := l.entry + withHeader(nameLength)
	if expires {
		object += expiry
	}
	switch with := object + embeddedHeader + s.last; {
	case kind == typeString && l.overlaid && with-pointer <= 2*maxEmbedded:
		return name, allocation(max(with-pointer, object))
	case kind == typeString && !s.number && with <= maxEmbedded:
		return name, allocation(with)
	}
	return name, allocation(object) + bytes
}

// value returns the type and the memory of a value.
func (l layout) value(kind byte, s *shape) (string, int64) {
	const quicklist, quicklistNode, streamReserve, streamGroup, array, arraySlot = 40, 40, 4096, 100, 160, 11
	listpacks, compressed := s.allocated, s.stored+s.stored/8
	if l.exact {
		listpacks, compressed = s.plain, s.stored
	}
	switch kind {
	case typeString:
		if s.number {
			return "string", 0
		}
		return "string", s.withHeaders
	case typeList, typeListZiplist, typeQuicklist, typeQuicklist2:
		if plain := l.plainListNodes; plain > 0 && plain < s.strings {
			listpacks = compressed + (listpacks-compressed)/s.strings*plain
		}
		if s.strings > 1 || l.quicklists {
			listpacks += quicklist + s.strings*quicklistNode
		}
		return "list", listpacks
	case typeIntset, typeSetListpack:
		return "set", listpacks
	case typeSet:
		return "set", s.withHeaders + l.table(s.strings, l.member)
	case typeZsetZiplist, typeZsetListpack:
		return "zset", listpacks
	case typeZset, typeZset2:
		return "zset", s.withHeaders + l.table(s.strings, l.scored) + l.skiplist
	case typeZipmap, typeHashZiplist, typeHashListpack:
		return "hash", listpacks
	case typeHashListpackTTL:
		return "hash", listpacks + fieldTTL
	case typeHash, typeHashTTL, typeValkeyHashTTL:
		return "hash", l.hash(s)
	case typeArray:
		return "array", array + s.withHeaders + s.elements*arraySlot
	case typeModule:
		return "module", s.withHeaders + 8*s.elements
	}
	if !l.exact && s.nodes > 0 {
		listpacks += max(streamReserve-allocation(s.lastNode), 0)
	}
	// A pending entry is in the trees of its group and its consumer. An ID takes one node, or two if its time is new.
	tree := 2*s.nodes + 2*(s.pending+s.milliseconds)
	return "stream", l.stream + listpacks + tree*l.treeNode + s.pending*l.pending + (s.strings-2*s.nodes)*streamGroup
}

// hash returns the memory of a large hash.
func (l layout) hash(s *shape) int64 {
	const maxPair, pairHeaders = 128, 6
	fields := max(s.strings/2, 1)
	bytes, expiries := s.withHeaders, s.expiring*fieldTTL
	if pair := s.plain/fields + pairHeaders; l.buckets && pair <= maxPair {
		longer := s.plain % fields // the mean length is rarely a whole number
		bytes = (fields-longer)*allocation(pair) + longer*allocation(pair+1)
	}
	if l.buckets && s.expiring > 0 {
		expiries = l.table(s.expiring, 8) - l.dict
	}
	return bytes + expiries + l.table(fields, l.field)
}

// table returns the memory of a hash table with n elements of the given overhead.
func (l layout) table(n, overhead int64) int64 {
	powerOfTwo := func(n int64) int64 { return 1 << bits.Len64(uint64(max(n, 1)-1)) }
	slots, bytes := powerOfTwo(max(n, 4)), int64(8)
	if l.buckets {
		slots, bytes = 7*powerOfTwo((n+6)/7), 10 // 64 bytes for seven, and some overflow
	}
	if slots > 16 && n <= slots*4/7 { // it has just grown, and keeps the old table until enough commands have used it
		slots += slots / 4
	}
	return l.dict + slots*bytes + n*overhead
}

// withHeader returns the size of an SDS string of length n.
func withHeader(n int64) int64 {
	switch {
	case n < 1<<5:
		return n + 2
	case n < 1<<8:
		return n + 4
	case n < 1<<16:
		return n + 6
	}
	return n + 10
}

// allocation rounds n up to a size class of jemalloc. Its small classes are 8 bytes apart in the copy that the engines
// bundle, and 16 in Debian's. A snapshot does not show which was used, so this returns the mean.
func allocation(n int64) int64 {
	roundUp := func(step int64) int64 { return (n + step - 1) &^ (step - 1) }
	switch {
	case n <= 8:
		return 8
	case n <= 64:
		return (roundUp(8) + roundUp(16)) / 2
	}
	return roundUp(1 << (bits.Len64(uint64(n-1)) - 3))
}

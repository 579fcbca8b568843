package rdb

import (
	"hash/maphash"
	"math"
	"strconv"
	"strings"
)

// A module's value, or its data outside of keys, is the ID of its type and a sequence of tagged fields (rdb.h).
const (
	typeModule, opModuleAux = 7, 0xF7

	moduleEnd, moduleSigned, moduleUnsigned, moduleFloat, moduleDouble, moduleString = 0, 1, 2, 3, 4, 5
)

// moduleValue reads a module's data, and returns the ID of its type and version. It calls visit for each field, with the
// strings of up to limit bytes.
func (c *cursor) moduleValue(limit int, visit func(tag uint64, field string)) (id uint64) {
	id = c.length()
	c.moduleFields(limit, visit)
	return id
}

func (c *cursor) moduleFields(limit int, visit func(tag uint64, field string)) {
	for tag := c.length(); tag != moduleEnd && c.err == nil; tag = c.length() {
		var field string
		switch tag {
		case moduleSigned, moduleUnsigned:
			field = strconv.FormatUint(c.length(), 10)
		case moduleFloat:
			field = c.take(4)
		case moduleDouble:
			field = c.take(8)
		case moduleString:
			field, _ = c.text(limit)
		default:
			c.fail("%w: unknown module field %d", ErrCorrupt, tag)
		}
		visit(tag, field)
	}
}

func (c *cursor) skipModuleValue() { c.moduleValue(-1, func(uint64, string) {}) }

// CompareModuleValues reports whether two values of the same module type and version are known to be equal, or known
// to differ. Fields in another order are neither, because a module may save a hash table differently on each server.
func CompareModuleValues(a, b string) (equal, differ bool) {
	seed := maphash.MakeSeed()
	x, okA := digestModuleValue(seed, a)
	y, okB := digestModuleValue(seed, b)
	sameType := okA && okB && x.id == y.id
	return sameType && x == y, sameType && x.unordered != y.unordered
}

type moduleDigest struct{ id, ordered, unordered uint64 }

func digestModuleValue(seed maphash.Seed, value string) (d moduleDigest, ok bool) {
	c, n := cursorOver(value), 0
	d.id = c.moduleValue(math.MaxInt32, func(tag uint64, field string) {
		if n == topKHeapField && strings.HasPrefix(value, topKType) {
			field = withoutAddresses(field)
		}
		sum := maphash.String(seed, field) * (2*tag + 1)
		d.ordered = maphash.Comparable(seed, [2]uint64{d.ordered, sum})
		d.unordered = d.unordered + sum
		n = n + 1
	})
	return d, c.err == nil
}

// RedisBloom saves the heap of a Top-K key as it is in memory, with the address of each item (HeapBucket in topk.h).
const (
	topKType      = "\x81\x4e\x8a\x4a\xf9\x36\x0f\x10\x00" // TopK-TYPE, version 0
	topKHeapField = 5
	topKEntrySize = 24
)

// withoutAddresses returns the fingerprint, length and count of each entry in a Top-K heap.
func withoutAddresses(heap string) string {
	var kept []byte
	for ; len(heap) >= topKEntrySize; heap = heap[topKEntrySize:] {
		kept = append(append(kept, heap[:8]...), heap[16:20]...)
	}
	return string(kept) + heap
}

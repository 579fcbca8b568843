package rdb

import (
	"hash/maphash"
	"io"
	"math"
	"strconv"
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
	return id
}

func (c *cursor) skipModuleValue() { c.moduleValue(-1, func(uint64, string) {}) }

// ModuleValuesDiffer reports whether two values of the same module type and version have different fields. It ignores
// their order, because a module may save a hash table in another order on each server.
func ModuleValuesDiffer(a, b string) bool {
	seed := maphash.MakeSeed()
	digest := func(value string) (id, sum uint64, ok bool) {
		c := cursor{data: value, more: func(uint64) (uint64, error) { return 0, io.ErrUnexpectedEOF }}
		id = c.moduleValue(math.MaxInt32, func(tag uint64, field string) { sum += maphash.String(seed, field) * (2*tag + 1) })
		return id, sum, c.err == nil
	}
	idA, sumA, okA := digest(a)
	idB, sumB, okB := digest(b)
	return okA && okB && idA == idB && sumA != sumB
}

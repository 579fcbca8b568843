package rdb

import (
	"slices"
)

// SameTable reports whether two DUMP payloads, without their footers, are hash tables of a set or a hash that have the
// same stored entries. Each server saves such a table in its own order.
func SameTable(a, b string) bool {
	isTable := a != "" && (a[0] == typeSet || a[0] == typeHash)
	if !isTable || len(a) != len(b) || a[0] != b[0] {
		return false
	}
	x, okA := sortedEntries(a)
	y, okB := sortedEntries(b)
	return okA && okB && slices.Equal(x, y)
}

func sortedEntries(payload string) (entries []string, ok bool) {
	c := cursorOver(payload[1:])
	c.each(func() {
		start := c.at
		if c.skipText(); payload[0] == typeHash {
			c.skipText()
		}
		entries = append(entries, c.data[start:c.at])
	})
	slices.Sort(entries)
	return entries, c.err == nil && c.at == len(c.data)
}

// Package text words counts, lists and sizes for messages, and suggests the word that a user has misspelled.
package text

import (
	"strconv"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// Count formats n with noun, pluralized if needed.
func Count(n int, noun string) string { return strconv.Itoa(n) + " " + english.PluralWord(n, noun, "") }

// List joins names as in a sentence: "n1, n2 and n3".
func List(names []string) string { return english.WordSeries(names, "and") }

// Either joins names as alternatives: "n1, n2 or n3".
func Either(names []string) string { return english.WordSeries(names, "or") }

// Bytes formats a size in the largest binary unit that fits.
func Bytes(n int64) string {
	if n < 0 {
		return "-" + humanize.IBytes(uint64(-n))
	}
	return humanize.IBytes(uint64(n))
}

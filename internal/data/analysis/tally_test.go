package analysis

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

func tallyOf(o Options, keys ...rdb.Usage) *Tally {
	t := newTally(o)
	for _, key := range keys {
		t.addKey(key)
	}
	return t
}

func TestPrefixOf(t *testing.T) {
	for _, c := range []struct {
		name, separator string
		depth           int
		want            string
	}{
		{"a:b:c", ":", 1, "a:"}, {"a:b:c", ":", 2, "a:b:"}, {"a:b:c", ":", 1 << 60, "a:b:"}, {"abc", ":", 1, ""}, {"", ":", 1, ""},
		{":a", ":", 1, ":"}, {"a::b:c::d", "::", 2, "a::b:c::"}, {"a:" + strings.Repeat("x", 300) + ":b", ":", 2, "a:"},
	} {
		if got := (Options{Separator: c.separator, Depth: c.depth}).prefixOf(c.name); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestReport(t *testing.T) {
	o := Options{Separator: ":", Depth: 1, Count: 2}
	earlier := tallyOf(o, rdb.Usage{Name: "a:1", Bytes: 790}, rdb.Usage{Name: "b:1", Bytes: 999}, rdb.Usage{Name: "gone:1", Bytes: 1})
	r := tallyOf(o,
		rdb.Usage{Name: "a:1", Type: "string", Bytes: 100, Expires: true}, rdb.Usage{Name: "b:1", Type: "string", Bytes: 300},
		rdb.Usage{Name: "a:2", Type: "hash", Bytes: 700}, rdb.Usage{DB: 3, Name: "a:1", Type: "string", Bytes: 50, Expires: true},
		rdb.Usage{Name: "plain", Type: "set", Bytes: 5},
	).Report(earlier)
	for _, c := range [][2]any{
		{r.Usage, "{5 1155 3 1005}"},
		{r.Types, "[{hash {1 700 1 700}} {string {3 450 1 300}} {set {1 5 1 5}}]"},
		{r.Prefixes, "[{{0 a:} {2 800 1 700} [{hash {1 700 1 700}} {string {1 100 0 0}}]} {{0 b:} {1 300 1 300} [{string {1 300 1 300}}]}]"},
		{r.Other, "{2 55 1 5}"},
		{r.Largest, "[{0 a:2 hash 700 false} {0 b:1 string 300 false}]"},
		{r.Growth, "[{{3 a:} 1 50 0} {{0 a:} 1 10 790}]"},
		{r.Since.Usage, "{3 1790 3 1790}"},
	} {
		if got := fmt.Sprint(c[0]); got != c[1] {
			t.Errorf("got  %s\nwant %s", got, c[1])
		}
	}
}

// The table first fills with single keys that are larger than what the prefix gains between two prunings.
func TestLargePrefixAmongUniqueOnes(t *testing.T) {
	const keys = 20 * maxPrefixes
	count := func(offset, size int) *Tally {
		tally := newTally(Options{Separator: ":", Depth: 1, Count: 10})
		for i := range maxPrefixes {
			tally.addKey(rdb.Usage{Name: "large" + strconv.Itoa(i) + ":", Bytes: int64(200_000 + i)})
		}
		for i := range keys {
			if tally.addKey(rdb.Usage{Name: strconv.Itoa(offset+i) + ":", Bytes: 60}); i%100 == 0 {
				tally.addKey(rdb.Usage{Name: "late:" + strconv.Itoa(i), Bytes: int64(size)})
			}
			if len(tally.prefixes.rows) > maxPrefixes {
				t.Fatal("the table is not bounded")
			}
		}
		return tally
	}
	r := count(0, 600).Report(count(keys, 300))
	const want = (keys + 99) / 100 * 600
	if p := r.Prefixes[0]; p.Prefix != "late:" || p.Bytes > want || p.Bytes < want-r.Undercount || r.Undercount > r.Bytes/(maxPrefixes/2) {
		t.Errorf("the largest prefix is %+v with an undercount of %d; want %d bytes", p, r.Undercount, want)
	}
	if len(r.Growth) != 1 || r.Growth[0].Prefix != "late:" {
		t.Errorf("growth: %+v", r.Growth)
	}
}

func TestNamesAreTextInJSON(t *testing.T) {
	got, err := json.Marshal([]Name{`é a\b`, "\xff\x00", "\u009b2J"})
	if want := `["é a\\b","\"\\xff\\x00\"","\"\\u009b2J\""]`; err != nil || string(got) != want {
		t.Errorf("got %s, %v", got, err)
	}
}

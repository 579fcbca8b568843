package rdb

import "testing"

func TestSameTable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		a, b string
		want bool
	}{
		"a set in another order":  {"\x02\x02\x01a\xc0\x07", "\x02\x02\xc0\x07\x01a", true},
		"another member":          {"\x02\x02\x01a\x01b", "\x02\x02\x01c\x01a", false},
		"a hash in another order": {"\x04\x02\x01a\x01x\x01b\x01y", "\x04\x02\x01b\x01y\x01a\x01x", true},
		"swapped values":          {"\x04\x02\x01a\x01x\x01b\x01y", "\x04\x02\x01a\x01y\x01b\x01x", false},
		"a list":                  {"\x01\x02\x01a\x01b", "\x01\x02\x01b\x01a", false},
		"truncated":               {"\x02\x02\x01a\x05b", "\x02\x02\x01a\x05c", false},
	} {
		if got := SameTable(c.a, c.b); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

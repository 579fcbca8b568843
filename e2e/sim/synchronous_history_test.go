package sim

import "testing"

func TestAppendHistory(t *testing.T) {
	const a, b, c = "000a,", "000b,", "000c,"
	for name, test := range map[string]struct {
		reply func(*appendHistory) error
		valid bool
	}{
		"the next write":                 {func(h *appendHistory) error { return h.appended(c, 2, 3*tokenSize) }, true},
		"a concurrent write before it":   {func(h *appendHistory) error { return h.appended(a, 0, tokenSize) }, true},
		"a concurrent read without it":   {func(h *appendHistory) error { return h.read(a, 0) }, true},
		"a read with a write in doubt":   {func(h *appendHistory) error { return h.read(a+b+c, 2) }, true},
		"a later write before it":        {func(h *appendHistory) error { return h.appended(a, 2, tokenSize) }, false},
		"another write in its place":     {func(h *appendHistory) error { return h.appended(c, 0, 2*tokenSize) }, false},
		"a later read without it":        {func(h *appendHistory) error { return h.read(a, 2) }, false},
		"a read with another in place":   {func(h *appendHistory) error { return h.read(a+c, 2) }, false},
		"a read that shows it twice":     {func(h *appendHistory) error { return h.read(a+b+b, 2) }, false},
		"a read with a refused write":    {func(h *appendHistory) error { h.refuse(a); return h.read(a+b, 2) }, false},
		"the refusal of a visible write": {func(h *appendHistory) error { return h.refuse(b) }, false},
	} {
		confirmed := &appendHistory{tokens: []string{"", b}}
		if err := test.reply(confirmed); (err == nil) != test.valid {
			t.Errorf("%s: got %v, want valid=%t", name, err, test.valid)
		}
	}
}

package fleet

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestSlotsAsText(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "7": "7", "0-16383": "0-16383", "9, 3-5\t6": "3-6,9", "1-9,2-3,9-9": "1-9", "1,,3": "1,3",
		"16384": "no", "5-4": "no", "-1": "no", "1-": "no", "1--2": "no", "1-2-3": "no", "a": "no", "99999999999999999999": "no",
	} {
		s, err := ParseSlots(text)
		if (err != nil) != (want == "no") || err == nil && s.String() != want || err != nil && !strings.Contains(err.Error(), "use the form 0-99,4000") {
			t.Errorf("%q gives %q, %v; want %q", text, s, err, want)
		}
	}
	if got := SlotsOf(1, 3, 5, 7).Brief() + "; " + SlotsOf(1, 3, 5, 7, 9, 10, 12).Brief(); got != "1,3,5,7; 1,3,5,7 and 3 more" {
		t.Error(got)
	}
	var back ShardStatus
	text, err := json.Marshal(ShardStatus{Slots: SlotsOf(2, 1, 9)})
	if err != nil || !strings.Contains(string(text), `"1-2,9"`) || json.Unmarshal(text, &back) != nil || back.Slots.String() != "1-2,9" {
		t.Errorf("%s gives %v, %v", text, back, err)
	}
}

// TestSlotsAsSets checks the set operations against plain slices.
func TestSlotsAsSets(t *testing.T) {
	const upTo = 24
	random := rand.New(rand.NewPCG(1, 2))
	those := func(in func(int) bool) (out []int) {
		for slot := range upTo {
			if in(slot) {
				out = append(out, slot)
			}
		}
		return out
	}
	for range 2000 {
		x, y := those(func(int) bool { return random.IntN(3) > 0 }), those(func(int) bool { return random.IntN(2) > 0 })
		a, b, n := SlotsOf(x...), SlotsOf(y...), random.IntN(upTo)
		same := func(what string, got Slots, want []int) {
			t.Helper()
			if !slices.Equal(slices.Collect(got.All()), want) || !slices.Equal(those(got.Has), want) || got.Count() != len(want) || !slices.Equal(got, SlotsOf(want...)) {
				t.Fatalf("%s of %s and %s (%d) is %s, want %v", what, a, b, n, got, want)
			}
		}
		same("With", a.With(b), those(func(s int) bool { return slices.Contains(x, s) || slices.Contains(y, s) }))
		same("Without", a.Without(b), those(func(s int) bool { return slices.Contains(x, s) && !slices.Contains(y, s) }))
		same("Common", a.Common(b), those(func(s int) bool { return slices.Contains(x, s) && slices.Contains(y, s) }))
		same("Lowest", a.Lowest(n), x[:min(n, len(x))])
		same("what was given", a, x)
	}
}

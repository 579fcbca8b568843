package fleet

import "testing"

func TestGoalOmits(t *testing.T) {
	after := func(g Goal, epoch uint64, signature string) Goal {
		return Goal{Epoch: epoch, Signature: signature, Ancestors: AncestorsOf(g)}
	}
	first := Goal{Epoch: 1, Signature: "a"}
	own := after(first, 2, "b")
	distant := own
	for i := range uint64(2 * maxAncestors) {
		distant = after(distant, 3+i, "c")
	}
	for name, tc := range map[string]struct {
		stored Goal
		omits  bool
	}{
		"the same goal":                {own, false},
		"a later descendant":           {after(after(own, 3, "c"), 4, "d"), false},
		"too many goals later":         {distant, false},
		"by an older coordinator":      {Goal{Epoch: 3}, false},
		"after an older coordinator's": {after(Goal{Epoch: 3}, 4, "d"), false},
		"no goal":                      {Goal{}, true},
		"the snapshot's":               {first, true},
		"planned from the snapshot":    {after(first, 1003, "x"), true},
		"the epoch used again":         {after(first, 2, "x"), true},
	} {
		if got := tc.stored.Omits(own); got != tc.omits {
			t.Errorf("%s: omits %v", name, got)
		}
	}
	if first.Omits(Goal{Epoch: 2}) || len(distant.Ancestors) != maxAncestors {
		t.Errorf("an unsigned goal counts as omitted, or there are %d ancestors", len(distant.Ancestors))
	}
}

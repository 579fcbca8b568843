package docs

import (
	"slices"
	"testing"
)

func TestEachCheckHasAdvice(t *testing.T) {
	a := ReadAdvice()
	if got := a.Checks["roles"]; !slices.Equal(got, []string{"no-master", "two-masters"}) || a.Checks["distribution"] != nil {
		t.Errorf("roles refers to %q, and a preflight check to %q", got, a.Checks["distribution"])
	}
	for check, anchors := range a.Checks {
		for _, anchor := range anchors {
			if a.Sections[anchor].Text == "" {
				t.Errorf("the check %s refers to %s, which is empty or missing", check, anchor)
			}
		}
	}
}

package main

import (
	"slices"
	"testing"
)

// TestSuiteOutcome checks that failed, hung and unreached tests count as lost, even with duplicate
// names.
func TestSuiteOutcome(t *testing.T) {
	direct := readOutcome(`Testing unit/multi
[ok]: same name (0 ms)
[ok]: same name (12 ms)
[err]: never works in tests/unit/multi.tcl
Expected 'a' to equal 'b'
[ok]: blocks (in MULTI) (1 ms)
[ok]: last (1 ms)
[1/1 done]: unit/multi (1 seconds)
`)
	proxied := readOutcome(`[ok]: same name (0 ms)
[err]: same name in tests/unit/multi.tcl
Expected 'OK' to equal
'QUEUED'
[TIMEOUT]: clients state report follows.
sock55d => (IN PROGRESS) blocks (in MULTI)

                   The End

*** [err]: same name in tests/unit/multi.tcl
`)
	if got, want := direct.lostIn(proxied), []string{"same name", "blocks (in MULTI)", "last"}; !slices.Equal(got, want) {
		t.Errorf("lost are %q, want %q", got, want)
	}
	if why := proxied.why("same name"); why != "Expected 'OK' to equal 'QUEUED'" || proxied.hung != "blocks (in MULTI)" {
		t.Errorf("it failed with %q, and %q hung", why, proxied.hung)
	}
}

// TestSuiteExceptions checks that each exception has a reason and names a unit that is run.
func TestSuiteExceptions(t *testing.T) {
	for unit, e := range readExceptions(suiteExceptions) {
		for test, why := range e.why {
			if !slices.Contains(suiteUnits(), unit) || why == "" || why[0] == '#' {
				t.Errorf("%s: %q, because %q", unit, test, why)
			}
		}
	}
}

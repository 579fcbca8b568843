package converge

import "testing"

// TestATemporaryChangeAccountsForBothValues covers a change that was interrupted, so that either value may be set.
func TestATemporaryChangeAccountsForBothValues(t *testing.T) {
	for value, want := range map[string]bool{"60": true, "600": true, "30": false} {
		if got := (Tuned{From: "60", To: "600"}).Has(value); got != want {
			t.Errorf("%s: got %t", value, got)
		}
	}
}

package metrics

import "testing"

func TestCommonError(t *testing.T) {
	before := map[string]int64{"ERR": 900}
	if got := commonError(before, map[string]int64{"ERR": 910, "READONLY": 50}); got != "READONLY" {
		t.Errorf("got %q, want the code that rose most", got)
	}
	if got := commonError(before, map[string]int64{"ERR": 910, "alice@example.com": 50}); got != "" {
		t.Errorf("a script's text is reported: %q", got)
	}
}
